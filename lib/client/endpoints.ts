/**
 * Keeps a connection to every member, and chooses the one that calls go to: the primary of the
 * highest epoch, or else a standby, which forwards calls or holds them until it takes over.
 *
 * A frozen primary keeps its connection open. The client leaves it as soon as its peer announces a
 * higher epoch, so no timeout of the client's is part of a failover.
 *
 * A silent member may only be busy, and resending its calls would add to its work. The client leaves it
 * once the pair has answered a *probe* over another connection, which a busy member would hold up too.
 *
 * A single endpoint may lead to either member. Unless it has led to a responsive primary, the client
 * opens trial connections, and moves to one that reaches a better member.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { Codec } from '../calls/codec.js'
import type { Dial, Link, LinkHandler } from '../calls/link.js'
import {
  clientProtocol,
  fieldsOfCalls,
  liveFeature,
  parksFeature,
  probeSession,
  type Response,
  ranks,
  readResponse,
  readsFeature,
  requestTypes,
  shedsFeature,
  statusIntervalMs,
  waitsFeature,
} from '../calls/messages.js'
import { Backoff } from '../peer/backoff.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'

/** Counted in checks and not in time, so that a stall of this process drops no connection. */
const maxSilentChecks = 4
const maxRedialMs = millis(500)
/** While another member takes the calls, dialing would only compete with its takeover. */
const redialBesideLinkMs = 50
/** Calls work through a standby, which may be all that the endpoint ever leads to. */
const maxTrialBesideStandbyMs = millis(5_000)
/** The wait for a connection's first answer before a trial starts beside it. */
const hedgeMs = 250
/** A second without a status. One silent check can be jitter. */
const suspectChecks = 2
/** A trial at a silent address lasts for `maxSilentChecks`, and must not hold up the next. */
const maxTrials = 4
/** Above the largest `limits.resultBytes`, plus the other replies of its message. */
const maxResponseBytes = 64 * 1_048_576

export interface EndpointOptions {
  readonly clock: ClockPort
  readonly random: () => number
  /** A function is called for each connection, and may throw. */
  readonly token: string | (() => string)
  /** If set, a member of any other pair refuses the client. */
  readonly pair?: string | undefined
  /** The pair to stay with. Default: the first that answers. */
  readonly expectedPair?: string | undefined
  /** Called once for each endpoint that belongs to another pair. */
  readonly warn?: (error: PairError) => void
  readonly endpoints: readonly { readonly name: string; readonly dial: Dial }[]
  /** There is one endpoint, and each connection to it may reach another member. */
  readonly isBalanced?: boolean
  /** An established connection never fails silently, as that of a member's own client. */
  readonly isReliable?: boolean
  /** The client is a member's own, whose calls may name their `caller`. */
  readonly isTrusted?: boolean
}

export interface EndpointsOwner {
  /** Calls now go over another connection, so whatever is unanswered must be sent again. */
  onRerouted(former: Link | undefined, isPlanned: boolean): void
  /** `link` has become available. */
  onAvailable(): void
  /** From the chosen member only. May throw if the response is invalid. */
  onResponse(response: Response): void
  /** A connection was established or has failed. */
  onChange(): void
}

class Endpoint {
  link: Link | undefined
  /** Undefined until the member has accepted this connection. */
  status: Extract<Response, { type: 'status' }> | undefined
  /** Why the last attempt failed. */
  failure: PairError | undefined
  redial: Timer | undefined
  silentChecks = 0
  checkedBytes = 0
  /** `answered` holds only while the chosen member stays silent. */
  probe: 'sent' | 'answered' | undefined
  probedAt = 0
  readonly name: string
  readonly dial: Dial
  readonly backoff: Backoff

  constructor({ name, dial }: EndpointOptions['endpoints'][number], random: () => number) {
    this.name = name
    this.dial = dial
    this.backoff = new Backoff(random)
  }

