/**
 * Prints the timeline of a run, one event a line, in order of arrival.
 *
 * Times are seconds since the start of the run. A member's event shows the time at which it
 * occurred in that member, so times can be slightly out of order.
 */

import type { MemberEvent } from './members.js'

export type Print = (line: string) => void

export class Timeline {
  readonly #print: Print
  readonly #startedAt = Date.now()

  constructor(print: Print) {
    this.#print = print
    print('     time  from    event')
  }

  /** Prints one line. `at` is Unix time in milliseconds. */
  log(origin: string, text: string, at: number = Date.now()): void {
    const seconds = ((at - this.#startedAt) / 1000).toFixed(3).padStart(7)
    this.#print(`${seconds} s  ${origin.padEnd(6)}  ${text}`)
  }

  /** Prints a member's event, unless it is only demo control traffic. */
  event(member: string, event: MemberEvent): void {
    const text = describe(event)
    if (text === undefined || !('at' in event)) return
    this.log(member, text, event.at)
  }
}

function describe(event: MemberEvent): string | undefined {
  switch (event.type) {
    case 'parked':
    case 'ready':
      return undefined
    case 'role': {
      const { role, epoch, cause } = event
      return `role: ${role === 'primary' ? `PRIMARY in epoch ${epoch}` : role} (${cause})`
    }
    case 'mode':
      return `mode: ${event.mode} (${modeDescriptions[event.mode]})`
    case 'verdict': {
      const { verdict, silenceMs } = event
      return `peer status: ${verdict} (silent for ${silenceMs.toFixed(1)} ms)`
    }
    case 'takeover': {
      const { epoch, frameNo, inDoubt, tookMs } = event
      const details = `frame ${frameNo}, epoch ${epoch}, outputs in doubt: ${inDoubt.length}`
      return `took over ${tookMs.toFixed(1)} ms after detecting the failure (${details})`
    }
    case 'switchover': {
      const { epoch, tookMs } = event
      return `switchover took ${tookMs.toFixed(1)} ms; the peer is primary in epoch ${epoch}`
    }
    case 'skipped':
      return `skipped frame ${event.frameNo}, on which the peer hung`
    case 'reunion':
      return `split brain resolved (${event.outcome}); had accepted ${event.alone} records`
    case 'orphaned':
      return `discarded ${event.frameCount} frames with its old state; report: ${event.path}`
    case 'switchover-refused':
      return `switchover refused: ${event.code} ${event.message}`
    case 'unit':
      return event.place === 'process'
        ? `heartbeats are sent by unit process ${event.pid}`
        : 'heartbeats are sent by the embedded unit'
    case 'link':
      return event.up
        ? `link to ${event.address} is up`
        : `link to the peer is down: ${event.reason}`
    case 'trouble':
      return `${event.code} ${event.message}`
    case 'exit':
      return `process exited: ${event.how}`
  }
}

const modeDescriptions = {
  solo: 'running without a standby',
  paired: 'the standby is in sync and can take over',
  waiting: 'output is paused',
}
