/**
 * An arbiter on a simulated network. It can be slow or unreachable, lose replies, and apply a
 * request after its client has timed out.
 *
 * `ReferenceArbiter` holds the record. Requests and replies travel separately, and a client without
 * a reply after `timeoutMs` reports an unknown outcome. Watchers poll every half timeout, like the
 * clients in `lib/arbiter`. A witness also pushes changes; etcd does not. A watcher reports the
 * arbiter as unreachable once its connection has ended or a poll has timed out.
 */

import { ClosedError, PairError } from '#lib/api/errors.js'
import type { ArbiterRecord } from '#lib/core/state.js'
import type { ArbiterNotice, ArbiterPort, PingListener, SwapOutcome } from '#lib/ports/arbiter.js'
import type { ClockPort } from '#lib/ports/clock.js'
import type { VirtualClock } from '#lib/sim/clock.js'
import {
  elapsed,
  type Instant,
  instant,
  type MemberId,
  type Millis,
  millis,
  peerOf,
} from '#lib/util/branded.js'
import { areSameBytes, areSameRecords, decodeRecord, encodeRecord } from '#lib/wire/record.js'
import type { SimTail } from './copies/witness.js'

export interface SimArbiterOptions {
  readonly clock: VirtualClock
  /** One way to the arbiter or back: drawn anew each time. */
  readonly delay: () => Millis
  readonly timeoutMs: number
  /** Whether who watches is told of a change when it is made. */
  readonly pushesChanges: boolean
  /** As `delay`, for pings. Without it, the arbiter forwards none. */
  readonly pingDelay?: (() => Millis) | undefined
  /** Set for a witness that stores a log tail. */
  readonly tail?: SimTail | undefined
  /** A paused member neither polls nor reconnects. Default: always true. */
  readonly isRunning?: (id: MemberId) => boolean
}

/** How the arbiter's network does to one member. */
interface Way {
  /** Requests get lost; answers too. */
  isCut: boolean
  cutAt: Instant
  /** What is asked meanwhile arrives this much later. */
  heldMs: number
  /** False from a restart of the arbiter until the member's next poll. It gets no pushes then. */
  isConnected: boolean
}

