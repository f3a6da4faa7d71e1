/**
 * Implements `Member.switchover()`: sends one request to the core and settles the callers' promises
 * from the resulting `switchover` event. Calls during a switchover share its result.
 */

import { ClosedError, type ErrorCode, PairError } from '../api/errors.js'
import type { SwitchoverEvent, SwitchoverOutcome } from '../api/events.js'
import type { SwitchoverOptions, SwitchoverResult } from '../api/member.js'
import { checkNumber } from '../config/check.js'
import { systemClock } from '../runtime/clock.js'

const defaultDeadlineMs = 5_000
const maxDeadlineMs = 600_000

type Failure = Exclude<SwitchoverOutcome, 'done'>

const failures: Readonly<Record<Failure, [ErrorCode, string]>> = {
  'not-possible': [
    'ERR_HOTPAIR_SWITCHOVER_STATE',
    'this member is not a primary with a connected, in-sync standby; nothing changed',
  ],
  timeout: [
    'ERR_HOTPAIR_SWITCHOVER_TIMEOUT',
    'the standby did not answer, or pending frames and outputs were not confirmed by the ' +
      'deadline; this member remains primary',
  ],
  cancelled: ['ERR_HOTPAIR_ABORTED', 'the switchover was cancelled; this member remains primary'],
  'standby-lost': [
    'ERR_HOTPAIR_SWITCHOVER_FAILED',
    'the standby was lost before the handover; this member remains primary',
  ],
  refused: [
    'ERR_HOTPAIR_SWITCHOVER_FAILED',
    'the peer declined the handover or was lost; this member is primary again',
  ],
  unknown: [
    'ERR_HOTPAIR_SWITCHOVER_UNKNOWN',
    'this member is no longer primary and cannot tell whether its peer is',
  ],
  closed: ['ERR_HOTPAIR_CLOSED', 'this member was closed before it saw its peer become primary'],
}

/** More specific messages for when the arbiter is unavailable. */
const arbiterFailures: Readonly<Partial<Record<Failure, string>>> = {
  'not-possible':
    'the arbiter must record the new primary but does not answer or cannot write; nothing ' +
    'changed. Closing the primary hands over without the arbiter',
  timeout:
    'the arbiter must record the new primary but did not answer by the deadline; this member ' +
    'remains primary',
}

interface SwitchoverOwner {
  request(deadlineMs: number): void
  /** Has no effect after the handover. */
  cancel(): void
  /** Returns whether this primary has stepped down, because its disk or broker blocks draining. */
  stepDownIfBlocked(): boolean
  /** After a step-down, resolves with the peer's epoch once that is primary. */
  untilPeerIsPrimary(signal: AbortSignal): Promise<number>
  /** The arbiter is unreachable or cannot write. */
  isArbiterUnavailable(): boolean
  /** Why the standby must not become primary, although it is in sync. */
  refusal?(): string | undefined
}

interface Times {
  readonly startedAt: number
  readonly deadlineMs: number
}

interface Caller extends Times {
  resolve(result: SwitchoverResult): void
  reject(error: unknown): void
}

export class Switchovers {
  readonly #owner: SwitchoverOwner
  /** Waiting for the switchover in progress; empty if there is none. */
  readonly #callers: Caller[] = []

  constructor(owner: SwitchoverOwner) {
    this.#owner = owner
  }

  async request(options: SwitchoverOptions = {}): Promise<SwitchoverResult> {
    const { deadlineMs = defaultDeadlineMs, signal } = options
    checkNumber('deadlineMs', deadlineMs, 1, maxDeadlineMs, false)
    signal?.throwIfAborted()
    const isFirst = this.#callers.length === 0
    const times = { startedAt: systemClock.now(), deadlineMs }
    if (isFirst && this.#owner.stepDownIfBlocked()) return await this.#awaitTakeover(times)
    // Fail at once, or the primary would pause intake until the deadline for nothing.
    if (isFirst && this.#owner.isArbiterUnavailable()) throw this.#errorFor('not-possible')
    const refusal = isFirst && this.#refusal()
    if (refusal) throw refusal
    const result = new Promise<SwitchoverResult>((resolve, reject) => {
      this.#callers.push({ ...times, resolve, reject })
    })
    if (isFirst) this.#owner.request(deadlineMs)
    if (signal === undefined) return result
    return await this.#cancelOnAbort(result, signal)
  }

  /** Called with the core's `switchover` event. */
  settle({ outcome, epoch, tookMs }: Omit<SwitchoverEvent, 'at'>): void {
    for (const { resolve, reject } of this.#callers.splice(0)) {
      if (outcome === 'done') resolve({ epoch, tookMs })
      else reject((outcome === 'not-possible' && this.#refusal()) || this.#errorFor(outcome))
    }
  }

  /** The core reports no success then, because the peer takes over instead of being handed the role. */
  onStepDown(): void {
    for (const caller of this.#callers.splice(0)) {
      this.#awaitTakeover(caller).then(caller.resolve, caller.reject)
    }
  }

  /** The member has stopped, so no event will come. */
  close(): void {
    for (const { reject } of this.#callers.splice(0)) reject(new ClosedError())
  }

  async #awaitTakeover({ startedAt, deadlineMs }: Times): Promise<SwitchoverResult> {
    const epoch = await this.#owner
      .untilPeerIsPrimary(AbortSignal.timeout(Math.ceil(deadlineMs)))
      .catch(() => Promise.reject(this.#errorFor('unknown')))
    return { epoch, tookMs: systemClock.now() - startedAt }
  }

  #refusal(): PairError | undefined {
    const reason = this.#owner.refusal?.()
    if (reason === undefined) return undefined
    return new PairError('ERR_HOTPAIR_SWITCHOVER_STATE', `no switchover: ${reason}`)
  }

  #errorFor(failure: Failure): PairError {
    const [code, general] = failures[failure]
    const message = (this.#owner.isArbiterUnavailable() && arbiterFailures[failure]) || general
    return failure === 'closed' ? new ClosedError(message) : new PairError(code, message)
  }

  async #cancelOnAbort(
    result: Promise<SwitchoverResult>,
    signal: AbortSignal,
  ): Promise<SwitchoverResult> {
    const aborted = new Promise<never>((_, reject) => {
      const abort = () => {
        // Reject first, so that this caller gets the signal's reason and not ERR_HOTPAIR_ABORTED.
        reject(signal.reason)
        this.#owner.cancel()
      }
      signal.addEventListener('abort', abort, { once: true })
      const removeListener = () => signal.removeEventListener('abort', abort)
      result.then(removeListener, removeListener)
    })
    return await Promise.race([aborted, result])
  }
}