  close(): void {
    this.redial?.clear()
    this.link?.close()
    this.link = undefined
    this.status = undefined
  }

  get sheds(): boolean {
    return ((this.status?.features ?? 0) & shedsFeature) !== 0
  }

  /** Higher is better, and 0 is unusable. */
  get score(): number {
    const { rank, epoch } = this.status ?? { rank: ranks.unavailable, epoch: 0 }
    return rank === ranks.unavailable ? 0 : 2 * epoch + rank
  }
}

export class Endpoints {
  /** The largest request, according to the last `status`. */
  maxBytes: number = maxResponseBytes
  readonly #options: EndpointOptions
  readonly #codec: Codec
  readonly #owner: EndpointsOwner
  #endpoints: readonly Endpoint[]
  /** Further connections to a balanced or silent endpoint. */
  readonly #trials = new Set<Endpoint>()
  readonly #trialBackoff: Backoff
  #trialTimer: Timer | undefined
  /** The names of the endpoints that were reported to belong to another pair. */
  readonly #reported = new Set<string>()
  #chosen: Endpoint | undefined
  #pair: string
  #check: Timer | undefined
  /** Runs while a new client waits for the primary. Calls to a standby would soon be sent again. */
  #startTimer: Timer | undefined

  constructor(options: EndpointOptions, codec: Codec, owner: EndpointsOwner) {
    this.#options = options
    this.#codec = codec
    this.#owner = owner
    this.#pair = options.expectedPair ?? ''
    this.#trialBackoff = new Backoff(options.random)
    this.#endpoints = options.endpoints.map((each) => new Endpoint(each, options.random))
  }

  /** Where to send; undefined while no member can take calls. */
  get link(): Link | undefined {
    const chosen = this.#chosen
    const isUsable = chosen && chosen.score > 0 && chosen.silentChecks < maxSilentChecks
    return isUsable && !this.#awaitsPrimary() ? chosen.link : undefined
  }

  #awaitsPrimary(): boolean {
    if (this.#startTimer === undefined || this.#chosen?.status?.rank === ranks.primary) return false
    return this.#endpoints.some(({ status }) => status === undefined)
  }

  /** That of the chosen member. It grows with each failover. */
  get score(): number {
    return this.#chosen?.score ?? 0
  }

  /** Whether the chosen member takes a `QueueRequest`. */
  get sheds(): boolean {
    return this.#chosen?.sheds ?? false
  }

  get maxQueueMs(): number {
    return this.#chosen?.status?.maxQueueMs || Number.POSITIVE_INFINITY
  }

