/**
 * A switchover that somebody asks for by HTTP: by whom and why is written down, one at a time, and
 * whichever member is asked, the one that rules does it.
 */

import { PairError, reasonOf } from '../../api/errors.js'
import type { Member } from '../../api/member.js'
import type { ClockPort } from '../../ports/clock.js'
import { type Instant, type MemberId, peerOf } from '../../util/branded.js'
import type { OperatorClient, SwitchoverAnswer, SwitchoverRequest } from '../client.js'
import type { EventLog } from '../event-log.js'
import { forceHere, forceThere, needsNoWord } from './force.js'

/** As `member.switchover()` has it. */
const usualDeadlineMs = 5_000
/** Beyond the deadline: for what follows the hand-over, and the way there and back. */
const marginMs = 10_000

type Asked = Pick<Member<unknown>, 'role' | 'status' | 'switchover' | 'force' | 'on' | 'off'>

export class Switching {
  readonly #member: Asked
  readonly #id: MemberId
  readonly #eventLog: EventLog
  readonly #other: OperatorClient | undefined
  readonly #clock: ClockPort
  #running: string | undefined

  constructor(
    { member, id }: { readonly member: Asked; readonly id: MemberId },
    eventLog: EventLog,
    { other, clock }: { readonly other: OperatorClient | undefined; readonly clock: ClockPort },
  ) {
    this.#member = member
    this.#id = id
    this.#eventLog = eventLog
    this.#other = other
    this.#clock = clock
  }

  /** `by`: who asks, as far as it is known. Rejects with a code and a sentence. */
  async begin(wish: SwitchoverRequest, by: string | undefined): Promise<SwitchoverAnswer> {
    const { deadlineMs = usualDeadlineMs } = wish
    // Asked first: in the middle of it neither of them rules.
    if (this.#running !== undefined) throw refused(`one is under way already, ${this.#running}`)
    const isRuling = this.#member.role === 'primary'
    const { role, readiness, counts, epoch, arbiter } = this.#member.status()
    const answer = { from: this.#id, to: peerOf(this.#id) }
    const isAsWished = wish.force === true ? needsNoWord({ role, arbiter }) : isRuling
    if (isAsWished && wish.to === this.#id) {
      const says = `member ${this.#id} rules already, in reign ${epoch}`
      return { from: answer.to, to: this.#id, isDone: false, epoch, tookMs: undefined, says }
    }
    if (wish.force === true) return this.#force(wish, deadlineMs, by)
    if (!isRuling) return this.#passOn(wish, deadlineMs)
    if (!readiness.isReady) throw refused(`the other member cannot take over: ${readiness.because}`)
    if (arbiter?.isReachable === false)
      throw refused('the arbiter does not answer, which has to record who is to rule')
    if (wish.isDryRun === true) {
      const outputs = counted(counts.pending, 'output')
      const first = `${outputs} and ${counted(counts.unacknowledged, 'frame')} would be waited for`
      const says = `${readiness.because}; ${first}, for at most ${deadlineMs} ms`
      return { ...answer, isDone: false, epoch: undefined, tookMs: undefined, says }
    }
    const at = this.#clock.wall()
    this.#running = askedFor(wish, by)
    this.#eventLog.recordAction({ at, what: 'switchover', by, reason: wish.reason })
    let shutAt: Instant | undefined
    const onRole = () => {
      shutAt = this.#clock.now()
    }
    this.#member.on('role', onRole)
    try {
      const { epoch, tookMs } = await this.#member.switchover({ deadlineMs })
      // The loop may have stood still since: then this answer is late, and not the other member.
      const silentMs =
        shutAt === undefined ? undefined : Math.min(tookMs, this.#clock.now() - shutAt)
      const says = `member ${answer.to} rules in reign ${epoch}, after ${tookMs.toFixed(1)} ms`
      return { ...answer, isDone: true, epoch, tookMs, silentMs, says }
    } finally {
      this.#member.off('role', onRole)
      this.#running = undefined
    }
  }

  async #force(
    wish: SwitchoverRequest,
    deadlineMs: number,
    by: string | undefined,
  ): Promise<SwitchoverAnswer> {
    const { to } = wish
    if (to === undefined) throw refused('who is forced must be named')
    const parts = {
      member: this.#member,
      eventLog: this.#eventLog,
      other: this.#other,
      clock: this.#clock,
    }
    const forced = { ...wish, to, deadlineMs }
    if (to !== this.#id) return forceThere(parts, forced, { by, limitMs: deadlineMs + marginMs })
    if (wish.isDryRun === true) return forceHere(parts, forced, by)
    this.#running = askedFor(wish, by)
    try {
      return await forceHere(parts, forced, by)
    } finally {
      this.#running = undefined
    }
  }

  async #passOn(wish: SwitchoverRequest, deadlineMs: number): Promise<SwitchoverAnswer> {
    const { role, readiness } = this.#member.status()
    if (this.#other === undefined) {
      throw refused(`this member is ${role}, and the address of the other one is not known here`)
    }
    // It may be just as helpless: then nobody rules, and each would ask the other for ever.
    const { role: theirs } = await this.#other.memberStatus().catch((error: unknown) => {
      throw refused(`nobody rules here (${readiness.because}), and ${reasonOf(error)}`)
    })
    if (theirs !== 'primary')
      throw refused(`nobody rules at this moment: one is ${role}, the other ${theirs}`)
    return this.#other.switchover(wish, deadlineMs + marginMs)
  }
}

function counted(number: number, what: string): string {
  return `${number} ${what}${number === 1 ? '' : 's'}`
}

function askedFor({ reason }: SwitchoverRequest, by: string | undefined): string {
  return `asked for by ${by ?? 'somebody'}${reason ? `: ${reason}` : ''}`
}

function refused(why: string): PairError {
  return new PairError('ERR_HOTPAIR_SWITCHOVER_STATE', `no switchover: ${why}`)
}

/** What a wish says that came over HTTP; a sentence where it makes no sense. */
export function wishIn(given: unknown): SwitchoverRequest | string {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) {
    return 'the body must be a JSON object'
  }
  const { to, reason, deadlineMs, isDryRun, force, ...rest }: Record<string, unknown> = { ...given }
  const [unknown] = Object.keys(rest)
  if (unknown !== undefined)
    return `'${unknown}' is no part of it: to, reason, deadlineMs, isDryRun, force`
  if (to !== undefined && to !== 'a' && to !== 'b') return "to must be 'a' or 'b'"
  if (reason !== undefined && (typeof reason !== 'string' || reason.length > 500)) {
    return 'reason must be a text of at most 500 characters'
  }
  const isFine = typeof deadlineMs === 'number' && deadlineMs >= 1 && deadlineMs <= 600_000
  if (deadlineMs !== undefined && !isFine) return 'deadlineMs must be a number from 1 to 600000'
  if (isDryRun !== undefined && typeof isDryRun !== 'boolean')
    return 'isDryRun must be true or false'
  if (force !== undefined && typeof force !== 'boolean') return 'force must be true or false'
  if (force === true && to === undefined) return "force needs to: 'a' or 'b', who shall begin"
  return { to, reason, deadlineMs: isFine ? deadlineMs : undefined, isDryRun, force }
}
