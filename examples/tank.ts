/**
 * The application that `takeover-test.ts` tests. Each input is the level of a tank. When the tank
 * is full, the application closes a valve, and opens it again ten minutes later.
 */

import type { App } from 'hotpair'

export interface State {
  level: number
  isClosed: boolean
}

const fullLevel = 100
const openAfterMs = 10 * 60_000

/** A factory, so that each simulated process in a test gets its own instance. */
export const makeApp = (): App<State> => ({
  init: () => ({ level: 0, isClosed: false }),
  process(state, { data, timer }, ctx) {
    const sendCommand = (command: string) => {
      state.isClosed = command === 'close'
      ctx.send(Buffer.from(`${command} at ${state.level}`), { channel: 'valve' })
    }
    if (timer === 'open') return sendCommand('open')
    state.level = Number(Buffer.from(data).toString())
    if (state.level < fullLevel || state.isClosed) return
    sendCommand('close')
    // Unlike `setTimeout`, this timer is replicated and survives a takeover.
    ctx.setTimer('open', openAfterMs)
  },
  // In production, send the command to the valve and resolve when the valve confirms it.
  // `simulatePair` does not call this function. It records the outputs instead.
  deliver: () => {
    throw new Error('deliver is not implemented: this example has no real valve')
  },
})
