/**
 * The etcd arbiter. A pair's record is the value of one key, and a swap is a transaction that
 * compares the whole value or checks that the key is absent.
 *
 * A failed read is retried at the next endpoint. A swap is retried only if it certainly had no
 * effect: otherwise the retry could find the first attempt's write and report a conflict.
 *
 * `watch` polls with linearizable reads every half timeout. etcd's own watch does not report that
 * it is partitioned, so the reads would be needed anyway.
 */

import { asPairError, type PairError } from '../../api/errors.js'
import type { ArbiterNotice, ArbiterPort, ArbiterRecord, SwapOutcome } from '../../ports/arbiter.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { type Millis, millis } from '../../util/branded.js'
import { decodeRecord, encodeRecord } from '../../wire/record.js'
import {
  closedError,
  invalidRecordError,
  refusedError,
  unknownOutcomeError,
  unreachableError,
} from '../failures.js'
import { Watchers } from '../watchers.js'
import { Gateway, type GatewayOptions, NoResponseError } from './gateway.js'
import {
  type EtcdResult,
  parseRange,
  parseSwap,
  parseToken,
  rangeRequest,
  swapRequest,
} from './messages.js'

export interface EtcdOptions {
  /** At least one. */
  readonly endpoints: readonly URL[]
  /** The key is `prefix` followed by `pair`. */
  readonly prefix: string
  readonly pair: string
  /** Set together with `password`, or not at all. */
  readonly user: string | undefined
  readonly password: string | undefined
  readonly tls: GatewayOptions['tls']
  /** For each step of an attempt at one endpoint. */
  readonly timeout: Millis
  readonly clock: ClockPort
}

interface EtcdRequest {
  readonly path: string
  readonly body: object
  readonly parse: (status: number, body: unknown) => EtcdResult
  /** Safe to retry even if an earlier attempt was executed. */
  readonly isIdempotent: boolean
  readonly signal: AbortSignal | undefined
}

type Success = Extract<EtcdResult, { readonly kind: 'found' | 'swapped' }>

const refusalRemedy = "check the arbiter.etcd options and the user's permissions for the key"

export class EtcdClient implements ArbiterPort {
  readonly name: string
  /** etcd keeps every revision unless it is configured to compact them. */
  readonly positionEveryMs: Millis = millis(60_000)
  readonly #options: EtcdOptions
  readonly #key: Uint8Array
  readonly #gateway: Gateway
  readonly #watchers: Watchers
  /** Index of the endpoint that is tried first. */
  #preferred = 0
  #token: string | undefined
  #pollTimer: Timer | undefined
  #isPolling = false
  /** The running poll may miss a change, so another one must follow at once. */
  #isPollStale = false
  #isClosed = false

  constructor(options: EtcdOptions) {
    this.#options = options
    this.#key = new TextEncoder().encode(options.prefix + options.pair)
    this.#gateway = new Gateway(options)
    this.#watchers = new Watchers(options.clock)
    this.name = `etcd ${options.endpoints.map(({ host }) => host).join(', ')}`
  }

