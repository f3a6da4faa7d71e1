/**
 * Keeps a handler on tables that has hung or crashed one process from doing it to the next
 * (docs/PROTOCOL.md#suspect-handlers). Its frame never left that process, so only its digest is known.
 *
 * Nothing here is replicated. The primary records a refusal in the outcome, like any other failure.
 */

import { crc32 } from 'node:zlib'
import { type HandlerGuard, type HandlerRun, labelOfHandler } from '../../api/program.js'
import {
  type CallMark,
  handlerKindOf,
  isSameHandler,
  markOfHandler,
  partsOf,
} from '../../wire/call-mark.js'
import {
  maxEntries,
  maxExemptMs,
  patienceMs,
  pauseFactor,
  quarantineMs,
} from '../replica/quarantine.js'
import { Suspects, type SuspectsOptions } from '../replica/suspects.js'

/** Beyond this, a native checksum is faster than a hash in JavaScript. */
const maxHashedLength = 256

/** Only a slow `migrate` or schema takes this long for a batch of rows. */
const maxSliceMs = 50

const consequences = {
  command: 'the same call is refused for up to 10 minutes',
  onTimer: 'that timer fails on this member',
  onMessage: 'the message is dropped',
  done: 'the effect ends without it',
  migrate: 'the remaining rows of earlier versions cannot be read on this member',
  onExpire: 'no row of that table expires on this member',
} as const

interface Entry {
  readonly mark: CallMark
  until: number
  /** The peer has returned from it, so it may run here, and take as long. */
  isSlow?: boolean
  isReported?: boolean
}

export class TableSuspects extends Suspects implements HandlerGuard {
  readonly handlers: HandlerGuard = this
  readonly #options: SuspectsOptions
  #entries: readonly Entry[] = []
  #hang: { readonly entry: Entry; readonly since: number } | undefined
  #awaitedUntil: number | undefined
  #count = 0
  /** Set while a slow handler runs. Each function ends an announced block. */
  #slowRun: { readonly end: () => void; endExempt?: () => void } | undefined

  constructor(options: SuspectsOptions) {
    super(options)
    this.#options = options
  }

  override isHandler(mark: CallMark | undefined): boolean {
    return mark !== undefined && !partsOf(mark).isRead
  }

  /** A replicated frame has its outcome, and on the primary each handler is checked where it runs. */
  protected override runsCalls(): boolean {
    return false
  }

  override get isAwaitingPeer(): boolean {
    if (this.#awaitedUntil !== undefined && this.#options.now() >= this.#awaitedUntil)
      this.#awaitedUntil = undefined
    return this.#awaitedUntil !== undefined
  }

  override onPeerHung(frameNo: number, at: CallMark | undefined, hasCrashed: boolean): void {
    super.onPeerHung(frameNo, at, hasCrashed)
    this.forgetFrame()
    const mark = this.isHandler(at) ? at : undefined
    const since = this.#options.now()
    const kind = mark && handlerKindOf(mark)
    // A refused command or timer can be repeated, so those are not worth a pause.
    const isFinal = kind === 'onMessage' || kind === 'done' || kind === 'migrate'
    this.#awaitedUntil = isFinal && !hasCrashed ? since + patienceMs : undefined
    this.#hang = mark && { entry: this.#add(mark, quarantineMs), since }
  }

  override onPeerResumed(): void {
    super.onPeerResumed()
    if (this.#hang === undefined) return
    const { entry, since } = this.#hang
    const now = this.#options.now()
    entry.isSlow = now - since < patienceMs
    entry.until =
      now + Math.min(quarantineMs, entry.isSlow ? Infinity : pauseFactor * (now - since))
    this.#hang = undefined
    this.#awaitedUntil = undefined
  }

  override inherit(mark: CallMark, label: string, ms: number): void {
    if (this.isHandler(mark)) this.#add(mark, Math.min(ms, quarantineMs))
    super.inherit(mark, label, ms)
  }

  refusalOf(handler: HandlerRun): string | undefined {
    const entry = this.#entries.length > 0 ? this.#find(markOf(handler, 0)) : undefined
    if (entry === undefined || entry.isSlow) return undefined
    const text = `${labelOfHandler(handler)} has blocked or crashed a member, so ${consequences[handler.kind]}`
    if (!entry.isReported) this.report(text)
    entry.isReported = true
    return text
  }

  run<Result>(handler: HandlerRun, run: () => Result): Result {
    const { loop } = this.#options
    this.#count = (this.#count + 1) | 0
    const mark = markOf(handler, this.#count)
    if (this.#find(mark)?.isSlow) this.#slowRun = { end: loop.announceBlock(2 * patienceMs) }
    try {
      return loop.runHandler ? loop.runHandler(handler, mark, run) : run()
    } finally {
      this.#slowRun?.end()
      this.#slowRun?.endExempt?.()
      this.#slowRun = undefined
    }
  }

  runExempt<Result>(work: () => Result): Result {
    const { loop } = this.#options
    // The peer's hang may have begun only after its exempt time.
    if (this.#slowRun) this.#slowRun.endExempt ??= loop.announceBlock(maxExemptMs + 2 * patienceMs)
    return loop.runExempt ? loop.runExempt(work) : work()
  }

  beginSlice(): () => boolean {
    const endsAt = this.#options.now() + maxSliceMs
    return () => this.#options.now() >= endsAt
  }

  #add(mark: CallMark, ms: number): Entry {
    const kind = handlerKindOf(mark)
    // No caller ever gives up on these, so they would end a process each time that the refusal expired.
    const recurs = kind === 'onTimer' || kind === 'migrate' || kind === 'onExpire'
    const entry = { mark, until: recurs ? Infinity : this.#options.now() + ms }
    const others = this.#entries.filter((each) => !isSameHandler(each.mark, mark))
    this.#entries = [...others, entry].slice(-maxEntries)
    return entry
  }

  /** Also forgets what has expired. */
  #find(mark: CallMark): Entry | undefined {
    if (this.#entries.length === 0) return undefined
    const now = this.#options.now()
    this.#entries = this.#entries.filter(({ until }) => until > now)
    return this.#entries.find((entry) => isSameHandler(entry.mark, mark))
  }
}

function markOf(handler: HandlerRun, count: number): CallMark {
  const { input } = handler
  if (typeof input !== 'string')
    return markOfHandler(handler, `${input.length}`, count, crc32(input))
  return markOfHandler(
    handler,
    input,
    count,
    input.length > maxHashedLength ? crc32(input) : undefined,
  )
}
