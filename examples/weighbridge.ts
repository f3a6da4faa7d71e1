/**
 * The application that `journal.ts` runs: a scale for trucks. It has a deliberate bug that makes
 * the members' states diverge without affecting any output.
 */

import type { App } from 'hotpair'

export interface State {
  tons: number
  /** The time at which each truck was last overweight, by licence plate. */
  readonly heavy: Map<string, number>
}

const maxTons = 40

export const app: App<State> = {
  init: () => ({ tons: 0, heavy: new Map() }),
  process(state, { data }, ctx) {
    const [plate = '', tons = ''] = Buffer.from(data).toString().split(' ')
    state.tons += Number(tons)
    // The bug: `Date.now()` differs between the members. `ctx.now` is the same on both.
    if (Number(tons) > maxTons) state.heavy.set(plate, Date.now())
    ctx.send(Buffer.from(`${plate} weighs ${tons} t, total ${state.tons} t`))
  },
  deliver: () => {},
}
