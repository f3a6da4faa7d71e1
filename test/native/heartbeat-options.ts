/** Helpers for heartbeat tests: options for a member on loopback, and polling for a condition. */

import { randomBytes } from 'node:crypto'
import { setTimeout as wait } from 'node:timers/promises'
import type { HeartbeatOptions } from '#lib/native/heartbeat.js'
import { epochOf } from '#lib/util/branded.js'
import { encodePresence } from '#lib/wire/presence.js'

/** The window is long because a busy machine may stall a process for a second. */
export const intervalMicros = 20_000
export const windowMicros = 2_500_000
/** Shorter than the window, unlike in a pair: a thread's own lateness does not count as a hang. */
export const hangAfterMs = 500

/** Default options for `member`, overridden by `change`. */
export function heartbeatOptions(
  member: 'a' | 'b',
  ownPort: number,
  peerPort: number,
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
        peerPort: peerPort,
        peerDataPort: peerPort + 1,
      },
    ],
    ...change,
  }
}

/** An encoded presence. With `isAsking`, it asks the peer to step down from `epoch`. */
export function presenceOf(
  epoch: number,
  role: 'primary' | 'standby',
  isAsking = false,
): Uint8Array {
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

/** Resolves once `holds` returns true, and rejects after ten seconds. */
export async function eventually(what: string, holds: () => boolean): Promise<void> {
  const guard = performance.now() + 10_000
  while (!holds()) {
    if (performance.now() > guard) throw new Error(`timed out waiting for: ${what}`)
    await wait(1)
  }
}
