/**
 * Submits requests to the pair from either member, and releases each answer once it is safe.
 *
 * An answer is safe when this member has processed the frame *and* the pair has accepted it. The
 * primary learns these in that order, and a standby in the other. If the state was replaced in
 * between, the answer may describe frames that the pair discarded. The request is then *lost*, and
 * its client sends it again.
 */

import type { PairError } from '../../api/errors.js'
import type { Received } from '../../api/member.js'
import type { Frame } from '../../api/options.js'
import type { LongGuard, ReadGuard } from '../../api/program.js'
import { Codec } from '../../calls/codec.js'
import { type Request, requestTypes } from '../../calls/messages.js'
import type { ClockPort } from '../../ports/clock.js'
import type { Input, InputResolver } from '../../server/input/queue.js'
import type { Reads } from '../../server/reads/reads.js'
import type { Switchover } from '../../server/switchover.js'
import { Deque } from '../../util/deque.js'
import type { Bookkeeping } from '../replicated/bookkeeping.js'
import { bookkeepingOf } from '../replicated/bookkeeping.js'
import type { Answer, Awaited } from '../replicated/machine.js'
import type { TableState } from '../replicated/table-state.js'
import { Progress } from './request-order.js'

/** What a service needs from its member. Production and the simulator both provide it. */
export interface ServiceMember {
  readonly role: string
  readonly mode?: string | undefined
  /** Calls have been waiting for the peer or the arbiter for longer than a failover takes. */
  readonly isOverdue?: boolean
  readonly epoch: number
  readonly history: string | undefined
  /** The `Program.names` of a connected peer whose code differs. */
  readonly peerNames?: ReadonlySet<string> | undefined
  readonly current:
    | {
        readonly state: {
          readonly state?: unknown
          readonly tables: Bookkeeping
          readonly rows?: TableState
        }
        readonly frameNo: number
      }
    | undefined
  readonly server: {
    readonly maySend: boolean
    readonly suspects?: ReadGuard & { readonly hasPeerFailedBetweenCalls: boolean }
    readonly longQueries?: LongGuard
    readonly hasDiverged?: boolean
    readonly room?: { readonly spareBytes: number }
    readonly reads?: Pick<
      Reads<unknown>,
      'add' | 'areAllowed' | 'accepted' | 'awaitsDisk' | 'pairTime'
    >
    readonly switchover?: Pick<Switchover<unknown>, 'clients'>
    readonly secondCopy?: TailUse | undefined
    readonly storage?: { sync(): Promise<unknown> } | undefined
  }
  receive(data: Uint8Array): Promise<Received>
  /** `receive` without a promise. The input's ID must be valid. */
  submit(input: Input): void
  report(error: PairError): void
}

/** See `SecondCopy`. */
interface TailUse {
  readonly isHigh: boolean
  readonly isFull: boolean
  readonly roomBytes: number
  readonly maxSubmittedBytes: number
}

export interface Measured {
  readonly submittedAt: number
  /** The time that this member spent processing the request. */
  readonly tookMs: number
  /** The size of the replies. */
  readonly answerBytes: number
}

/** Exactly one of the two methods is called. */
export interface Submitter {
  /** The request comes from a member's own client. */
  readonly isLocal?: boolean | undefined
  onAnswer(answer: Answer, request: Request, measured: Measured): void
  onLost(): void
}

/** Of the answers that wait to be accepted or sent. */
const maxAnswerBytes = 32 * 1_048_576
/**
 * The same with the replies of a member's own client. Its callers share frames and one session without
 * asking for it, so `limits.replyBytes` may evict a reply in its own frame, and only the answer has it.
 * This holds a full frame of results at the default of `limits.resultBytes`.
 */
const maxLocalAnswerBytes = 768 * 1_048_576
/** Of the free memory. A reply is copied on its way out, and its result may still be on the heap. */
const maxLocalShare = 1 / 4

const barrierData = new Codec().messages.encode([requestTypes.barrier]).slice()

/** Both are called from within the member, where nothing may be submitted. */
interface SubmissionOwner {
  onProcessed(submission: Submission): void
  onDecided(submission: Submission): void
}

class Submission implements Awaited, Measured, InputResolver {
  readonly request: Request
  readonly submitter: Submitter
  readonly progress = new Progress()
  source = ''
  seq = 0
  bytes = 0
  history: string | undefined
  submittedAt = 0
  startedAt = 0
  answerBytes = 0
  hasRoom = true
  spareBytes: (() => number) | undefined
  tookMs = 0
  /** Set once this member has processed the frame, with the bookkeeping that it did so on. */
  result: Answer | undefined
  processedOn: Bookkeeping | undefined
  received: Received | undefined
  /** Set once `received` is noted, with the bookkeeping that this member then had. */
  isAccepted = false
  acceptedOn: Bookkeeping | undefined
  readonly #owner: SubmissionOwner

  constructor(request: Request, submitter: Submitter, owner: SubmissionOwner) {
    this.request = request
    this.submitter = submitter
    this.#owner = owner
  }

  answer(answer: Answer, bookkeeping: Bookkeeping): void {
    this.result = answer
    this.processedOn = bookkeeping
    this.#owner.onProcessed(this)
  }

  resolve(received: Received): void {
    this.received ??= received
    this.#owner.onDecided(this)
  }

  reject(): void {
    this.#owner.onDecided(this)
  }
}

