/**
 * The planned switchover at both ends: a primary that holds its intake, drains and gives its rule
 * away, and a standby that checks and takes it (docs/PROTOCOL.md#17).
 *
 * Nothing is loaded: both hold the same, and say so by counts. The former primary follows from the
 * very next frame on. What it had not numbered yet goes to the new one.
 */

import { InputError } from '../api/errors.js'
import type { ServerEvents, SwitchoverPort } from '../ports/server.js'
import type { Epoch, Incarnation } from '../util/branded.js'
import type { HandOverMessage } from '../wire/message.js'
import type { NumbersMessage } from '../wire/mixed-version.js'
import type { Input } from './input/queue.js'
import { numbersOf } from './mixed-version.js'
import type { Primary } from './primary.js'
import type { Replica } from './replica/replica.js'
import type { Replicator } from './replicator.js'
import type { Standby } from './standby.js'

export interface SwitchoverParts<State> {
  readonly replica: Replica<State>
  readonly primary: Primary<State>
  readonly replicator: Replicator<State>
  readonly standby: Standby<State>
}

export class Switchover<State> implements SwitchoverPort {
  readonly #parts: SwitchoverParts<State>
  readonly #mostChannels: number
  readonly #events: ServerEvents
  /** The newest ask for a load of the one that gave its rule away. */
  #ask = 0
  /** Of the primary, which runs another version; what this member has counted itself is void. */
  #numbers: NumbersMessage[] = []

  constructor(parts: SwitchoverParts<State>, mostChannels: number, events: ServerEvents) {
    this.#parts = parts
    this.#mostChannels = mostChannels
    this.#events = events
  }

  holdIntake(): void {
    this.#parts.primary.drain.hold(() => this.#events.drained())
  }

  releaseIntake(): void {
    const { primary } = this.#parts
    primary.drain.release()
    primary.schedule()
  }

  /** The last word of a reign; from here on this member follows the next one. */
  handOver(former: Epoch, epoch: Epoch): void {
    const { replica, primary, replicator, standby } = this.#parts
    const { frameNo, history, ledger } = replica
    // Kept for a mirror of another version, which has counted otherwise.
    const numbers = ledger.words === undefined ? [] : numbersOf(ledger, former)
    const waiting = primary.end()
    const ask = standby.followOn(epoch, frameNo)
    const outputs = ledger.channels.sentCount
    for (const message of numbers) replicator.send(message)
    replicator.send({ type: 'hand-over', former, epoch, history, frameNo, outputs, ask })
    for (const input of waiting) this.#pass(input)
    standby.forwardHeld()
  }

  /** Comes before the hand-over. */
  numbered(message: NumbersMessage): void {
    const isMore = this.#numbers[0]?.epoch === message.epoch
    this.#numbers = isMore ? [...this.#numbers, message] : [message]
  }

  /** The primary gives its rule away: is this member where that one says it is? */
  handedOver(message: HandOverMessage, from: Incarnation): void {
    this.#ask = message.ask
    const isExact = this.#isAt(message)
    this.#events.handedOver(from, message.former, message.epoch, isExact)
  }

  /** Rules in `epoch`, with the former primary in sync from the next frame on. */
  succeed(epoch: Epoch, mirror: Incarnation): void {
    const { replica, primary, replicator, standby } = this.#parts
    standby.finish()
    primary.beginEpoch(epoch, 'acknowledged')
    replicator.takeOn(mirror, { ask: this.#ask, epoch, frameNo: replica.frameNo })
    for (const input of standby.drainHeld()) primary.take(input)
    primary.commit()
  }

  /**
   * Whether this member holds just what the primary says it holds. What it has not processed of
   * that, it processes now.
   */
  #isAt({ former, history, frameNo, outputs }: HandOverMessage): boolean {
    const { replica, standby } = this.#parts
    if (!standby.catchUp(former, frameNo) || replica.history !== history) return false
    if (standby.divergence.isMixed && !this.#goOnBehind(former)) return false
    if (replica.frameNo !== frameNo || replica.ledger.isFull) return false
    const { sentCount, pendingCount } = replica.ledger.channels
    return pendingCount === 0 && sentCount === outputs
  }

  /** Takes the primary's numbers: what it has said on these frames was said for both. */
  #goOnBehind(former: Epoch): boolean {
    const numbers = this.#numbers.filter(({ epoch }) => epoch === former)
    this.#numbers = []
    const [first] = numbers
    const entries = numbers.flatMap(({ channels }) => {
      return channels.map(({ name, sent }) => ({ name, produced: sent, sent, firstOfEpoch: 1 }))
    })
    if (first === undefined || entries.length > this.#mostChannels) return false
    this.#parts.replica.goOnBehind(entries, first.series)
    return true
  }

  /** Not numbered, so certainly not taken. */
  #pass(input: Input): void {
    if (input.source !== undefined) return this.#parts.standby.holdAgain(input, input.source)
    const text =
      'this member has just given its rule away: the input was not taken, give it to the primary'
    input.answer.reject(new InputError('ERR_HOTPAIR_NOT_PRIMARY', text))
  }
}
