/**
 * What the heartbeat tests share: options of a member on loopback, and waiting for a
 * condition.
 */

import { randomBytes } from 'node:crypto'
import { setTimeout as wait } from 'node:timers/promises'
import type { HeartbeatOptions } from '#lib/native/heartbeat.js'
import { epochOf } from '#lib/util/branded.js'
import { encodePresence } from '#lib/wire/presence.js'

/**
 * Interval and window of both, in microseconds. A busy machine may hold a process up for a second:
 * that is no silence.
 */
export const intervalMicros = 20_000
export const windowMicros = 2_500_000
/** Shorter than the window, unlike in a pair: a thread's own lateness does not count as a hang. */
export const hangAfterMs = 500

/** Options of `member`; what is given by `change` replaces the rest. */
export function heartbeatOptions(
  member: 'a' | 'b',
  ownPort: number,
  otherPort: number,
  change: Partial<HeartbeatOptions> = {},
): HeartbeatOptions {
  return {
    pair: 0x686f747061697221n,
    self: member === 'a' ? 0 : 1,
    incarnation: randomBytes(8).readBigUInt64LE() | 1n,
    keys: new Uint8Array(32).fill(7),
    intervalMicros,
    windowMicros,
    hangAfterMs,
    dials: member === 'b',
    killsHung: false,
    firstSeq: 0n,
    links: [
      {
        selfHost: '127.0.0.1',
        selfPort: ownPort,
        peerHost: '127.0.0.1',
        peerPort: otherPort,
        peerDataPort: otherPort + 1,
      },
    ],
    ...change,
  }
}

/** What a member of `role` in `epoch` says of itself, asking the other to renounce it or not. */
export function rulingIn(epoch: number, role: 'primary' | 'standby', isAsking = false): Uint8Array {
  const none = epochOf(0)
  return encodePresence({
    role,
    mode: role === 'primary' ? 'paired' : undefined,
    isBlank: false,
    epoch: epochOf(epoch),
    history: undefined,
    draw: 0n,
    drawEcho: 0n,
    inSync: undefined,
    renounced: none,
    claimed: none,
    askRenounce: isAsking ? epochOf(epoch) : none,
    settings: 0n,
    lost: undefined,
    weight: undefined,
  })
}

/** Resolves when `holds` does; rejects after ten seconds, which only a failing test takes. */
export async function eventually(what: string, holds: () => boolean): Promise<void> {
  const guard = performance.now() + 10_000
  while (!holds()) {
    if (performance.now() > guard) throw new Error(`waited in vain: ${what}`)
    await wait(1)
  }
}
