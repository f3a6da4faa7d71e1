/**
 * A source that numbers its inputs without gaps and feeds both members, as the README recommends.
 *
 * It sends its first input alone and then a few ahead, resends what is not accepted, and rewinds to
 * the number that a refusal names. Every second source discards an input once one member accepts
 * it, so the peer must never request it. A split brain lifts that guarantee, and the source then
 * keeps its inputs. The caller sets the number of inputs; this file knows nothing about faults.
 */

import { InputError } from '#lib/api/errors.js'
import type { SimMember } from '#lib/sim/member.js'
import { packMessage, streamSourcePrefix } from '#lib/wire/broker-input.js'
import type { InputCheck } from '../check/inputs.js'
import type { State } from './app.js'
import { type Inputs, idOf } from './order.js'

/** Inputs that may be under way past the last one accepted. */
const ahead = 100
/** How long a source leaves a member alone that has refused an input without naming a number. */
const pauseMs = 2

/** When an input was offered, and up to which all of its source had been accepted by then. */
interface Offer {
  readonly now: number
  readonly doneBefore: number
}

export class Source {
  readonly name: string
  readonly index: number
  readonly #isStream: boolean
  readonly #inputs: Inputs
  readonly #check: InputCheck
  readonly #next = new WeakMap<SimMember<State>, number>()
  readonly #pausedUntil = new WeakMap<SimMember<State>, number>()
  #done = 0
  #limit = 0
  #dropsAccepted: boolean

  constructor(index: number, inputs: Inputs, check: InputCheck, isStream: boolean) {
    this.#isStream = isStream
    this.index = index
    this.#dropsAccepted = index % 2 === 1
    this.name = isStream ? `${streamSourcePrefix}1/1/0/in` : `source ${index}`
    this.#inputs = inputs
    this.#check = check
  }

  /** Inputs so far. */
  get limit(): number {
    return this.#limit
  }

  get accepted(): number {
    return this.#done
  }

  /** All is accepted. */
  get isDone(): boolean {
    return this.#done === this.#limit
  }

  /** There are `count` more. */
  allow(count: number): void {
    this.#limit += count
  }

  /** Gives `member` the next few; true when there were any. */
  feed(member: SimMember<State>, maxCount: number, now: number): boolean {
    if ((this.#pausedUntil.get(member) ?? 0) > now) return true
    const unsent = this.#next.get(member) ?? this.#done + 1
    const first = this.#dropsAccepted ? Math.max(unsent, this.#done + 1) : unsent
    const limit = this.#done === 0 ? 1 : this.#done + ahead
    const until = Math.min(this.#limit, limit, first + maxCount - 1)
    for (let next = first; next <= until; next += 1) this.#send(member, next, now)
    this.#next.set(member, Math.max(first, until + 1))
    return until >= first
  }

  /** Sends one again that was accepted long ago. */
  repeat(member: SimMember<State>, random: number, now: number): void {
    const seq = 1 + Math.floor(random * this.#done)
    if (this.#done > 0) this.#send(member, seq, now)
  }

  /** Sends one that skips numbers: refused, or answered when it has been taken in its turn. */
  skip(member: SimMember<State>, now: number): void {
    if (this.#done === 0 || this.#limit - this.#done < 2 * ahead) return
    this.#send(member, this.#limit, now)
  }

  #send(member: SimMember<State>, seq: number, now: number): void {
    const order = this.#inputs.order(this.index, seq)
    const { name } = member
    const doneBefore = this.#done
    this.#check.asked(name, order)
    const payload = this.#inputs.bytesOf(order)
    const data = this.#isStream
      ? packMessage({ topic: 'in', payload }, 8_192, { time: seq, previousTime: seq - 1 })
      : payload
    member.receive(data, this.name, seq).then(
      ({ frameNo }) => {
        this.#check.answered(name)
        const { state } = member
        const history = 'history' in state ? String(state.history) : ''
        this.#check.took(order, frameNo, name, history)
        while (this.#isAccepted(this.#done + 1)) this.#done += 1
      },
      (error: unknown) => {
        this.#check.answered(name)
        this.#refused(member, seq, { now, doneBefore }, error)
      },
    )
  }

  #isAccepted(seq: number): boolean {
    return seq <= this.#limit && this.#check.accepted.has(idOf({ source: this.index, seq }))
  }

  #refused(
    member: SimMember<State>,
    seq: number,
    { now, doneBefore }: Offer,
    error: unknown,
  ): void {
    const expected = error instanceof InputError ? error.expectedSeq : undefined
    if (expected !== undefined) {
      const { name, state } = member
      const epochNo = state.role === 'primary' ? state.epoch : undefined
      // A follower relays the primary's refusal, which may predate the acceptance of that input.
      const isOld = epochNo === undefined && expected > doneBefore
      const order = this.#inputs.order(this.index, expected)
      const isWanted = !isOld && this.#check.askedFor(order, name, epochNo)
      // Inputs accepted by the loser of a split brain are lost, and must be resent to continue.
      if (isWanted && expected <= this.#done) {
        this.#dropsAccepted = false
        this.#check.refusedForLoss(this.#inputs.order(this.index, seq))
      }
    }
    // The refusal of an old repeat must not put hundreds of duplicates before the next input.
    const again =
      expected === undefined ? Math.max(seq, this.#done - ahead) : Math.min(seq, expected)
    this.#next.set(member, Math.min(this.#next.get(member) ?? again, again))
    if (expected === undefined) this.#pausedUntil.set(member, now + pauseMs)
  }
}