export class Submissions {
  /** The size of the requests that are neither answered nor lost. */
  bytes = 0
  /** The size of the answers that have not left. Whoever holds one back adds it again. */
  answerBytes = 0
  readonly #member: ServiceMember
  readonly #clock: ClockPort
  readonly #createId: () => string
  /** By `seq`, which continues across sources, up to `#nextSeq`. The first is never a hole. */
  readonly #pending = new Deque<Submission | undefined>()
  /** What the next microtask checks. */
  readonly #due = new Deque<Submission>()
  readonly #owner: SubmissionOwner = {
    onProcessed: (submission) => this.#onProcessed(submission),
    onDecided: (submission) => this.#checkSoon(submission),
  }
  #isCheckScheduled = false
  #source: string
  #nextSeq = 0

  constructor(member: ServiceMember, clock: ClockPort, createId: () => string) {
    this.#member = member
    this.#clock = clock
    this.#createId = createId
    this.#source = createId()
  }

  /** False while the member holds too many answers. */
  get hasRoom(): boolean {
    return this.answerBytes < maxAnswerBytes
  }

  /** `data` is the encoded `request`. */
  submit(request: Request, data: Uint8Array, submitter: Submitter): Progress {
    const source = this.#source
    const seq = this.#nextSeq++
    const submission = new Submission(request, submitter, this.#owner)
    submission.source = source
    submission.seq = seq
    submission.bytes = data.length
    submission.history = this.#member.history
    submission.submittedAt = this.#clock.now()
    this.#pending.push(submission)
    this.bytes += data.length
    const isSingleCall = request.type === 'calls' && request.calls.length === 1
    this.#member.submit({ data, source, seq, answer: submission, forward: true, isSingleCall })
    return submission.progress
  }

  /** Submits an empty request. Its answer shows that the pair has accepted every earlier frame. */
  barrier(submitter: Submitter): void {
    this.submit({ type: 'barrier' }, barrierData, submitter)
  }

  readonly #localSpareBytes = (): number => {
    const freeBytes = this.#member.server.room?.spareBytes ?? Infinity
    return Math.min(maxLocalAnswerBytes, maxLocalShare * freeBytes) - this.answerBytes
  }

  claim({ source, seq }: Frame): Awaited | undefined {
    const submission = seq === undefined ? undefined : this.#pending.at(this.#indexOf(seq))
    if (submission === undefined || submission.source !== source) return undefined
    submission.startedAt = this.#clock.now()
    submission.hasRoom = this.hasRoom
    if (submission.submitter.isLocal) submission.spareBytes = this.#localSpareBytes
    return submission
  }

  /** Finds the requests whose frames a state transfer has overtaken. Call it after a role change. */
  checkAll(): void {
    for (const submission of [...this.#pending]) if (submission) this.#check(submission)
  }

  #indexOf(seq: number): number {
    return seq - this.#nextSeq + this.#pending.length
  }

  #onProcessed(submission: Submission): void {
    submission.tookMs = this.#clock.now() - submission.startedAt
    const { result } = submission
    const replied = result?.type === 'gap' ? result.before : result
    if (replied?.type === 'replies') {
      let bytes = 0
      for (const reply of replied.replies) bytes += reply.length
      submission.answerBytes += bytes
      this.answerBytes += bytes
    }
    // After any other answer, the client must learn first that its calls have not run.
    if (result?.type === 'replies') submission.progress.markRun()
    if (submission.isAccepted) this.#checkSoon(submission)
  }

  #checkSoon(submission: Submission): void {
    this.#due.push(submission)
    if (this.#isCheckScheduled) return
    this.#isCheckScheduled = true
    this.#clock.defer(this.#checkDue)
  }

  readonly #checkDue = (): void => {
    this.#isCheckScheduled = false
    for (let each = this.#due.shift(); each; each = this.#due.shift()) {
      if (each.received) this.#check(each, true)
      else this.#onRejected(each)
    }
  }

  #onRejected(submission: Submission): void {
    // The source now has a gap, for which the pair would refuse all later requests.
    if (submission.source === this.#source) this.#source = this.#createId()
    if (this.#remove(submission)) submission.submitter.onLost()
  }

  #check(submission: Submission, isAccepted = submission.isAccepted): void {
    if (!isAccepted) return
    const { result, received, submitter } = submission
    const { current } = this.#member
    const bookkeeping = bookkeepingOf(current?.state)
    if (!submission.isAccepted) submission.acceptedOn = bookkeeping
    submission.isAccepted = true
    if (result !== undefined && bookkeeping && submission.processedOn === bookkeeping) {
      // The answer waits until this state is replaced, or takes over.
      if (this.#member.server?.hasDiverged) return
      if (!this.#remove(submission)) return
      // In a new history, a refusal would not show that the request has never run.
      if (bookkeeping.history !== submission.history) return submitter.onLost()
      return submitter.onAnswer(result, submission.request, submission)
    }
    const isAhead = current !== undefined && (received?.frameNo ?? 0) > current.frameNo
    if (isAhead && submission.acceptedOn === bookkeeping) return
    if (this.#remove(submission)) submitter.onLost()
  }

  #remove({ seq, bytes, answerBytes, progress }: Submission): boolean {
    const pending = this.#pending
    const index = this.#indexOf(seq)
    if (pending.at(index) === undefined) return false
    pending.set(index, undefined)
    while (pending.length > 0 && pending.first === undefined) pending.shift()
    this.bytes -= bytes
    this.answerBytes -= answerBytes
    progress.markRun()
    return true
  }
}
