/**
 * Tells a busy member from a dead one, for all calls of a client. While a call is unanswered, a *probe*
 * asks its endpoint which calls it holds. A member answers that only if the pair makes progress. So if
 * just another endpoint answers, this one is lost; if none does, repeating the call would not help.
 */

import { attempt, type Failure } from './attempt.js'
import { formatCallTag } from './call-tag.js'
import { randomKey, setTimer, steadyMs } from './clock.js'
import { greetingPath } from './protocol.js'
import { RetryBudget } from './retry-budget.js'
import { Throttle } from './throttle.js'

/** The silence after which a call's endpoint is probed, and after which the others are. */
export const probeOwnMs = 500
const probeOthersMs = 750
/** How often a waiting call is checked, and an endpoint probed at most. */
export const checkMs = 250
/** Doubles while probes get no response, because the network may be that slow. */
const minProbeTimeoutMs = 2_000
const maxProbeTimeoutMs = 16_000

export interface Transport {
  readonly endpoints: readonly string[]
  /** For every request. Rejects if there is no token. */
  headers(): Promise<Record<string, string>>
  fetch(url: string, init: RequestInit): Promise<Response>
}

/** A request without a response. All times here are by `steadyMs`. */
export interface Unanswered {
  readonly index: number
  /** When it was sent, or when its member last said that it holds it. */
  readonly knownAt: number
}

/** Is told of each probe's result: the numbers of the calls that the endpoint `index` holds. */
export type ProbeListener = (index: number, held: ReadonlySet<unknown>) => void

class Condition {
  answeredAt = 0
  /** When the latest request that has been answered was sent. */
  answeredSentAt = 0
  probedAt = 0
  /** When the last probe was sent that has ended other than by a timeout, and when it ended. */
  verdict = { sentAt: 0, at: 0 }
  probe: AbortController | undefined
  probeTimeoutMs = minProbeTimeoutMs
}

export class CallMonitor {
  readonly budget: RetryBudget = new RetryBudget()
  readonly #transport: Transport
  readonly #client = randomKey()
  readonly #conditions: Condition[] = []
  readonly #listeners = new Set<ProbeListener>()
  /** By path, while that has calls. */
  readonly #throttles = new Map<string, Throttle>()
  #lastCallNo = 0

  constructor(transport: Transport) {
    this.#transport = transport
  }

  nextCallNo(): number {
    return ++this.#lastCallNo
  }

  throttleOf(path: string): Throttle {
    const throttle = this.#throttles.get(path) ?? new Throttle(() => this.#throttles.delete(path))
    this.#throttles.set(path, throttle)
    return throttle
  }

  headersOf(callNo: number, timeoutMs: number, isRepeated = false): Record<string, string> {
    return { accept: formatCallTag({ client: this.#client, callNo, timeoutMs, isRepeated }) }
  }

  onAnswer(index: number, sentAt: number): void {
    const condition = this.#conditionOf(index)
    condition.answeredAt = steadyMs()
    condition.answeredSentAt = Math.max(condition.answeredSentAt, sentAt)
  }

  /** Sends the probes that are due for `request`. */
  watch(request: Unanswered, listener: ProbeListener): void {
    this.#listeners.add(listener)
    if (steadyMs() - request.knownAt >= probeOwnMs) void this.#probe(request.index)
    if (!this.#isSilent(request)) return
    for (const index of this.#transport.endpoints.keys()) void this.#probe(index)
  }

  unwatch(listener: ProbeListener): void {
    if (!this.#listeners.delete(listener) || this.#listeners.size > 0) return
    for (const condition of this.#conditions) condition?.probe?.abort()
  }

  /** Whether to send a copy of `request` to the endpoint `other`. It may use up a retry. */
  allowsHedge(request: Unanswered, other: number, isCommand: boolean): boolean {
    const isSilent = this.#isSilent(request)
    if (isSilent && this.#conditionOf(other).verdict.at >= request.knownAt + probeOwnMs) return true
    const isMissing = this.#conditionOf(request.index).verdict.sentAt >= request.knownAt + checkMs
    // The copy of a command costs the pair only a look at its key.
    return (isMissing || (isSilent && isCommand)) && this.budget.take()
  }

  /** Whether to abort `request` and send it again. It may use up a retry. */
  allowsReplacement({ index, knownAt }: Unanswered): boolean {
    return this.#conditionOf(index).answeredSentAt >= knownAt + probeOwnMs || this.budget.take()
  }

  #isSilent({ index, knownAt }: Unanswered): boolean {
    return steadyMs() - Math.max(knownAt, this.#conditionOf(index).answeredAt) >= probeOthersMs
  }

  #conditionOf(index: number): Condition {
    this.#conditions[index] ??= new Condition()
    return this.#conditions[index]
  }

  /** Never rejects. */
  async #probe(index: number): Promise<void> {
    const condition = this.#conditionOf(index)
    const sentAt = steadyMs()
    if (condition.probe || sentAt - condition.probedAt < checkMs) return
    const probe = new AbortController()
    Object.assign(condition, { probe, probedAt: sentAt })
    const clear = setTimer(condition.probeTimeoutMs, () => {
      condition.probeTimeoutMs = Math.min(maxProbeTimeoutMs, 2 * condition.probeTimeoutMs)
      probe.abort()
    })
    probe.signal.addEventListener('abort', () => {
      clear()
      condition.probe = undefined
    })
    const result = await attempt(this.#fetchGreeting(index, probe.signal), readHeld)
    if (probe.signal.aborted) return
    probe.abort()
    condition.probeTimeoutMs = minProbeTimeoutMs
    if ('value' in result) this.onAnswer(index, sentAt)
    else if (isTimeout(result)) return
    condition.verdict = { sentAt, at: steadyMs() }
    const held = new Set('value' in result ? result.value : [])
    for (const listener of [...this.#listeners]) listener(index, held)
  }

  async #fetchGreeting(index: number, signal: AbortSignal): Promise<Response> {
    const transport = this.#transport
    const headers = { ...(await transport.headers()), ...this.headersOf(0, maxProbeTimeoutMs) }
    return await transport.fetch(transport.endpoints[index] + greetingPath, { headers, signal })
  }
}

export function isTimeout({ error }: Failure): boolean {
  return error.code === 'ERR_HOTPAIR_TIMEOUT'
}

/** A member before 0.4.0 lists no calls. */
async function readHeld(response: Response): Promise<{ readonly value: readonly unknown[] }> {
  const held: unknown = Object(await response.json()).result?.held
  return { value: Array.isArray(held) ? held : [] }
}
