/**
 * The storage's part of `storage.copies: 2` (docs/PROTOCOL.md#two-copies). It knows which frames have a
 * second copy, feeds the witness's tail as primary, and fetches it while the member is starting.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { ProblemMessages } from '../api/problems.js'
import type { StorageStatus } from '../api/status.js'
import type { SecondCopyPort } from '../ports/server.js'
import type { StorageOptions } from '../ports/storage.js'
import type { SecondCopy } from '../server/durability.js'
import type { StorageOwner } from '../server/server.js'
import type { LogPoint } from '../util/log-point.js'
import { hasTwoCopies } from '../wire/settings.js'
import type { TailReply, TailRequest } from '../wire/tail.js'
import type { StorageLog } from './log.js'
import type { LogReceiver } from './log-transfer.js'
import { RecentBlocks } from './recent-blocks.js'
import { TailFeed } from './tail-feed.js'
import { TailFetch } from './tail-fetch.js'

/**
 * Shares of the quota. At the first there is a warning, and background work pauses. At the second, commands are refused. Refusals,
 * timers and messages may use the tail up to the third. The rest is for frames that are under way.
 */
const shares = { high: 0.5, full: 0.9, last: 0.96 }
/** An idle log is written less often, and each write is an occasion. */
const probeEveryMs = 2_000

export interface CopyParts<State> {
  readonly options: StorageOptions
  readonly owner: StorageOwner<State>
  readonly log: StorageLog
  isClosing(): boolean
  /** The log says that it has answered calls alone. */
  isSolo(): boolean
  receiveLog(): LogReceiver<State>
  /** Takes the state and the log back to `point`, and reports them. */
  cut(point: LogPoint): void
  /** Reports the state as recovered. */
  report(): void
}

export class TwoCopies<State> implements SecondCopy, SecondCopyPort {
  readonly recent: RecentBlocks = new RecentBlocks()
  isWaived = false
  readonly #parts: CopyParts<State>
  #feed: TailFeed | undefined
  /** The last reply of the witness. */
  #tail: TailReply | undefined
  #isChecking = false
  #isNoteFailing = false
  #probeAt = 0
  #probeFailure: string | undefined
  /** The frames since the last epoch as primary have come from the peer, or from its tail. */
  #isFollowing = false
  /** The frames that the peer's disk is known to have. */
  #sharedFrames: number | undefined
  #isPeerDiskInDoubt = false
  /** Why the last fetch has failed, until the next epoch. */
  #fetchFailure: string | undefined
  /** A snapshot waits for its last frame to get a second copy. */
  #waiter: { readonly frames: number; readonly resolve: () => void } | undefined

  constructor(parts: CopyParts<State>) {
    this.#parts = parts
  }

