/**
 * Both ends of a switchover (docs/PROTOCOL.md#switchover). The primary pauses input, drains the data path
 * and hands its role over; the standby verifies the offer and accepts it.
 *
 * No state is transferred, because both members hold the same and confirm that by their counts. The
 * former primary follows from the next frame on, and forwards the inputs that it had not numbered.
 */

import { InputError } from '../api/errors.js'
import type { SwitchoverPort } from '../ports/server.js'
import type { Epoch, Incarnation } from '../util/branded.js'
import type { HandOverMessage } from '../wire/message.js'
import type { NumbersMessage } from '../wire/mixed-version.js'
import { renumber, type ServerContext } from './context.js'
import { bufferedSourceOf, type Input } from './input/queue.js'
import type { Primary } from './primary.js'
import type { Replica } from './replica/replica.js'
import type { Replicator } from './replicator.js'
import type { Standby } from './standby.js'
import type { FollowerCheck } from './verification/follower-check.js'
import { numbersMessages } from './versions/mixed-version.js'

/** Sends a service's clients to the standby, which forwards their calls until it is primary. */
export interface ClientRedirect {
  /** Returns how many milliseconds they need. */
  begin(): number
  /** The switchover has ended, with any outcome. */
  end(): void
}

export class Switchover<State> implements SwitchoverPort {
  /** Set by a service. */
  clients: ClientRedirect | undefined
  readonly #context: ServerContext<State>
  readonly #replica: Replica<State>
  readonly #primary: Primary<State>
  readonly #replicator: Replicator<State>
  readonly #standby: Standby<State>
  /** The former primary's latest request number, which identifies the stream to it. */
  #peerRequestNo = 0
  /** The output numbers of a primary that runs a different version. They replace the local ones. */
  #peerNumbers: NumbersMessage[] = []

  constructor(
    context: ServerContext<State>,
    primary: Primary<State>,
    replicator: Replicator<State>,
    standby: Standby<State>,
  ) {
    this.#context = context
    this.#replica = context.replica
    this.#primary = primary
    this.#replicator = replicator
    this.#standby = standby
  }

  // On the primary

  /** Numbers no input until `release`, and lets a follower whose results differ catch up. */
  holdInput(): void {
    this.#primary.isHeld = true
    this.#replicator.sender.startDeferred()
  }

  /** Starts no further output until `release`. */
  holdOutputs(): void {
    this.#primary.areOutputsHeld = true
  }

  get isInputHeld(): boolean {
    return this.#primary.isHeld
  }

  get areOutputsHeld(): boolean {
    return this.#primary.areOutputsHeld
  }

  /** Whether an output has started and is not confirmed. */
  get isDelivering(): boolean {
    return this.#primary.delivery.maxInDoubt > 0
  }

  release({ keepsInput }: { readonly keepsInput: boolean }): void {
    this.#primary.areOutputsHeld = false
    this.#primary.isHeld &&= keepsInput
    this.#primary.schedule()
    this.clients?.end()
  }

  /** Whether the follower has acknowledged, and so matched, every frame. */
  get isAcknowledged(): boolean {
    return this.#primary.isAcknowledged
  }

  get check(): FollowerCheck {
    return this.#primary.verification.check
  }

  /** Whether a check that began after the last frame has succeeded, or the state was copied then. */
  get isVerified(): boolean {
    return this.check.verifiedAt === this.#replica.frameNo
  }

  /** See `PrimaryVerification.beforeHandover`. */
  verify(withState: boolean): void {
    const { outbound, verification } = this.#primary
    if (outbound) verification.beforeHandover(outbound, withState)
  }

  /** Ends the back-off of a follower that is out of sync. Call it while the input is held. */
  offerState(): void {
    this.#context.peer.send({ type: 'offer-load' })
  }

  pauseInput(): void {
    this.#primary.drain.pauseInput(() => this.#context.events.drained())
  }

  resumeInput(): void {
    this.#primary.drain.resumeInput()
    this.#primary.schedule()
  }

  handOver(former: Epoch, epoch: Epoch): void {
    const { frameNo, history, ledger } = this.#replica
    // Frame digests exist only if the standby runs a different version, and so counts differently.
    const numbers = ledger.frameDigests === undefined ? [] : numbersMessages(ledger, former)
    const unnumbered = this.#primary.end()
    const requestNo = this.#standby.followFrom(epoch, frameNo)
    const outputs = ledger.channels.sentCount
    for (const message of numbers) this.#context.peer.send(message)
    this.#context.peer.send({
      type: 'hand-over',
      former,
      epoch,
      history,
      frameNo,
      outputs,
      ask: requestNo,
    })
    for (const input of unnumbered) this.#bufferOrReject(input)
    this.#standby.forwardNow()
  }

  /** The input was never numbered, so it is certain not to have been accepted. */
  #bufferOrReject(input: Input): void {
    const source = bufferedSourceOf(input)
    if (source !== undefined) return this.#standby.bufferInput(input, source)
    const text =
      'this member has just handed over the primary role; the input was not accepted, ' +
      'so send it to the new primary'
    input.answer.reject(new InputError('ERR_HOTPAIR_NOT_PRIMARY', text))
  }

  // On the standby

  /** Collects the `numbers` messages, which precede `hand-over`. */
  onNumbers(message: NumbersMessage): void {
    const isContinuation = this.#peerNumbers[0]?.epoch === message.epoch
    this.#peerNumbers = isContinuation ? [...this.#peerNumbers, message] : [message]
  }

  onHandOver(message: HandOverMessage, from: Incarnation): void {
    this.#peerRequestNo = message.ask
    const isExact = this.#catchUpAndVerify(message)
    this.#context.events.handedOver(from, message.former, message.epoch, isExact)
  }

  /** Processes the backlog, and returns whether this member then matches the primary's counts. */
  #catchUpAndVerify({ former, history, frameNo, outputs }: HandOverMessage): boolean {
    const replica = this.#replica
    if (!this.#standby.catchUp(former, frameNo) || replica.history !== history) return false
    if (this.#standby.verification.mixedOutputs && !this.#adoptPeerNumbers(former)) return false
    if (replica.frameNo !== frameNo || replica.ledger.isFull) return false
    const { sentCount, pendingCount } = replica.ledger.channels
    const isComplete = [...replica.ledger.channels].every(({ produced, sent }) => produced >= sent)
    const mayBePending = this.#context.versions.policy.handover !== 'drained' && isComplete
    return (pendingCount === 0 || mayBePending) && sentCount === outputs
  }

  /** Continues each channel after the primary's last number, since receivers saw only those. */
  #adoptPeerNumbers(former: Epoch): boolean {
    const numbers = this.#peerNumbers.filter(({ epoch }) => epoch === former)
    this.#peerNumbers = []
    const [first] = numbers
    const channels = numbers.flatMap((message) => message.channels)
    if (first === undefined || channels.length > this.#replica.limits.channels) return false
    renumber(this.#context, { kind: 'adopt', id: first.series, channels })
    return true
  }

  acceptHandOver(epoch: Epoch, formerPrimary: Incarnation): void {
    this.#standby.finish()
    this.#standby.verification.onPromotion()
    for (const channel of this.#replica.ledger.channels) this.#primary.delivery.inherit(channel, 0)
    this.#primary.beginEpoch(epoch, 'paired', 'failover')
    const start = { requestNo: this.#peerRequestNo, epoch, frameNo: this.#replica.frameNo }
    this.#replicator.replicateToFormerPrimary(formerPrimary, start)
    for (const input of this.#standby.takeBufferedInputs()) this.#primary.receive(input)
    this.#primary.commit()
  }
}
