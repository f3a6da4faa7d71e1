/**
 * The primary's end of the data link. It sets up the `OutboundStream` through which `Primary`
 * replicates every frame, resumes it over a new link, and decides when pairing may begin. It also
 * accepts the inputs that the follower forwards. There is one follower at a time.
 */

import { InputError } from '../api/errors.js'
import type { ReplicatorPort } from '../ports/server.js'
import type { Epoch, Incarnation } from '../util/branded.js'
import { maxPacketBytes } from '../wire/limits.js'
import type { Message } from '../wire/message.js'
import type { ServerContext } from './context.js'
import { LoopProbe } from './inspect/loop-probe.js'
import type { Primary } from './primary.js'
import { OutboundStream, type StreamStart } from './replication/outbound.js'
import { TransferSender } from './transfer/sender.js'
import type { TransferStorage } from './transfer/stored.js'
import { saidMessages } from './versions/mixed-version.js'

export class Replicator<State> implements ReplicatorPort {
  readonly sender: TransferSender<State>
  readonly probe: LoopProbe<State>
  readonly #context: ServerContext<State>
  readonly #primary: Primary<State>
  /** The last frame that the standby holds, according to its resume request on this link. */
  #resumeFrom: number | undefined
  /** What pairing with the follower of the current stream still waits for. */
  #awaited = { catchUp: true, followerDisk: false, isDone: false }

  constructor(
    context: ServerContext<State>,
    primary: Primary<State>,
    storage?: TransferStorage<State>,
  ) {
    this.#context = context
    this.#primary = primary
    this.probe = new LoopProbe(context, primary)
    const open = (to: Incarnation, start: StreamStart) => this.#openStream(to, start)
    this.sender = new TransferSender(context, storage, { primary, open })
  }

  // The link

  onLinkDown(): void {
    this.#resumeFrom = undefined
    this.sender.onLinkDown()
    this.probe.onLinkDown()
    this.#primary.outbound?.detach()
    this.#primary.drain.check()
    this.#primary.verification.interrupt()
  }

  /** Returns undefined if the message is not one for a primary. */
  onMessage(message: Message, from: Incarnation): true | undefined {
    switch (message.type) {
      case 'ask-resume':
        this.#resumeFrom = message.frameNo
        this.#context.events.resumeRequested(from, message.epoch, message.history)
        return true
      case 'verified':
        this.probe.onVerified(message.checkNo)
        this.#primary.verification.check.onConfirmed(message.checkNo)
        return true
      case 'forward':
        this.#onForward(message)
        return true
      default:
        return this.sender.onMessage(message, from)
    }
  }

  /** Accepts an input that only the follower received. Its frame serves as the answer. */
  #onForward({ source, seq, data }: Extract<Message, { type: 'forward' }>): void {
    if (!this.#primary.isActive) return
    const reject = (error: Error) => {
      // Only a gap needs action from the sender. Otherwise the follower keeps its copy and retries.
      if (!(error instanceof InputError) || error.expectedSeq === undefined) return
      const { code, expectedSeq } = error
      this.#context.peer.send({ type: 'refuse-forward', source, seq, code, expected: expectedSeq })
    }
    const answer = { resolve: () => {}, reject }
    this.#primary.receive({ data: new Uint8Array(data), source, seq, answer, isForwarded: true })
  }

  // The stream

  /** Starts replicating all frames after `start.frameNo`. They queue until it is given a link. */
  #openStream(to: Incarnation, start: StreamStart): OutboundStream {
    const { replica, versions, options, events } = this.#context
    const { ledger, results, limits } = replica
    const hasResults = versions.peerSupports('results')
    const settings = { epoch: start.epoch, inFlight: limits.inFlight ?? options.inFlight }
    const stream = {
      ...start,
      mode: versions.policy.mode,
      comparesByValue:
        versions.peerSupports('verification') && !replica.machine.traits.hasIncrementalDigest,
      omitsMetadata: !versions.peerSupports('brokerMetadata'),
      maxLagMs: options.ackTimeoutMs,
    }
    const outbound = new OutboundStream(to, stream, maxPacketBytes, {
      resultsDigest: () => (hasResults ? results.total : 0),
      saidMessages: (processed) => saidMessages(ledger, settings, processed),
      nearlyCaughtUp: () => {
        this.sender.forgetFailures()
        // An observer is never paired, so nothing waits for it.
        if (versions.isPeerObserver) return
        this.#awaited.catchUp = false
        this.beginPairingIfStored()
      },
      caughtUp: () => events.caughtUp(to),
    })
    const followerDisk = versions.hasPeerStorage
    this.#awaited = { catchUp: true, followerDisk, isDone: false }
    this.#primary.delivery.acknowledgeAllNotices()
    this.#primary.replicateTo(outbound)
    return outbound
  }

  /**
   * Replicates to the former primary after a switchover, which needs no snapshot. If the link is
   * down, it will ask to resume over the next one.
   */
  replicateToFormerPrimary(to: Incarnation, start: StreamStart): void {
    const outbound = this.#openStream(to, start)
    const { link } = this.#context.peer
    if (link?.hello.incarnation === to) outbound.resume(link, start.frameNo)
  }

  resumeStream(to: Incarnation): void {
    const { outbound } = this.#primary
    const { link } = this.#context.peer
    const from = this.#resumeFrom
    if (outbound?.follower !== to || link === undefined || from === undefined) return
    // A standby that was stalled sends one request for each link that came up meanwhile, all over
    // the last one. One answer is enough.
    if (outbound.usesLink(link)) return
    if (outbound.resume(link, from)) this.#primary.verification.digests.compareSoon(outbound)
    else this.refuseResume()
  }

  refuseResume(): void {
    this.#context.peer.send({ type: 'refuse-resume' })
  }

  /** The follower's disk is ready for pairing. */
  onFollowerDurable(epoch: Epoch): void {
    if (epoch === this.#primary.outbound?.epoch) this.#awaited.followerDisk = false
    this.beginPairingIfStored()
  }

  /** Pairing waits until neither disk says that its member may start alone. */
  beginPairingIfStored(): void {
    const { outbound } = this.#primary
    const { durability } = this.#context
    const { catchUp, followerDisk, isDone } = this.#awaited
    if (outbound === undefined || catchUp || followerDisk || isDone) return
    // Only now, or a follower with a failed disk would keep this member from restarting alone.
    durability.setSolo(false)
    if (durability.isSoloOnDisk && !this.#context.mayAbandonDisk()) return
    this.#awaited.isDone = true
    this.#context.events.nearlyCaughtUp(outbound.follower)
  }

  beginPairing(): void {
    this.#primary.beginPairing()
  }

  cancelPairing(): void {
    this.#primary.cancelPairing()
    if (this.#primary.isActive) this.#context.durability.setSolo(true)
  }

  sendInSync(epoch: Epoch): void {
    this.#context.soloLog.markReplicated()
    this.#primary.outbound?.sendInSync(epoch)
  }

  dropStream(): void {
    this.sender.abort('the replication stream has ended: request a new one')
    if (this.#primary.isActive && this.#primary.isSolo) this.#context.durability.setSolo(true)
  }
}