  /** Whether the chosen member takes queries in `readSession`. */
  get takesReads(): boolean {
    return ((this.#chosen?.status?.features ?? 0) & readsFeature) !== 0
  }

  get takesLive(): boolean {
    return ((this.#chosen?.status?.features ?? 0) & liveFeature) !== 0
  }

  /** The chosen member has refused a read. Its next status may allow them again. */
  suspendReads(): void {
    const chosen = this.#chosen
    if (chosen?.status === undefined) return
    chosen.status = { ...chosen.status, features: chosen.status.features & ~readsFeature }
  }

  get isConnected(): boolean {
    return this.#endpoints.some(({ status }) => status !== undefined)
  }

  /** A member's refusal, once every endpoint has failed. Waiting would then not help. */
  get refusal(): PairError | undefined {
    const failures = this.#endpoints.map(({ failure }) => failure)
    if (failures.includes(undefined)) return undefined
    return failures.find((failure) => failure?.code !== 'ERR_HOTPAIR_UNREACHABLE')
  }

  /** The condition of each endpoint, for error messages. */
  describe(): string {
    const conditions = this.#endpoints.map(({ name, status, failure, silentChecks }) => {
      if (status === undefined) return failure?.message ?? `${name} has not answered`
      if (silentChecks >= maxSilentChecks) return `${name} is not answering`
      return `${name} is ${['neither primary nor standby, or is cut off', 'standby', 'primary'][status.rank]}`
    })
    return conditions.join('; ')
  }

  open(): void {
    for (const endpoint of this.#endpoints) this.#dial(endpoint)
    this.#scheduleCheck()
    if (this.#endpoints.length === 1) return
    this.#startTimer = this.#options.clock.setTimer(millis(hedgeMs), () => {
      this.#startTimer = undefined
      this.#choose()
    })
  }

  close(): void {
    this.#check?.clear()
    this.#startTimer?.clear()
    this.#trialTimer?.clear()
    this.#chosen = undefined
    for (const endpoint of [...this.#endpoints, ...this.#trials]) endpoint.close()
    this.#trials.clear()
  }

  #dial(endpoint: Endpoint): void {
    const invalid = (reason: string) =>
      this.#drop(endpoint, 'ERR_HOTPAIR_CLIENT_PROTOCOL', `sent an invalid response: ${reason}`)
    const handler: LinkHandler = {
      onMessage: (message) => {
        try {
          this.#onResponse(endpoint, readResponse(this.#codec, message))
        } catch (error) {
          invalid(reasonOf(error))
        }
      },
      onInvalid: () => invalid('is it the `listen` address of a service?'),
      onDrain: () => {},
      onClose: (cause) => {
        const hint = endpoint.status ? '' : '; check the port, and that both or neither use TLS'
        const text = cause ? `failed: ${describeFailure(cause)}` : `closed the connection${hint}`
        const code = cause instanceof PairError ? cause.code : 'ERR_HOTPAIR_UNREACHABLE'
        this.#drop(endpoint, code, text)
      },
    }
    const link = endpoint.dial(handler)
    Object.assign(endpoint, { link, silentChecks: 0, checkedBytes: 0, probe: undefined })
    const { token, pair = '', clock, isTrusted } = this.#options
    try {
      const text = typeof token === 'string' ? token : token()
      const features = waitsFeature | shedsFeature | (isTrusted ? parksFeature : 0)
      const hello = [requestTypes.hello, clientProtocol, text, pair, features]
      link.send(this.#codec.messages.encode(hello))
    } catch (error) {
      const text = `got no token: ${reasonOf(error)}`
      clock.defer(() => this.#drop(endpoint, 'ERR_HOTPAIR_UNAUTHORIZED', text))
    }
    if (!this.#trials.has(endpoint)) this.#restartTrials()
  }

  /** Call when the condition of the current connection has changed. */
  #restartTrials(): void {
    this.#trialBackoff.reset()
    this.#scheduleTrial()
  }

  #scheduleTrial(): void {
    const { isBalanced, clock } = this.#options
    const [current] = this.#endpoints
    this.#trialTimer?.clear()
    // Without a link, the endpoint is about to be dialed again.
    if (!isBalanced || current?.link === undefined) return
    const isSuspect = current.silentChecks >= suspectChecks
    if (current.status?.rank === ranks.primary && !isSuspect) return
    const isServed = current.score > 0 && !isSuspect
    const backoff = this.#trialBackoff.next(isServed ? maxTrialBesideStandbyMs : maxRedialMs)
    const delay = current.status ? Math.max(redialBesideLinkMs, backoff) : hedgeMs
    this.#trialTimer = clock.setTimer(millis(delay), () => {
      this.#scheduleTrial()
      if (this.#trials.size < maxTrials) this.#startTrial(current)
    })
  }

  #startTrial(beside: Endpoint): void {
    const trial = new Endpoint(beside, this.#options.random)
    this.#trials.add(trial)
    this.#dial(trial)
  }

  #rivalOf(trial: Endpoint): Endpoint | undefined {
    return this.#endpoints.find(({ dial }) => dial === trial.dial)
  }

  /** Moves to `trial` if its member is better. Beside a silent member, the best trial is probed. */
  #judgeTrial(trial: Endpoint): void {
    const current = this.#rivalOf(trial)
    if (current?.status === undefined || trial.score > current.score) return this.#adopt(trial)
    const isBest = [...this.#trials].every((each) => each === trial || each.score < trial.score)
    if (current.silentChecks >= suspectChecks && trial.score > 0 && isBest)
      return this.#probe(trial)
    this.#trials.delete(trial)
    trial.close()
  }

  #adopt(trial: Endpoint): void {
    const current = this.#rivalOf(trial)
    this.#trials.delete(trial)
    this.#endpoints = this.#endpoints.map((each) => (each === current ? trial : each))
    if (current === this.#chosen) this.#chosen = undefined
    this.#choose()
    current?.close()
    this.#restartTrials()
    this.#owner.onChange()
  }

  #onResponse(endpoint: Endpoint, response: Response): void {
    if (response.type === 'refused') {
      return this.#drop(endpoint, response.code, `refused this client: ${response.message}`)
    }
    if (endpoint.silentChecks >= suspectChecks) this.#endSilence(endpoint)
    if (response.type === 'evicted' && response.session === probeSession) {
      return this.#onProbeAnswered(endpoint)
    }
    if (response.type !== 'status') {
      if (endpoint === this.#chosen) this.#owner.onResponse(response)
      return
    }
    this.#pair ||= response.pair
    if (response.pair !== '' && response.pair !== this.#pair)
      return this.#dropForeign(endpoint, response.pair)
    const isNew = endpoint.status === undefined
    if (isNew) endpoint.link?.setLimit(maxResponseBytes)
    else endpoint.backoff.reset()
    const { score } = endpoint
    Object.assign(endpoint, { status: response, failure: undefined, silentChecks: 0 })
    this.maxBytes = response.maxBytes
    if (this.#trials.has(endpoint)) return this.#judgeTrial(endpoint)
    if (isNew || endpoint.score !== score) this.#restartTrials()
    this.#choose(endpoint === this.#chosen)
    if (isNew) this.#owner.onChange()
  }

  #dropForeign(endpoint: Endpoint, pair: string): void {
    const text = `belongs to the pair ${JSON.stringify(pair)}, and this client stays with ${JSON.stringify(this.#pair)}; check its endpoints`
    this.#drop(endpoint, 'ERR_HOTPAIR_WRONG_PAIR', text)
    const { failure, name } = endpoint
    if (failure && !this.#reported.has(name)) this.#options.warn?.(failure)
    this.#reported.add(name)
  }

  #drop(endpoint: Endpoint, code: PairError['code'], text: string): void {
    const { link } = endpoint
    if (link === undefined) return
    endpoint.link = undefined
    endpoint.status = undefined
    if (endpoint === this.#chosen) this.#chosen = undefined
    this.#startTimer?.clear()
    this.#startTimer = undefined
    this.#choose()
    link.close()
    endpoint.failure = new PairError(code, `${endpoint.name} ${text}`)
    if (this.#trials.delete(endpoint)) {
      const rival = this.#rivalOf(endpoint)
      // A member that refuses is not busy, and the silent connection may count against `maxClients`.
      const isLost =
        code !== 'ERR_HOTPAIR_UNREACHABLE' && rival && rival.silentChecks >= maxSilentChecks
      return isLost ? this.#dropSilent(rival) : undefined
    }
    this.#restartTrials()
    const least = this.link === undefined ? 0 : redialBesideLinkMs
    const delay = millis(Math.max(least, endpoint.backoff.next(maxRedialMs)))
    endpoint.redial = this.#options.clock.setTimer(delay, () => this.#dial(endpoint), 'routine')
    this.#owner.onChange()
  }

  /**
   * A chosen member that becomes unavailable stays chosen, because it may still answer. `isPlanned`: its
   * own status has changed, so it has not failed.
   */
  #choose(isPlanned = false): void {
    const former = this.#chosen
    for (const endpoint of this.#endpoints) {
      if (endpoint.score > (this.#chosen?.score ?? 0)) this.#chosen = endpoint
    }
    if (this.#chosen !== former) {
      this.#forgetProbes()
      if (former?.sheds) {
        former.link?.send(this.#codec.messages.encode([requestTypes.leave]))
        former.probe = undefined
      }
      this.#owner.onRerouted(former?.link, isPlanned)
    }
    if (this.link !== undefined) this.#owner.onAvailable()
  }

  #scheduleCheck(): void {
    // Any other connection must get whole intervals.
    const kind = this.#options.isReliable && this.isConnected ? 'periodic' : 'routine'
    this.#check = this.#options.clock.setTimer(
      millis(statusIntervalMs),
      () => {
        this.#scheduleCheck()
        for (const endpoint of [...this.#endpoints, ...this.#trials]) {
          if (endpoint.link === undefined) continue
          const { receivedBytes } = endpoint.link
          const isTrusted = this.#options.isReliable && endpoint.status !== undefined
          const isSilent = receivedBytes === endpoint.checkedBytes && !isTrusted
          if (!isSilent && endpoint.silentChecks >= suspectChecks) this.#endSilence(endpoint)
          endpoint.silentChecks = isSilent ? endpoint.silentChecks + 1 : 0
          endpoint.checkedBytes = receivedBytes
          if (endpoint.status && endpoint.silentChecks === suspectChecks) this.#restartTrials()
          if (endpoint.silentChecks >= maxSilentChecks && endpoint !== this.#chosen)
            this.#dropSilent(endpoint)
        }
        this.#checkChosen()
      },
      kind,
    )
  }

  #checkChosen(): void {
    const chosen = this.#chosen
    if (chosen === undefined || chosen.silentChecks < suspectChecks) return
    const others = [...this.#endpoints, ...this.#trials].filter(
      (each) => each !== chosen && each.score > 0,
    )
    for (const each of others) this.#probe(each)
    if (chosen.silentChecks < maxSilentChecks) return
    const working = others.find(({ probe }) => probe === 'answered')
    if (working === undefined) return this.#trials.size === 0 ? this.#startTrial(chosen) : undefined
    if (this.#trials.has(working)) this.#adopt(working)
    else this.#dropSilent(chosen)
  }

  #probe(endpoint: Endpoint): void {
    if (endpoint.probe !== undefined) return
    endpoint.probe = 'sent'
    endpoint.probedAt = this.#options.clock.now()
    const request = { client: '', session: probeSession, unanswered: 0, first: 0, calls: [] }
    endpoint.link?.send(this.#codec.messages.encode(fieldsOfCalls(request)))
  }

  /** A slow probe has waited for a busy member, whose replies it may overtake. */
  #onProbeAnswered(endpoint: Endpoint): void {
    const isSuspect = (this.#chosen?.silentChecks ?? 0) >= suspectChecks
    const isPrompt = this.#options.clock.now() - endpoint.probedAt < statusIntervalMs
    endpoint.probe = isSuspect ? 'answered' : undefined
    if (isPrompt) return this.#checkChosen()
    // Those replies get a whole interval.
    this.#check?.clear()
    this.#scheduleCheck()
  }

  #forgetProbes(): void {
    for (const each of [...this.#endpoints, ...this.#trials]) {
      if (each.probe === 'answered') each.probe = undefined
    }
  }

  #endSilence(endpoint: Endpoint): void {
    endpoint.silentChecks = 0
    if (endpoint !== this.#chosen) return
    this.#forgetProbes()
    this.#restartTrials()
    if (this.link !== undefined) this.#owner.onAvailable()
  }

  #dropSilent(endpoint: Endpoint): void {
    this.#drop(endpoint, 'ERR_HOTPAIR_UNREACHABLE', 'is not answering')
  }
}

/** Connecting to a name with several addresses fails with one error for each, and no message. */
function describeFailure(cause: Error): string {
  const errors: readonly unknown[] = cause instanceof AggregateError ? cause.errors : [cause]
  return errors.map((error) => reasonOf(error).trim()).join(', ')
}
