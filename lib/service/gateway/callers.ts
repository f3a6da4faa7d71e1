/** Who makes a call, and what callers from outside may use (docs/ACCESS.md#callers). */

import { createHash } from 'node:crypto'
import { ConfigError } from '../../api/errors.js'
import type { Codec } from '../../calls/codec.js'
import {
  type CallsRequest,
  maxNameLength,
  type OpenRequest,
  type Request,
  readRequest,
  requestTypes,
} from '../../calls/messages.js'
import { checkString, invalidValue } from '../../config/check.js'
import { isAccepted } from '../../util/tokens.js'
import { otherNamesOf } from '../declarations.js'
import type { ParsedService } from '../definition.js'
import { type TokenCheck, undecided } from './access-hooks.js'
import type { TokenThrottle } from './token-throttle.js'

/** With neither, everybody is admitted. */
export interface Credentials {
  /** Each admits a client without a caller. */
  readonly tokens: readonly string[]
  readonly authenticate?: TokenCheck | undefined
  readonly throttle?: TokenThrottle
  /** Whether the refusal of `token` may say nothing about it. */
  readonly mayBeOutage?: (token: string) => boolean
}

export interface Identity {
  readonly caller: string | undefined
}

/** `repeated` is a wrong token that has come too often. A `throttled` one may be right. */
export type Denial = 'unauthorized' | 'repeated' | 'throttled' | 'undecided'
export type Admission = Identity | Denial

export const undecidedText = 'the caller cannot be authenticated now; try again'

export function identify(
  given: { readonly address: string; readonly token: string; readonly timeoutMs?: number },
  { tokens, authenticate, throttle }: Credentials,
): Admission | Promise<Admission> {
  if (tokens.length === 0 && authenticate === undefined) return { caller: undefined }
  const { token, timeoutMs } = given
  const attempt = token === '' ? undefined : throttle?.attempt(given)
  const early = attempt?.check()
  if (early) return early
  const conclude = (
    caller: Awaited<ReturnType<TokenCheck>>,
    isKnown = caller !== undefined,
  ): Admission => {
    // Other attempts may have failed while `authenticate` ran.
    const late = attempt?.check()
    if (late || caller === undecided) return late ?? 'undecided'
    attempt?.record(isKnown)
    return isKnown ? { caller } : 'unauthorized'
  }
  if (isAccepted(token, tokens)) return conclude(undefined, true)
  const found = authenticate?.(token, timeoutMs)
  return found instanceof Promise ? found.then(conclude) : conclude(found)
}

export function hasCaller(request: Request): boolean {
  if (request.type === 'open' || request.type === 'live') return request.caller !== undefined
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

/** Names the caller whose share the session counts towards. Both members must read the same text. */
export function withOwner(
  { client }: OpenRequest,
  caller: string,
  codec: Codec,
): readonly [request: Request, data: Uint8Array] {
  const wellFormed = Buffer.from(caller).toString()
  const data = Buffer.from(codec.messages.encode([requestTypes.open, client, wellFormed]))
  return [readRequest(codec, data), data]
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