export class SimArbiter {
  readonly #options: SimArbiterOptions
  readonly #reference = new ReferenceArbiter()
  readonly #ways: Readonly<Record<MemberId, Way>> = {
    a: { isCut: false, cutAt: instant(0), heldMs: 0, isConnected: true },
    b: { isCut: false, cutAt: instant(0), heldMs: 0, isConnected: true },
  }
  /** The claims of which an attempt has ended with an unknown outcome. */
  readonly #inDoubt = new Set<bigint>()
  /** Changes that were done. */
  swaps = 0
  /** It answers reads and refuses to change the record, like a witness with a full disk. */
  isUnwritable = false

  constructor(options: SimArbiterOptions) {
    this.#options = options
    if (options.tail) options.tail.readRecord = () => this.record
  }

  get record(): ArbiterRecord | undefined {
    return this.#reference.read()
  }

  get tail(): SimTail | undefined {
    return this.#options.tail
  }

  /** Whether the claimant cannot tell that `record` was not stored. */
  mayApply(record: ArbiterRecord | undefined): boolean {
    return this.#inDoubt.has(record?.claim)
  }

  /** Whether the requests of `id` are neither lost, delayed nor refused. */
  serves(id: MemberId): boolean {
    return !this.isUnwritable && !this.#ways[id].isCut && this.#ways[id].heldMs === 0
  }

  /** When the member `id` last lost it. */
  cutAt(id: MemberId): number {
    return this.#ways[id].cutAt
  }

  /** Whether the member `id` reaches it. */
  cut(id: MemberId, isCut: boolean): void {
    const way = this.#ways[id]
    if (isCut && !way.isCut) way.cutAt = this.#options.clock.now()
    way.isCut = isCut
  }

  /** It is down for `ms`, and keeps its record but not its connections. */
  restart(ms: number): void {
    for (const id of ['a', 'b'] as const) {
      this.cut(id, true)
      this.#ways[id].isConnected = false
      this.#options.clock.setTimer(millis(ms), () => this.cut(id, false))
    }
  }

  /** The process of a witness with a tail ends or starts. */
  setDown(isDown: boolean): void {
    this.#options.tail.setDown(isDown)
    for (const id of ['a', 'b'] as const) {
      this.cut(id, isDown)
      this.#ways[id].isConnected &&= !isDown
    }
  }

  /** It has lost what it kept. */
  forget(): void {
    this.#reference.forget()
  }

  /** Returns a function that puts the present record back. */
  copy(): () => void {
    return this.#reference.copy()
  }

  /** What `id` asks from now on arrives `ms` later than usual. */
  hold(id: MemberId, ms: number): void {
    this.#ways[id].heldMs = ms
  }

  client(id: MemberId): ArbiterPort {
    const way = this.#ways[id]
    const [reference, { tail }] = [this.#reference, this.#options]
    return {
      name: 'simulated',
      read: (signal) =>
        this.#ask(way, 'ERR_HOTPAIR_ARBITER_UNREACHABLE', signal, () =>
          tail ? tail.run(async () => reference.read()) : reference.read(),
        ),
      ...(tail && {
        tail: (request, signal) =>
          this.#ask(way, 'ERR_HOTPAIR_ARBITER_UNREACHABLE', signal, () =>
            tail.run((keeper) => keeper.serve(reference.read(), id, request)),
          ),
      }),
      swap: (expected, next, signal, log) =>
        this.#ask(way, 'ERR_HOTPAIR_ARBITER_UNKNOWN', signal, () => {
          if (this.isUnwritable && areSameRecords(expected, reference.read()))
            return new PairError('ERR_HOTPAIR_ARBITER_UNREACHABLE', 'the record cannot be written')
          if (tail) return tail.run((keeper) => this.#swapWithTail(keeper, { expected, next, log }))
          const outcome = reference.swap(expected, next)
          if (outcome.isSwapped) this.swaps += 1
          return outcome
        }).catch((error) => {
          if (error.code === 'ERR_HOTPAIR_ARBITER_UNKNOWN') this.#inDoubt.add(next.claim)
          throw error
        }),
      pingPeer: (listener) => this.#ping(id, listener),
      watch: (listener) => this.#watch(id, listener),
      close: async () => {},
    }
  }

  async #swapWithTail(keeper, { expected, next, log }): Promise<SwapOutcome> {
    const found = this.#reference.read()
    const isAllowed = areSameRecords(expected, found) && (await keeper.allows(found, next, log))
    if (!isAllowed) return { isSwapped: false, found }
    const outcome = this.#reference.swap(expected, next)
    await keeper.onStored(found, next)
    return outcome
  }

  #ping(id: MemberId, listener: PingListener): void {
    const { clock, pingDelay, isRunning } = this.#options
    if (pingDelay === undefined) return
    const travel = (member: MemberId, arrive: () => void) => {
      const { isCut, isConnected, heldMs } = this.#ways[member]
      if (isCut || !isConnected || isRunning?.(member) === false) return
      clock.setTimer(millis(heldMs + pingDelay()), arrive)
    }
    const peer = peerOf(id)
    travel(id, () => {
      travel(id, () => listener('forwarded'))
      travel(peer, () => travel(peer, () => travel(id, () => listener('answered'))))
    })
  }

  #ask<Answer>(
    way: Way,
    code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE' | 'ERR_HOTPAIR_ARBITER_UNKNOWN',
    signal: AbortSignal | undefined,
    serve: () => Answer | PairError | Promise<Answer>,
  ): Promise<Answer> {
    const { clock, delay, timeoutMs } = this.#options
    // By then a client knows that its connection is broken, and sends nothing that may be done.
    const isKnown = way.isCut && elapsed(way.cutAt, clock.now()) > timeoutMs
    const sure = isKnown ? 'ERR_HOTPAIR_ARBITER_UNREACHABLE' : code
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted()
      const forget = () => over.clear()
      const end = () => {
        over.clear()
        signal?.removeEventListener('abort', forget)
      }
      const over = clock.setTimer(millis(timeoutMs), () => {
        end()
        reject(new PairError(sure, 'the simulated arbiter has not answered'))
      })
      signal?.addEventListener('abort', forget, { once: true })
      if (way.isCut) return
      const reply = (answer: Answer | PairError) => {
        if (way.isCut) return
        clock.setTimer(delay(), () => {
          end()
          if (signal?.aborted) return
          if (answer instanceof PairError) reject(answer)
          else resolve(answer)
        })
      }
      clock.setTimer(millis(way.heldMs + delay()), () => {
        const answer = serve()
        if (answer instanceof Promise) answer.then(reply, reply)
        else reply(answer)
      })
    })
  }

  /** Returns the function to call at each poll. */
  #reachCheck(way: Way, listener: (notice: ArbiterNotice) => unknown): () => void {
    const { clock, timeoutMs, tail } = this.#options
    let reported: boolean | undefined
    let failedPolls = 0
    return () => {
      failedPolls = way.isCut || way.heldMs > timeoutMs || tail?.isStuck ? failedPolls + 1 : 0
      const isReachable = failedPolls === 0
      const isKnown = isReachable || failedPolls > 2 || !way.isConnected
      if (!isKnown || reported === isReachable) return
      reported = isReachable
      const error = isReachable
        ? undefined
        : new PairError('ERR_HOTPAIR_ARBITER_UNREACHABLE', 'the simulated arbiter is unreachable')
      clock.nextTurn(() => listener({ kind: 'reach', isReachable, since: clock.now(), error }))
    }
  }

  #watch(id: MemberId, listener: (notice: ArbiterNotice) => void): () => void {
    const { clock, delay, timeoutMs, pushesChanges, isRunning, tail } = this.#options
    const way = this.#ways[id]
    let last: { readonly is: ArbiterRecord | undefined } | undefined
    let isOver = false
    const notify = (record: ArbiterRecord | undefined) => {
      if (isOver || (last !== undefined && areSameRecords(last.is, record))) return
      last = { is: record }
      listener({ kind: 'record', record })
    }
    const poll = () => {
      if (way.isCut || !way.isConnected) return
      if (tail?.isLoaded === false) return void tail.run(async () => poll()).catch(() => {})
      const record = this.#reference.read()
      clock.setTimer(delay(), () => notify(record))
    }
    const checkReach = this.#reachCheck(way, (notice) => isOver || listener(notice))
    const lookAround = () => {
      if (isOver) return
      if (isRunning?.(id) !== false) {
        way.isConnected ||= !way.isCut
        checkReach()
        poll()
      }
      clock.setTimer(millis(timeoutMs / 2), lookAround)
    }
    const ignore = pushesChanges ? this.#reference.onChange(poll) : () => {}
    lookAround()
    return () => {
      isOver = true
      ignore()
    }
  }
}

