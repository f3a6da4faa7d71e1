/**
 * Before a member is forced: nobody may be seen to rule, and whoever asks for it must see what may
 * be lost, and say once more whom they mean.
 */

import { createInterface } from 'node:readline'
import type { Role } from '../api/events.js'
import type { OperatorClient } from '../operator/client.js'
import { keepsHistory, needsNoWord, refuseBeside } from '../operator/http/force.js'
import { isSeen, type PairSight } from '../operator/status.js'
import { type MemberId, peerOf } from '../util/branded.js'
import { printableData } from '../util/printable.js'
import { forceText } from './force-text.js'
import { lookAt } from './look.js'

/** Whether there is somebody who can be asked: who reads what stands there, and can answer. */
export function hasTerminal(): boolean {
  return process.stdin.isTTY === true && process.stderr.isTTY === true
}

/** Whether `to` rules and needs nobody's word for it: it will only say so. */
export function rulesAlready({ members }: PairSight, to: MemberId): boolean {
  const own = members[to]
  return isSeen(own) && needsNoWord(own)
}

/** Shows on standard error what would be done to `pair`. Rejects where it cannot be. */
export async function showForce(
  client: OperatorClient,
  pair: PairSight,
  { to, limitMs }: { readonly to: MemberId; readonly limitMs: number },
): Promise<void> {
  // Refused by the member itself, which knows best why, before anybody is asked anything.
  await client.switchover({ to, force: true, isDryRun: true }, limitMs)
  refuseIfRuled(pair, to)
  console.error(`${forceText(printableData(pair), to)}\n`)
}

/** Rejects when it is not wished after all, or when somebody has begun to rule meanwhile. */
export async function confirmForce(
  clients: readonly OperatorClient[],
  shown: PairSight,
  to: MemberId,
): Promise<void> {
  const deed = keepsHistory(roleOf(shown, to)) ? 'write the record anew' : 'begin a new history'
  const answer = await answerTo(`Type ${to} to have member ${to} ${deed}: `)
  if (answer !== to) throw new Error(`nothing was begun: the answer was not ${to}`)
  const { pair } = await lookAt(clients)
  if (pair !== undefined) refuseIfRuled(pair, to)
}

/** The members ask each other too, but may not know where. One that rules says so by itself. */
function refuseIfRuled(pair: PairSight, to: MemberId): void {
  const other = pair.members[peerOf(to)]
  if (isSeen(other) && !rulesAlready(pair, to)) refuseBeside(other, roleOf(pair, to))
}

function roleOf({ members }: PairSight, id: MemberId): Role | undefined {
  const sight = members[id]
  return isSeen(sight) ? sight.role : undefined
}

/** One line of the terminal; empty when it was ended. */
async function answerTo(question: string): Promise<string> {
  process.stderr.write(question)
  const lines = createInterface({ input: process.stdin })
  try {
    for await (const line of lines) return line.trim()
    return ''
  } finally {
    // Else the terminal keeps this process alive.
    lines.close()
  }
}
