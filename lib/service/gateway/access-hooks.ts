/**
 * Runs the application's `authenticate`, `canWatch` and `caller` (docs/ACCESS.md#callers). Each
 * allows, refuses, or stays undecided, in which case the client tries again.
 */

import type { IncomingMessage } from 'node:http'
import { type ErrorCode, isPairError, PairError } from '../../api/errors.js'
import { maxNameLength } from '../../calls/messages.js'
import { defaultTimeoutMs } from '../../client/options.js'
import type { ClockPort } from '../../ports/clock.js'
import { RepeatFilter } from '../../util/repeat-filter.js'
import { HookRuns, hookDeadlineMs, type Question, undecided } from './hook-runs.js'
import { isExpiredJwt } from './token-throttle.js'

/**
 * Returns `ctx.caller`, of 1 to 256 characters. Returning undefined refuses the token, as does throwing
 * anything but `tryAgain()`.
 */
export type Authenticate = (token: string) => string | undefined | Promise<string | undefined>

/** Returns `true` to allow a subscription or watch. `request` is undefined for `hotpair/client`. */
export type CanWatch = (
  topic: string,
  viewer: { readonly caller: string | undefined; readonly request: IncomingMessage | undefined },
) => boolean | Promise<boolean>

/**
 * The error for `authenticate`, `canWatch` or `caller` to throw if it cannot decide now, for example
 * while a database is down. Clients then try again. `cause` goes to the member's fault, not to them.
 */
export function tryAgain(cause?: unknown): PairError {
  return new PairError('ERR_HOTPAIR_TRY_AGAIN', 'access cannot be checked now', { cause })
}

export { undecided }

type Decision<Value> = Value | typeof undecided

/** These never throw or reject. `timeoutMs` is that of the request. */
export type TokenCheck = (
  token: string,
  timeoutMs?: number,
) => Decision<string | undefined> | Promise<Decision<string | undefined>>
export type TopicCheck = (
  topic: string,
  viewer: Parameters<CanWatch>[1],
  timeoutMs?: number,
) => Promise<Decision<boolean>>

interface HookOptions {
  readonly member: { report(error: PairError): void }
  readonly clock: ClockPort
  readonly isStrict: boolean
}

interface Asked<Args> extends Pick<Question, 'key'> {
  readonly args: Args
  readonly timeoutMs: number | undefined
}

/** The message may quote a token. */
const threw = (cause: unknown) => `threw ${cause instanceof Error ? cause.name : 'a value'}`

export class AccessHooks {
  readonly #options: HookOptions
  readonly #reported = new RepeatFilter()
  /** Each hook may ask another store. */
  readonly #runs = new WeakMap<object, HookRuns>()
  readonly #deadlines = new Set<() => void>()
  /** By the last run of `authenticate`. */
  #hasThrown = false
  #isClosed = false

  constructor(options: HookOptions) {
    this.#options = options
  }

  guardAuthenticate(authenticate: Authenticate): TokenCheck {
    return async (token, timeoutMs) => {
      try {
        const caller = await this.ask('authenticate', authenticate, {
          args: [token],
          key: token,
          timeoutMs,
        })
        this.#hasThrown = false
        if (!caller) return undefined
        if (caller === undecided) return undecided
        if (typeof caller === 'string' && caller.length <= maxNameLength) return caller
        this.#refuse(`authenticate must return a string of at most ${maxNameLength} characters`)
      } catch (cause) {
        this.#hasThrown = true
        this.#refuse(`authenticate ${threw(cause)}`, cause)
      }
      return undefined
    }
  }

  /** Without `strict`, `authenticate` need not know `tryAgain()`, and throws in an outage too. */
  mayBeOutage(token: string): boolean {
    const { isStrict, clock } = this.#options
    return this.#hasThrown && !isStrict && !isExpiredJwt(token, clock.wall())
  }

  guardCanWatch(canWatch: CanWatch): TopicCheck {
    return async (topic, viewer, timeoutMs) => {
      try {
        // Anything in a request may decide.
        const key = viewer.request ? undefined : JSON.stringify([topic, viewer.caller])
        const verdict = await this.ask('canWatch', canWatch, {
          args: [topic, viewer],
          key,
          timeoutMs,
        })
        if (verdict === true || verdict === undecided) return verdict
        if (verdict) this.#refuse('canWatch must return true or false')
      } catch (cause) {
        this.#refuse(`canWatch ${threw(cause)}`, cause)
      }
      return false
    }
  }

  /** Rejects with what `hook` throws, unless that means "try again". */
  async ask<Args extends unknown[]>(
    name: string,
    hook: (...args: Args) => unknown,
    { args, key, timeoutMs = defaultTimeoutMs }: Asked<Args>,
  ): Promise<unknown> {
    const { isStrict, clock } = this.#options
    const runs = this.#runs.get(hook) ?? new HookRuns(clock, this.#deadlines)
    this.#runs.set(hook, runs)
    try {
      const ms = isStrict ? Math.min(hookDeadlineMs, timeoutMs) : timeoutMs
      const value = await runs.ask({ hook: () => hook(...args), key, timeoutMs: ms })
      if (value === undecided) return this.#postpone(`${name} did not answer within ${ms} ms`)
      // Returning it can only mean the same.
      if (isTryAgain(value)) throw value
      return value
    } catch (thrown) {
      if (isTryAgain(thrown)) return this.#postpone(`${name} cannot decide`, thrown.cause)
      if (!isStrict || Reflect.get(Object(thrown), 'status') !== 503) throw thrown
      return this.#postpone(`${name} threw the status 503`, thrown)
    }
  }

  /** A hook that hangs must keep neither its request open nor the process alive. */
  close(): void {
    this.#isClosed = true
    for (const expire of this.#deadlines) expire()
  }

  #refuse(reason: string, cause?: unknown): void {
    this.#report('ERR_HOTPAIR_UNAUTHORIZED', `a client was refused, because ${reason}`, cause)
  }

  #postpone(reason: string, cause?: unknown): typeof undecided {
    this.#report('ERR_HOTPAIR_TRY_AGAIN', `a client must try again, because ${reason}`, cause)
    return undecided
  }

  #report(code: ErrorCode, text: string, cause: unknown): void {
    const { member, clock } = this.#options
    if (this.#isClosed) return
    if (this.#reported.admits(text, clock.now()))
      member.report(new PairError(code, text, { cause }))
  }
}

function isTryAgain(value: unknown): value is PairError {
  return isPairError(value) && value.code === 'ERR_HOTPAIR_TRY_AGAIN'
}
