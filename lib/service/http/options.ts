/** The options of an HTTP handler, and their validation. */

import type { IncomingMessage } from 'node:http'
import { checkOptions, checkTimeout } from '../../client/options.js'
import { checkBoolean, checkFunction, invalidValue, urlOf } from '../../config/check.js'
import type { CanWatch } from '../gateway/access-hooks.js'

/** The options of `ServiceServer.httpHandler`. */
export interface HttpOptions {
  /**
   * Authenticates a request in place of the service's `token`. Returns `ctx.caller`, or
   * undefined to refuse with 401. Each caller has its own idempotency keys. Default: none.
   */
  caller?(request: IncomingMessage): string | undefined | Promise<string | undefined>
  /** The commands, queries and events that this handler serves. Default: the service's `expose`. */
  readonly expose?: readonly string[]
  /** Refuses a command without an `Idempotency-Key` with 400. Default `false`. */
  readonly requireKey?: boolean
  /** Accepts plain HTTP from other hosts, because a proxy in front ends TLS. Default: the service's. */
  readonly behindTlsProxy?: boolean
  /** Accepts arguments that are rounded or dropped (docs/WEB.md#calls). Default: the service's. */
  readonly lenientArguments?: boolean
  /** The time until a call is answered with 503 or 504. Default 30,000, and for a long query as long as its caller waits. */
  readonly timeoutMs?: number
  /** The other sites whose pages may use this handler. Default: the service's `origins`. */
  readonly origins?: readonly string[]
  /** Allows or refuses each `GET /watch/TOPIC`. Default: the service's `canWatch`. */
  readonly canWatch?: CanWatch
  /** The path at which the handler is mounted, unless the framework strips it as Express does. */
  readonly prefix?: string
}

const optionKeys: ReadonlySet<string> = new Set([
  'caller',
  'expose',
  'requireKey',
  'behindTlsProxy',
  'lenientArguments',
  'timeoutMs',
  'origins',
  'canWatch',
  'prefix',
])

/** Throws ConfigError. */
export function checkHttpOptions(options: HttpOptions): void {
  const { timeoutMs, origins, prefix } = checkOptions(options, optionKeys)
  for (const key of ['caller', 'canWatch'] as const)
    if (options[key] !== undefined) checkFunction(key, options[key])
  for (const key of ['requireKey', 'behindTlsProxy', 'lenientArguments'] as const)
    if (options[key] !== undefined) checkBoolean(key, options[key])
  if (timeoutMs !== undefined) checkTimeout(timeoutMs)
  if (origins !== undefined) checkOrigins('origins', origins)
  if (prefix !== undefined && (typeof prefix !== 'string' || !/^(\/[\w.~%-]+)*$/.test(prefix))) {
    throw invalidValue(
      'prefix',
      "must be a path such as '/seats', without a slash at the end",
      prefix,
    )
  }
}

/** Returns the origins as browsers write them. Throws ConfigError. */
export function checkOrigins(key: string, option: unknown): readonly string[] {
  const invalid = (value: unknown) =>
    invalidValue(key, "must list origins such as 'https://app.example', or '*'", value)
  if (!Array.isArray(option)) throw invalid(option)
  return option.map((origin) => {
    if (origin === '*') return origin
    const isOrigin = typeof origin === 'string' && /^[\w+.-]+:\/\/[^/?#@*,\s]+\/?$/.test(origin)
    const url = isOrigin ? urlOf(origin) : undefined
    if (url === undefined) throw invalid(origin)
    return `${url.protocol}//${url.host}`
  })
}