/**
 * An in-process arbiter with the minimum that every real one must do. It stores records as bytes,
 * so a client cannot change them by reference. It is never slow or unreachable.
 */
export class ReferenceArbiter {
  /** Empty: nothing was ever kept. */
  #kept: Uint8Array = new Uint8Array(0)
  readonly #clients = new Set<() => void>()

  /** The arbiter as one member sees it. */
  client(clock: ClockPort): ArbiterPort {
    return new ReferenceClient(this, clock)
  }

  read(): ArbiterRecord | undefined {
    return this.#kept.length === 0 ? undefined : decodeRecord(this.#kept)
  }

  swap(expected: ArbiterRecord | undefined, next: ArbiterRecord): SwapOutcome {
    const before = expected === undefined ? new Uint8Array(0) : encodeRecord(expected)
    if (!areSameBytes(before, this.#kept)) return { isSwapped: false, found: this.read() }
    this.#kept = encodeRecord(next)
    for (const changed of this.#clients) changed()
    return { isSwapped: true }
  }

  /** All that was entrusted to it is lost, as that of a witness whose disk was not mounted. */
  forget(): void {
    this.#revert(new Uint8Array(0))
  }

  /** Returns a function that puts the present record back. */
  copy(): () => void {
    const kept = this.#kept
    return () => this.#revert(kept)
  }

  #revert(kept: Uint8Array): void {
    this.#kept = kept
    for (const changed of this.#clients) changed()
  }

  /** Calls `changed` after each swap that is done. Returns what ends it. */
  onChange(changed: () => void): () => void {
    this.#clients.add(changed)
    return () => this.#clients.delete(changed)
  }
}

class ReferenceClient implements ArbiterPort {
  readonly name = 'memory'
  readonly #arbiter: ReferenceArbiter
  readonly #clock: ClockPort
  readonly #ends = new Set<() => void>()
  #isClosed = false

  constructor(arbiter: ReferenceArbiter, clock: ClockPort) {
    this.#arbiter = arbiter
    this.#clock = clock
  }

  async read(signal?: AbortSignal): Promise<ArbiterRecord | undefined> {
    await this.#asked(signal)
    return this.#arbiter.read()
  }

  async swap(
    expected: ArbiterRecord | undefined,
    next: ArbiterRecord,
    signal?: AbortSignal,
  ): Promise<SwapOutcome> {
    await this.#asked(signal)
    return this.#arbiter.swap(expected, next)
  }

  watch(listener: (notice: ArbiterNotice) => void): () => void {
    const since = this.#clock.now()
    const notify = (notice: ArbiterNotice): void => {
      this.#clock.defer(() => void (this.#ends.has(end) && listener(notice)))
    }
    const poll = (): void => notify({ kind: 'record', record: this.#arbiter.read() })
    const ignore = this.#arbiter.onChange(poll)
    const end = (): void => {
      ignore()
      this.#ends.delete(end)
    }
    if (this.#isClosed) ignore()
    else this.#ends.add(end)
    notify({ kind: 'reach', isReachable: true, since, error: undefined })
    poll()
    return end
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const end of [...this.#ends]) end()
  }

  async #asked(signal: AbortSignal | undefined): Promise<void> {
    if (this.#isClosed) throw new ClosedError('the arbiter is closed')
    signal?.throwIfAborted()
  }
}
