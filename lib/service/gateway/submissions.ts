/**
 * Submits requests to the pair from either member, and releases each answer once it is safe.
 *
 * An answer is safe when this member has processed the frame *and* the pair has accepted it. The
 * primary learns these in that order, and a standby in the other. If the state was replaced in
 * between, the answer may describe frames that the pair discarded. The request is then *lost*, and
 * its client sends it again.
 */

import type { PairError } from '../../api/errors.js'
import type { InputId, Received } from '../../api/member.js'
import type { Frame } from '../../api/options.js'
import type { ReadGuard } from '../../api/program.js'
import { Codec } from '../../calls/codec.js'
import { type Request, requestTypes } from '../../calls/messages.js'
import type { ClockPort } from '../../ports/clock.js'
import type { Reads } from '../../server/reads/reads.js'
import type { Bookkeeping } from '../replicated/bookkeeping.js'
import type { Answer, Awaited } from '../replicated/machine.js'
import type { TableState } from '../replicated/table-state.js'
import { Progress } from './request-order.js'

/** What a service needs from its member. Production and the simulator both provide it. */
export interface ServiceMember {
  readonly role: string
  readonly mode?: string | undefined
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
    readonly hasDiverged?: boolean
    readonly reads?: Pick<Reads<unknown>, 'add' | 'areAllowed' | 'accepted' | 'awaitsDisk'>
    readonly storage?: { sync(): Promise<unknown> } | undefined
  }
  receive(data: Uint8Array, id?: InputId, options?: { readonly forward: true }): Promise<Received>
  report(error: PairError): void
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
  onAnswer(answer: Answer, request: Request, measured: Measured): void
  onLost(): void
}

/** Of the answers that wait to be accepted or sent. */
const maxAnswerBytes = 32 * 1_048_576

const forward = { forward: true } as const

const barrierData = new Codec().messages.encode([requestTypes.barrier]).slice()

class Submission implements Awaited, Measured {
  readonly request: Request
  readonly id: InputId
  readonly bytes: number
  readonly submitter: Submitter
  readonly history: string | undefined
  readonly progress = new Progress()
  submittedAt = 0
  startedAt = 0
  answerBytes = 0
  hasRoom = true
  tookMs = 0
  processed: { readonly answer: Answer; readonly bookkeeping: Bookkeeping } | undefined
  /** With the bookkeeping that this member had when it learned of the acceptance. */
  accepted:
    | { readonly frameNo: number | undefined; readonly bookkeeping: Bookkeeping | undefined }
    | undefined
  readonly #onProcessed: (submission: Submission) => void

  constructor(
    parts: Pick<Submission, 'request' | 'id' | 'bytes' | 'submitter' | 'history'>,
    onProcessed: (submission: Submission) => void,
  ) {
    this.request = parts.request
    this.id = parts.id
    this.bytes = parts.bytes
    this.submitter = parts.submitter
    this.history = parts.history
    this.#onProcessed = onProcessed
  }

  answer(answer: Answer, bookkeeping: Bookkeeping): void {
    this.processed = { answer, bookkeeping }
    this.#onProcessed(this)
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
  /** By `seq`, which continues across sources. */
  readonly #pending = new Map<number, Submission>()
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
    const member = this.#member
    const id = { source: this.#source, seq: this.#nextSeq++ }
    const parts = { request, id, bytes: data.length, submitter, history: member.history }
    const submission = new Submission(parts, this.#onProcessed)
    submission.submittedAt = this.#clock.now()
    this.#pending.set(id.seq, submission)
    this.bytes += data.length
    member.receive(data, id, forward).then(
      ({ frameNo }) => {
        submission.accepted = { frameNo, bookkeeping: member.current?.state.tables }
        this.#check(submission)
      },
      () => {
        // The source now has a gap, for which the pair would refuse all later requests.
        if (id.source === this.#source) this.#source = this.#createId()
        if (this.#remove(submission)) submitter.onLost()
      },
    )
    return submission.progress
  }

  /** Submits an empty request. Its answer shows that the pair has accepted every earlier frame. */
  barrier(submitter: Submitter): void {
    this.submit({ type: 'barrier' }, barrierData, submitter)
  }

  claim({ source, seq }: Frame): Awaited | undefined {
    const submission = seq === undefined ? undefined : this.#pending.get(seq)
    if (submission === undefined || submission.id.source !== source) return undefined
    submission.startedAt = this.#clock.now()
    submission.hasRoom = this.hasRoom
    return submission
  }

  /** Finds the requests whose frames a state transfer has overtaken. Call it after a role change. */
  checkAll(): void {
    for (const submission of [...this.#pending.values()]) this.#check(submission)
  }

  readonly #onProcessed = (submission: Submission): void => {
    submission.tookMs = this.#clock.now() - submission.startedAt
    const answer = submission.processed?.answer
    for (const { length } of answer?.type === 'replies' ? answer.replies : []) {
      submission.answerBytes += length
      this.answerBytes += length
    }
    // After any other answer, the client must learn first that its calls have not run.
    if (answer?.type === 'replies') submission.progress.markRun()
    // This runs inside a frame, where nothing may be submitted.
    if (submission.accepted) this.#clock.defer(() => this.#check(submission))
  }

  #check(submission: Submission): void {
    const { accepted, processed, submitter } = submission
    if (accepted === undefined) return
    const { current } = this.#member
    const bookkeeping = current?.state.tables
    if (processed !== undefined && processed.bookkeeping === bookkeeping) {
      // The answer waits until this state is replaced, or takes over.
      if (this.#member.server?.hasDiverged) return
      if (!this.#remove(submission)) return
      // In a new history, a refusal would not show that the request has never run.
      if (bookkeeping.history !== submission.history) return submitter.onLost()
      return submitter.onAnswer(processed.answer, submission.request, submission)
    }
    const isAhead = current !== undefined && (accepted.frameNo ?? 0) > current.frameNo
    if (isAhead && accepted.bookkeeping === bookkeeping) return
    if (this.#remove(submission)) submitter.onLost()
  }

  #remove({ id, bytes, answerBytes, progress }: Submission): boolean {
    if (!this.#pending.delete(id.seq)) return false
    this.bytes -= bytes
    this.answerBytes -= answerBytes
    progress.markRun()
    return true
  }
}