  async read(signal?: AbortSignal): Promise<ArbiterRecord | undefined> {
    const body = rangeRequest(this.#key)
    const request = { path: '/v3/kv/range', body, parse: parseRange, isIdempotent: true, signal }
    return this.#decode(await this.#request(request))
  }

  async swap(
    expected: ArbiterRecord | undefined,
    next: ArbiterRecord,
    signal?: AbortSignal,
  ): Promise<SwapOutcome> {
    const body = swapRequest(this.#key, expected && encodeRecord(expected), encodeRecord(next))
    const request = { path: '/v3/kv/txn', body, parse: parseSwap, isIdempotent: false, signal }
    const result = await this.#request(request)
    this.#poll()
    if (result.kind === 'swapped') return { isSwapped: true }
    return { isSwapped: false, found: this.#decode(result) }
  }

  /**
   * etcd checks permissions and quota for both branches of a transaction. This comparison never
   * holds, so the probe adds no revision to an etcd that nobody compacts.
   */
  probeWrite(): Promise<unknown> {
    const noRecord = Uint8Array.of(0)
    const body = swapRequest(this.#key, noRecord, noRecord)
    const path = '/v3/kv/txn'
    return this.#request({ path, body, parse: parseSwap, isIdempotent: true, signal: undefined })
  }

  watch(listener: (notice: ArbiterNotice) => void): () => void {
    if (this.#isClosed) return () => {}
    const unwatch = this.#watchers.add(listener)
    this.#poll()
    return unwatch
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#watchers.close()
    this.#pollTimer?.clear()
    this.#gateway.close(closedError())
  }

  /** Tries each endpoint once, starting with the one that last succeeded. */
  async #request(request: EtcdRequest): Promise<Success> {
    const { endpoints } = this.#options
    const first = this.#preferred
    let failure: PairError = unreachableError(this.name, 'no endpoint is configured')
    let refusal: PairError | undefined
    for (const endpoint of [...endpoints.slice(first), ...endpoints.slice(0, first)]) {
      if (this.#isClosed) throw closedError()
      request.signal?.throwIfAborted()
      try {
        const result = await this.#tryEndpoint(endpoint, request)
        if (result.kind === 'found' || result.kind === 'swapped') return result
        if (result.kind === 'failed') failure = this.#errorFor(request, false, result.reason)
        // A refusal is not final: a learner refuses requests that a voting member serves.
        else refusal ??= refusedError(this.name, result.reason, refusalRemedy)
      } catch (error) {
        if (!(error instanceof NoResponseError)) throw error
        request.signal?.throwIfAborted()
        failure = this.#errorFor(request, error.isUnsent, error)
        if (this.#isClosed && failure.code !== 'ERR_HOTPAIR_ARBITER_UNKNOWN') throw closedError()
      }
      // A concurrent request may already have moved past this endpoint.
      if (endpoints[this.#preferred] === endpoint)
        this.#preferred = (this.#preferred + 1) % endpoints.length
      if (failure.code === 'ERR_HOTPAIR_ARBITER_UNKNOWN') throw failure
    }
    throw refusal ?? failure
  }

  #errorFor(request: EtcdRequest, isUnsent: boolean, cause: unknown): PairError {
    const hadNoEffect = request.isIdempotent || isUnsent
    return (hadNoEffect ? unreachableError : unknownOutcomeError)(this.name, cause)
  }

  async #tryEndpoint(endpoint: URL, request: EtcdRequest): Promise<EtcdResult> {
    const hadToken = this.#token !== undefined
    if (this.#options.user !== undefined && !hadToken) {
      const refusal = await this.#authenticate(endpoint, request.signal)
      if (refusal !== undefined) return refusal
    }
    const result = await this.#send(endpoint, request)
    if (result.kind !== 'unauthenticated' || !hadToken) return result
    // The token has expired or the users have changed. The request had no effect, so retry it.
    const refusal = await this.#authenticate(endpoint, request.signal)
    return refusal ?? (await this.#send(endpoint, request))
  }

  async #send(endpoint: URL, { path, body, parse, signal }: EtcdRequest): Promise<EtcdResult> {
    try {
      const token = this.#token
      const response = await this.#gateway.post({ endpoint, path, body, token, signal })
      return parse(response.status, response.body)
    } catch (error) {
      // Some etcd versions close the connection on an invalid token instead of reporting it.
      this.#token = undefined
      throw error
    }
  }

  /** Resolves with etcd's refusal, or with undefined if there is a token or none is needed. */
  async #authenticate(
    endpoint: URL,
    signal: AbortSignal | undefined,
  ): Promise<EtcdResult | undefined> {
    this.#token = undefined
    const { user, password } = this.#options
    const path = '/v3/auth/authenticate'
    const request = { endpoint, path, body: { name: user, password }, token: undefined, signal }
    try {
      const { status, body } = await this.#gateway.post(request)
      const token = parseToken(status, body)
      if (typeof token !== 'object') this.#token = token
      else if (token.kind === 'failed') throw new Error(token.reason)
      else return token
      return undefined
    } catch (error) {
      // The request that needed the token has not been sent.
      throw new NoResponseError(true, error)
    }
  }

  /** Polls run one at a time, so that watchers see records in order. */
  #poll(): void {
    if (this.#isClosed || this.#watchers.count === 0) return
    if (this.#isPolling) {
      this.#isPollStale = true
      return
    }
    this.#pollTimer?.clear()
    this.#isPolling = true
    this.#isPollStale = false
    const { clock, timeout } = this.#options
    void this.#readForWatchers().then(() => {
      this.#isPolling = false
      if (this.#isPollStale) this.#poll()
      else if (!this.#isClosed)
        this.#pollTimer = clock.setTimer(millis(timeout / 2), () => this.#poll())
    })
  }

  async #readForWatchers(): Promise<void> {
    try {
      const record = await this.read()
      this.#watchers.reportReachability(undefined)
      this.#watchers.reportRecord(record)
    } catch (error) {
      this.#watchers.reportReachability(asPairError(error, 'ERR_HOTPAIR_ARBITER_UNREACHABLE'))
    }
  }

  #decode(result: Success): ArbiterRecord | undefined {
    if (result.kind === 'swapped' || result.value === undefined) return undefined
    const record = decodeRecord(result.value)
    if (record !== undefined) return record
    const { prefix, pair } = this.#options
    const reason = `the value of ${prefix}${pair} is not a record in a supported format`
    const remedy = 'check arbiter.etcd.prefix and the hotpair version of both members'
    throw invalidRecordError(this.name, reason, remedy)
  }
}
