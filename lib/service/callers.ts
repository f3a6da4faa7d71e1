/** Who makes a call, and what callers from outside may use (docs/SERVICES.md#callers). */

import { createHash } from 'node:crypto'
import { ConfigError, PairError } from '../api/errors.js'
import { type CallsRequest, maxNameLength, type Request } from '../calls/messages.js'
import { checkString, invalidValue } from '../config/check.js'
import { systemClock } from '../runtime/clock.js'
import { RepeatFilter } from '../util/repeat-filter.js'
import { isAccepted } from '../util/tokens.js'
import { otherNamesOf, type ParsedService } from './definition.js'

/** Returns `ctx.caller`, of 1 to 256 characters. Returning undefined or throwing refuses the token. */
export type Authenticate = (token: string) => string | undefined | Promise<string | undefined>

/** With neither, everybody is admitted. */
export interface Credentials {
  /** Each admits a client without a caller. */
  readonly tokens: readonly string[]
  /** Must not throw or reject. */
  readonly authenticate?: Authenticate | undefined
}

export interface Identity {
  readonly caller: string | undefined
}

/** Gives undefined for a refusal. */
export function identify(
  token: string,
  { tokens, authenticate }: Credentials,
): Identity | undefined | Promise<Identity | undefined> {
  const isOpen = tokens.length === 0 && authenticate === undefined
  if (isOpen || isAccepted(token, tokens)) return { caller: undefined }
  const identityOf = (caller: string | undefined) => (caller === undefined ? undefined : { caller })
  const found = authenticate?.(token)
  return found instanceof Promise ? found.then(identityOf) : identityOf(found)
}

/** Turns each failure of the application's function into a refusal, and reports it. */
export function guardAuthenticate(
  authenticate: Authenticate,
  member: { report(error: PairError): void },
): Authenticate {
  const reported = new RepeatFilter()
  const refuse = (problem: string, cause?: unknown): undefined => {
    if (!reported.admits(problem, systemClock.now())) return
    const text = `a client was refused, because authenticate ${problem}`
    member.report(new PairError('ERR_HOTPAIR_UNAUTHORIZED', text, { cause }))
  }
  return async (token) => {
    try {
      const caller: unknown = await authenticate(token)
      if (!caller) return undefined
      if (typeof caller === 'string' && caller.length <= maxNameLength) return caller
      return refuse(`must return a string of at most ${maxNameLength} characters`)
    } catch (cause) {
      // The message may quote the token.
      return refuse(`threw ${cause instanceof Error ? cause.name : 'a value'}`, cause)
    }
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
function scopedKey({ caller, key }: Readonly<Record<'caller' | 'key', string>>): string {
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
