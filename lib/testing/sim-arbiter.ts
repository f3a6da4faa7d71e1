/**
 * An arbiter on a simulated network: it is slow, cannot be reached by a member, loses answers, and
 * does late what it was asked for and everybody has given up.
 *
 * What it keeps is the reference's; a request and its answer travel apart, and a client that has
 * heard nothing for `timeoutMs` says that the outcome is not known. Who watches looks as the
 * clients of `lib/arbiter` do, every half time-out; a witness tells of changes besides, an etcd
 * does not.
 */

import { PairError } from '../api/errors.js'
import type { ArbiterPort, ArbiterSight } from '../ports/arbiter.js'
import {
  elapsed,
  type Instant,
  instant,
  type MemberId,
  type Millis,
  millis,
} from '../util/branded.js'
import { type ArbiterRecord, areSameRecords } from '../wire/record.js'
import { ReferenceArbiter } from './reference-arbiter.js'
import type { VirtualClock } from './virtual-clock.js'

export interface SimArbiterOptions {
  readonly clock: VirtualClock
  /** One way to the arbiter or back: drawn anew each time. */
  readonly delay: () => Millis
  readonly timeoutMs: number
  /** Whether who watches is told of a change when it is made. */
  readonly tellsChanges: boolean
}

/** How the arbiter's network does to one member. */
interface Way {
  /** Requests get lost; answers too. */
  isCut: boolean
  cutAt: Instant
  /** What is asked meanwhile arrives this much later. */
  heldMs: number
}

export class SimArbiter {
  readonly #options: SimArbiterOptions
  readonly #reference = new ReferenceArbiter()
  readonly #ways: Readonly<Record<MemberId, Way>> = {
    a: { isCut: false, cutAt: instant(0), heldMs: 0 },
    b: { isCut: false, cutAt: instant(0), heldMs: 0 },
  }
  /** Changes that were done. */
  swaps = 0

  constructor(options: SimArbiterOptions) {
    this.#options = options
  }

  /** Whether the member `id` reaches it. */
  cut(id: MemberId, isCut: boolean): void {
    const way = this.#ways[id]
    if (isCut && !way.isCut) way.cutAt = this.#options.clock.now()
    way.isCut = isCut
  }

  /** It has lost what it kept. */
  forget(): void {
    this.#reference.forget()
  }

  /** What `id` asks from now on arrives `ms` later than usual. */
  hold(id: MemberId, ms: number): void {
    this.#ways[id].heldMs = ms
  }

  client(id: MemberId): ArbiterPort {
    const way = this.#ways[id]
    const reference = this.#reference
    return {
      name: 'simulated',
      read: (signal) =>
        this.#ask(way, 'ERR_HOTPAIR_ARBITER_UNREACHABLE', signal, () => reference.read()),
      swap: (expected, next, signal) =>
        this.#ask(way, 'ERR_HOTPAIR_ARBITER_UNKNOWN', signal, () => {
          const outcome = reference.swap(expected, next)
          if (outcome.isSwapped) this.swaps += 1
          return outcome
        }),
      watch: (listener) => this.#watch(way, listener),
      close: async () => {},
    }
  }

  #ask<Answer>(
    way: Way,
    code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE' | 'ERR_HOTPAIR_ARBITER_UNKNOWN',
    signal: AbortSignal | undefined,
    serve: () => Answer,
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
      clock.setTimer(millis(way.heldMs + delay()), () => {
        const answer = serve()
        if (way.isCut) return
        clock.setTimer(delay(), () => {
          end()
          if (!signal?.aborted) resolve(answer)
        })
      })
    })
  }

  #watch(way: Way, listener: (sight: ArbiterSight) => void): () => void {
    const { clock, delay, timeoutMs, tellsChanges } = this.#options
    let told: { readonly is: ArbiterRecord | undefined } | undefined
    let isOver = false
    const tell = (record: ArbiterRecord | undefined) => {
      if (isOver || (told !== undefined && areSameRecords(told.is, record))) return
      told = { is: record }
      listener({ kind: 'record', record })
    }
    const look = () => {
      if (way.isCut) return
      const record = this.#reference.read()
      clock.setTimer(delay(), () => tell(record))
    }
    const lookAround = () => {
      if (isOver) return
      look()
      clock.setTimer(millis(timeoutMs / 2), lookAround)
    }
    const ignore = tellsChanges ? this.#reference.onChange(look) : () => {}
    lookAround()
    return () => {
      isOver = true
      ignore()
    }
  }
}
