/** Who makes a call, and what callers from outside may use (docs/SERVICES.md#callers). */

import { createHash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { ConfigError, PairError } from '../../api/errors.js'
import { type CallsRequest, maxNameLength, type Request } from '../../calls/messages.js'
import { checkString, invalidValue } from '../../config/check.js'
import { systemClock } from '../../runtime/clock.js'
import { RepeatFilter } from '../../util/repeat-filter.js'
import { isAccepted } from '../../util/tokens.js'
import { otherNamesOf } from '../declarations.js'
import type { ParsedService } from '../definition.js'
import type { TokenThrottle } from './token-throttle.js'

/** Returns `ctx.caller`, of 1 to 256 characters. Returning undefined or throwing refuses the token. */
export type Authenticate = (token: string) => string | undefined | Promise<string | undefined>

/** Returns `true` to allow a subscription or watch. `request` is undefined for `hotpair/client`. */
export type CanWatch = (
  topic: string,
  viewer: { readonly caller: string | undefined; readonly request: IncomingMessage | undefined },
) => boolean | Promise<boolean>

/** With neither, everybody is admitted. */
export interface Credentials {
  /** Each admits a client without a caller. */
  readonly tokens: readonly string[]
  /** Must not throw or reject. */
  readonly authenticate?: Authenticate | undefined
  readonly throttle?: TokenThrottle
}

export interface Identity {
  readonly caller: string | undefined
}

export type Admission = Identity | 'unauthorized' | 'throttled'

export const throttledText =
  'too many wrong tokens have come from this address; try again in a few seconds'

export function identify(
  given: Readonly<Record<'address' | 'token', string>>,
  { tokens, authenticate, throttle }: Credentials,
): Admission | Promise<Admission> {
  if (tokens.length === 0 && authenticate === undefined) return { caller: undefined }
  const { token } = given
  const attempt = token === '' ? undefined : throttle?.attempt(given)
  if (attempt?.isThrottled()) return 'throttled'
  const conclude = (caller: string | undefined, isKnown = caller !== undefined): Admission => {
    // Other attempts may have failed while `authenticate` ran.
    if (attempt?.isThrottled()) return 'throttled'
    attempt?.record(isKnown)
    return isKnown ? { caller } : 'unauthorized'
  }
  if (isAccepted(token, tokens)) return conclude(undefined, true)
  const found = authenticate?.(token)
  return found instanceof Promise ? found.then(conclude) : conclude(found)
}

export interface Reporter {
  report(error: PairError): void
}

/** Returns a function that reports why the application's function `name` could not decide. */
function refusalsOf(
  name: string,
  member: Reporter,
): (problem: string, cause?: unknown) => undefined {
  const reported = new RepeatFilter()
  return (problem, cause) => {
    if (!reported.admits(problem, systemClock.now())) return
    const text = `a client was refused, because ${name} ${problem}`
    member.report(new PairError('ERR_HOTPAIR_UNAUTHORIZED', text, { cause }))
  }
}

/** The message may quote a token. */
const threw = (cause: unknown) => `threw ${cause instanceof Error ? cause.name : 'a value'}`

/** Turns each failure of the application's function into a refusal, and reports it. */
export function guardAuthenticate(authenticate: Authenticate, member: Reporter): Authenticate {
  const refuse = refusalsOf('authenticate', member)
  return async (token) => {
    try {
      const caller: unknown = await authenticate(token)
      if (!caller) return undefined
      if (typeof caller === 'string' && caller.length <= maxNameLength) return caller
      return refuse(`must return a string of at most ${maxNameLength} characters`)
    } catch (cause) {
      return refuse(threw(cause), cause)
    }
  }
}

/** The same for `canWatch`. */
export function guardCanWatch(canWatch: CanWatch, member: Reporter): CanWatch {
  const refuse = refusalsOf('canWatch', member)
  return async (topic, viewer) => {
    try {
      const verdict: unknown = await canWatch(topic, viewer)
      if (verdict === true) return true
      if (verdict) refuse('must return true or false')
    } catch (cause) {
      refuse(threw(cause), cause)
    }
    return false
  }
}

export function hasCaller(request: Request): boolean {
  return request.type === 'calls' && request.calls.some(({ caller }) => caller !== undefined)
}

/**
 * Gives the calls their connection's caller, and each caller its own idempotency keys. Returns
 * `request` itself if nothing needs to change.
 */
export function withCallers(request: CallsRequest, ofConnection: string | undefined): CallsRequest {
  if (ofConnection === undefined && !request.calls.some(({ caller, key }) => caller && key))
    return request
  const calls = request.calls.map(({ kind, name, key, args, caller = ofConnection }) => {
    return { kind, name, key: caller && key ? scopedKey({ caller, key }) : key, args, caller }
  })
  return { ...request, calls }
}

/** The tables hold these, so the function must not change. */
export function scopedKey({ caller, key }: Readonly<Record<'caller' | 'key', string>>): string {
  return createHash('sha256')
    .update(JSON.stringify([caller, key]))
    .digest('base64url')
}

/** The names of commands, queries and topics. Undefined stands for all. */
export type Exposed = ReadonlySet<string> | undefined

export type Exposable = Pick<ParsedService<never>, 'commands' | 'queries' | 'events' | 'renamed'>

/** Throws ConfigError. */
export function checkExpose(key: string, option: unknown): readonly string[] {
  if (!Array.isArray(option)) throw invalidValue(key, 'must be an array of names', option)
  return option.map((name) => checkString(key, name, 1, maxNameLength))
}

/** A renamed command is exposed under all its names. Throws ConfigError. */
export function parseExpose(option: unknown, service: Exposable): Exposed {
  if (option === undefined) return undefined
  const { commands, queries, events } = service
  const names = checkExpose('expose', option).flatMap((name) => {
    if (commands.has(name) || queries.has(name)) return [name, ...otherNamesOf(service, name)]
    if (events.has(name)) return [name]
    const text = `expose lists ${JSON.stringify(name)}, which is not in commands, queries or events`
    throw new ConfigError('expose', text)
  })
  return new Set(names)
}