  readonly #ask = async (request: TailRequest): Promise<TailReply> => {
    const reply = await this.#parts.owner.options.askWitness?.(request)
    if (reply === undefined) throw new PairError('ERR_HOTPAIR_SECOND_COPY', 'there is no witness')
    this.#tail = reply
    return reply
  }

  // Frames with two copies

  get frameNo(): number {
    if (this.isWaived) return Number.POSITIVE_INFINITY
    const frames = Math.max(this.recent.secured, this.#feed?.frames ?? 0)
    return frames - this.#parts.owner.replica.formerFrames
  }

  /** Call with frames that are committed, or on the disks of both members. */
  secure(frames: number): void {
    const feed = this.#feed
    const isByFollower =
      feed && !this.isWaived && frames > Math.max(feed.frames, this.recent.secured)
    if (isByFollower) this.#sharedFrames = frames
    this.recent.secure(frames)
    if (this.#waiter && this.#waiter.frames <= frames) this.#waiter.resolve()
  }

  /** The primary that this member follows may lose secured frames in a power cut. */
  doubtPeerDisk(): void {
    this.#isPeerDiskInDoubt = true
  }

  /** No later frame can be cut off a snapshot. Resolves early if `signal` is aborted. */
  untilSecured(frames: number, signal: AbortSignal): Promise<void> {
    if (frames <= this.recent.secured || signal.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      const done = () => {
        this.#waiter = undefined
        signal.removeEventListener('abort', done)
        resolve()
      }
      this.#waiter = { frames, resolve: done }
      signal.addEventListener('abort', done)
    })
  }

  // As primary

  /** Call when the member begins an epoch or follows a primary. */
  beginEpoch(isPrimary: boolean): void {
    const { owner, options, log } = this.#parts
    const { replica, options: server } = owner
    this.close()
    this.#fetchFailure = undefined
    if (this.#isFollowing) this.#sharedFrames = this.#isPeerDiskInDoubt ? 0 : this.recent.secured
    this.#isPeerDiskInDoubt = false
    this.#isFollowing = !isPrimary
    if (!isPrimary) return
    this.#feed = new TailFeed(replica.epoch, {
      ...{ clock: server.clock, windowMs: server.windowMs, crc32c: options.crc32c },
      ...{ log, recent: this.recent, ask: this.#ask, changed: owner.changed },
      history: () => replica.epochHistory,
      sharedFrames: () => this.#sharedFrames,
      primary: () => (this.isWaived ? undefined : owner.primary()),
    })
    // The tail's state can travel while the epoch reaches the disk.
    server.clock.defer(() => this.update())
  }

  update(): void {
    const { acked = -1, usesFollowerDisk } = this.#parts.owner.primary() ?? {}
    const { secured } = this.recent
    if (usesFollowerDisk && acked >= secured) this.#sharedFrames = secured
    this.#feed?.update()
    this.#probeIfMixed()
    this.#reportNote()
  }

  /** A primary with one copy does not test the witness's disk, which its successor will need. */
  #probeIfMixed(): void {
    const { peer, options, changed } = this.#parts.owner
    const now = options.clock.now()
    const isMixed = this.#isFollowing && peer.link !== undefined && !hasTwoCopies(peer.link.hello)
    if (!isMixed) this.#probeFailure = undefined
    if (!isMixed || now < this.#probeAt) return
    this.#probeAt = Number.POSITIVE_INFINITY
    void this.#ask({ type: 'probe', epoch: 0 })
      .then(() => undefined, reasonOf)
      .then((failure) =>
        options.clock.defer(() => {
          this.#probeFailure = failure
          this.#probeAt = options.clock.now() + probeEveryMs
          changed()
        }),
      )
  }

  #reportNote(): void {
    const { failure } = this.#parts.log.lastWrite ?? {}
    const isNew = failure !== undefined && !this.#isNoteFailing
    this.#isNoteFailing = failure !== undefined
    if (!isNew) return
    const text = `${failure}; damage to the last second of the log could go unnoticed. Check the disk`
    this.#parts.owner.events.fault(new PairError('ERR_HOTPAIR_FOLDER', text))
  }

  close(): void {
    this.#feed?.close()
    this.#feed = undefined
  }

  waive(isWaived: boolean): void {
    this.isWaived = isWaived
  }

  confirm(onResult: (isConfirmed: boolean) => void): void {
    const { options, replica } = this.#parts.owner
    const { epoch } = replica
    void this.#ask({ type: 'state', epoch: 0 })
      .then(
        (reply) => reply.epoch > 0 && reply.epoch <= epoch,
        () => false,
      )
      .then((isConfirmed) => options.clock.defer(() => onResult(isConfirmed)))
  }

  /** Undefined unless this member is primary. */
  get #place(): NonNullable<StorageStatus['secondCopy']>['at'] {
    const view = this.#parts.owner.primary()
    if (view === undefined) return undefined
    if (view.usesFollowerDisk) return 'standby'
    return this.isWaived ? 'waived' : this.#failure === undefined ? 'witness' : 'none'
  }

  get #failure(): string | undefined {
    const isOver = this.#usedShare >= shares.last
    return this.#feed?.failure ?? (isOver ? 'its log tail has reached the quota' : undefined)
  }

  get #usedShare(): number {
    const { tail, epoch } = this.#feed ?? {}
    return tail?.isWritable && tail.end.epoch === epoch ? tail.bytes / tail.quotaBytes : 0
  }

  get isMissing(): boolean {
    return this.#place === 'none'
  }

  get isHigh(): boolean {
    return this.#usedShare >= shares.high && this.#place === 'witness'
  }

  get isFull(): boolean {
    return this.#usedShare >= shares.full && this.#place === 'witness'
  }

  get roomBytes(): number {
    if (this.#place !== 'witness' || !this.#tail) return Number.POSITIVE_INFINITY
    const pending = this.recent.bytes + this.#parts.log.openBytes
    return (shares.full - this.#usedShare) * this.#tail.quotaBytes - pending
  }

  get maxSubmittedBytes(): number {
    if (this.#place !== 'witness' || !this.#tail) return Number.POSITIVE_INFINITY
    return ((shares.last - shares.full) / 6) * this.#tail.quotaBytes
  }

  get isCongested(): boolean {
    if (this.isWaived) return false
    const { quotaBytes = Number.POSITIVE_INFINITY } = this.#tail ?? {}
    const limit = Math.min(
      this.#parts.options.maxQueuedBytes / 4,
      ((1 - shares.last) / 2) * quotaBytes,
    )
    const isBehind = this.recent.secured < this.#parts.log.frames
    return this.#failure !== undefined || (isBehind && this.recent.bytes > limit)
  }

  // While starting

  checkTail(): void {
    const { options, events } = this.#parts.owner
    if (this.#isChecking) return
    this.#isChecking = true
    void this.#ask({ type: 'state', epoch: 0 })
      .catch(() => undefined)
      .then((tail) =>
        options.clock.defer(() => {
          this.#isChecking = false
          events.tailChecked(tail)
        }),
      )
  }

  fetchTail(): void {
    const { owner, options, log, isClosing, receiveLog, report } = this.#parts
    const { clock } = owner.options
    const store = async () => {
      if (!(await log.checkpoint())) throw new Error(log.failure ?? 'this member cannot store it')
    }
    const { replica } = owner
    const fetch = new TailFetch({
      clock,
      replica,
      crc32c: options.crc32c,
      ask: this.#ask,
      store,
      openReceiver: receiveLog,
      isClosing,
    })
    if (log.failure !== undefined) return report()
    const end = (outcome: LogPoint | string | undefined) =>
      clock.defer(() => isClosing() || this.#onFetched(outcome))
    fetch.run(this.recent.secured).then(end, (error: unknown) => end(reasonOf(error)))
  }

  #onFetched(outcome: LogPoint | string | undefined): void {
    const { cut, report, isSolo } = this.#parts
    if (typeof outcome !== 'object') this.#fetchFailure = outcome
    else if (outcome.frames >= this.recent.secured && !isSolo()) return cut(outcome)
    else
      this.#fetchFailure = `it lacks committed frames that this member has after ${outcome.frames} others`
    report()
  }

  // Status

  get status(): NonNullable<StorageStatus['secondCopy']> {
    const { bytes: tailBytes = 0, quotaBytes = 0 } = this.#tail ?? {}
    return { at: this.#place, tailBytes, quotaBytes }
  }

  get problems(): ProblemMessages {
    const { link } = this.#parts.owner.peer
    const [place, failure, { tailBytes, quotaBytes }] = [this.#place, this.#failure, this.status]
    const remedy =
      'bring the standby back, repair the witness, or force this member to choose one copy'
    const fetchText = `this member cannot continue from the witness's log tail: ${this.#fetchFailure}; start its peer, or force this member and lose the calls of the tail`
    const used = `the log tail at the witness has ${tailBytes} of ${quotaBytes} bytes`
    return {
      ...(place === 'none' && {
        'no-second-copy': `calls wait, because the witness takes no second copy: ${failure}; ${remedy}`,
      }),
      ...(this.isFull && {
        'tail-full': `commands are refused, because ${used}; bring the standby back, raise its tailBytes, or force this member to choose one copy`,
      }),
      ...(place === 'witness' &&
        this.#feed?.tail?.hasGap && {
          'one-copy':
            "calls from before the witness's log tail may be on one disk until the standby is back, as after a lost tail, a restore or a peer with one copy",
        }),
      ...(place !== undefined &&
        (this.isWaived || this.#parts.isSolo()) && {
          'one-copy': this.isWaived
            ? 'this member was forced, and answers from one disk until it has paired with its peer, which needs the witness'
            : 'calls that this member has answered with one copy are on one disk until the standby is back',
        }),
      ...(link &&
        !hasTwoCopies(link.hello) && {
          'one-copy':
            'the peer lacks storage.copies: 2, so as primary it would answer from one disk, and it cannot continue from the witness',
        }),
      ...(this.isHigh &&
        !this.isFull && {
          'tail-high': `${used}; bring the standby back, or raise its tailBytes`,
        }),
      ...(place === 'standby' &&
        this.#feed?.failure && {
          'tail-failing': `the witness could take no second copy if a member failed: ${failure}`,
        }),
      ...(this.#probeFailure &&
        link && {
          'tail-failing': `as primary, this member could not give the witness a second copy: ${this.#probeFailure}`,
        }),
      ...(this.#fetchFailure && { 'tail-failing': fetchText }),
    }
  }
}
