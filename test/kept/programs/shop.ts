/** The service of the programs beside this file. */

import { defineService } from 'hotpair/service'

export interface State {
  count: number
}
export const init = (): State => ({ count: 0 })
export const shop = defineService({
  init,
  commands: { add: (state, by: number, ctx) => (state.count += by + ctx.now) },
  queries: { count: (state, _args: undefined, ctx) => state.count + ctx.now },
})
export type Shop = typeof shop
export const bare = { now: 0, random: () => 0, uuid: () => '', publish() {}, send() {}, setTimer() {}, clearTimer() {} }
