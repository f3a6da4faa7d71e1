/**
 * Support for `--serve`: each member serves its status page, the stream runs until the user stops
 * it, and a member that the user kills is restarted.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { MemberId } from 'hotpair'
import type { OperatorOptions } from 'hotpair/operator'
import type { Pace } from './faults.js'
import type { MemberProcess, Members } from './members.js'
import { outputsOf } from './oracle.js'

export interface Serving {
  /** The token that the operator's HTTP server requires. */
  readonly token?: string
  /** Called once both members are opening. When it resolves, the stream ends and is evaluated. */
  readonly until: (stage: ServedPair) => Promise<void>
}

export interface ServedPair {
  /** The URL of each member's status page. */
  readonly pages: Readonly<Record<MemberId, string>>
  readonly members: Members
}

/** Leaves time to watch each fault on the status page. */
export const slowPace: Pace = { beforeFault: [8_000, 15_000], beforeReturn: [3_000, 5_000] }

/** The delay before a killed member is restarted, long enough to see it on the page. */
const restartDelayMs = 3_000

export async function restartAfterDelay(
  members: Members,
  side: MemberProcess,
  signal: AbortSignal,
): Promise<void> {
  await sleep(restartDelayMs, undefined, { signal })
  await members.park(side, signal)
  members.open(side)
}

/** Options for a member's status page, from its own port and its peer's, both on loopback. */
export function operatorOptions({ token }: Serving, port: number, peer: number): OperatorOptions {
  const auth = token === undefined ? {} : { token }
  return { listen: `127.0.0.1:${port}`, peer: pageAt(peer), ...auth }
}

export function pageAt(port: number): string {
  return `http://127.0.0.1:${port}`
}

/** Like `expectedOutputs`, but yields to the event loop so that the sink keeps receiving. */
export async function expectedOutputsAsync(records: readonly string[]): Promise<string[]> {
  const expected: string[] = []
  for (const output of outputsOf(records)) {
    if (expected.push(output) % 500 === 0) await sleep(1)
  }
  return expected
}
