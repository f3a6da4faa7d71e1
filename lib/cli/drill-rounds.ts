/**
 * A rehearsal on a running pair: the rule goes to the other member and comes back, as often as is
 * wished, and never while the standby could not take over.
 */

import { reasonOf } from '../api/errors.js'
import { type OperatorClient, OperatorError, type SwitchoverAnswer } from '../operator/client.js'
import { systemClock } from '../runtime/clock.js'
import { elapsed, type MemberId, millis, peerOf } from '../util/branded.js'

/** From one switchover to the next both members have this long to be in sync again. */
const patienceMs = 10_000
/** Between two looks whether they are: longer than one takes, and short beside a person's wait. */
const lookMs = millis(10)

export interface Drill {
  /** By the member that each asks; one may be missing. */
  readonly clients: ReadonlyMap<MemberId, OperatorClient>
  /** Who rules, and will again after each round. */
  readonly ruler: MemberId
  readonly rounds: number
  readonly deadlineMs: number
  /** How long the answer may take. */
  readonly limitMs: number
}

/** One change of the rule, as the pair itself has measured it. */
export interface DrillStep {
  /** Who ruled then. */
  readonly to: MemberId
  readonly tookMs: number
  readonly silentMs: number
}

export interface Drilled {
  readonly steps: readonly DrillStep[]
  /** Why it has ended before its time. */
  readonly because: string | undefined
}

/** `isEnded` is asked before each round: a round that is begun is finished. */
export async function drill(plan: Drill, isEnded: (round: number) => boolean): Promise<Drilled> {
  const steps: DrillStep[] = []
  try {
    for (let round = 1; round <= plan.rounds; round += 1) {
      if (isEnded(round)) return { steps, because: 'it was ended' }
      for (const from of [plan.ruler, peerOf(plan.ruler)]) {
        const { tookMs, silentMs } = await step(plan, from, `drill, round ${round}`)
        steps.push({ to: peerOf(from), tookMs: tookMs ?? 0, silentMs: silentMs ?? tookMs ?? 0 })
      }
    }
    return { steps, because: undefined }
  } catch (error) {
    return { steps, because: reasonOf(error) }
  }
}

/** Waits until the standby could take over, and only then gives it the rule. */
async function step(plan: Drill, from: MemberId, reason: string): Promise<SwitchoverAnswer> {
  const { clients, deadlineMs, limitMs } = plan
  const to = peerOf(from)
  const client = clients.get(from) ?? clients.get(to)
  if (client === undefined) throw new Error('nobody is left to ask')
  const began = systemClock.now()
  for (;;) {
    const { readiness } = await client.sight()
    const isLate = elapsed(began, systemClock.now()) > patienceMs
    if (readiness.isReady) {
      try {
        const answer = await client.switchover({ to, deadlineMs, reason }, limitMs)
        if (answer.isDone) return answer
        throw new Error(`somebody else has changed the roles: ${answer.says}`)
      } catch (error) {
        if (isLate || !isTooEarly(error)) throw error
      }
    } else if (isLate) throw new Error(readiness.because)
    await new Promise<void>((resolve) => systemClock.setTimer(lookMs, resolve))
  }
}

/** Nothing was begun: the members are about to be in sync again. */
function isTooEarly(error: unknown): boolean {
  return error instanceof OperatorError && error.code === 'ERR_HOTPAIR_SWITCHOVER_STATE'
}
