/** Who may use an HTTP handler: which hosts, which sites' pages (CORS), which callers, and for which topics. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { isIP } from 'node:net'
import { throttledText } from '../../calls/access.js'
import { isLoopback } from '../../config/addresses.js'
import { describeValue } from '../../config/check.js'
import { hostOf } from '../../util/net.js'
import { bearerToken } from '../../util/tokens.js'
import { type AccessHooks, undecided } from '../gateway/access-hooks.js'
import { type Credentials, identify, undecidedText } from '../gateway/callers.js'
import { judgeTopic, type TopicRules, topicRefusals } from '../gateway/events/topic-access.js'
import type { HttpOptions } from './options.js'
import { Refusal } from './responses.js'

export interface AccessRules {
  readonly caller?: HttpOptions['caller']
  readonly credentials: Credentials
  readonly hooks: AccessHooks
  readonly behindTlsProxy: boolean
  readonly origins: readonly string[] | undefined
}

export function unauthorized(status: number, text: string): Refusal {
  return new Refusal(status, text, 'ERR_HOTPAIR_UNAUTHORIZED')
}

interface Timed {
  readonly timeoutMs: number
}

function notNow(text: string): Refusal {
  return new Refusal(503, text, 'ERR_HOTPAIR_TRY_AGAIN')
}

/** Rejects with a Refusal: 403 is final, and 503 is not. */
export async function admitTopic(
  request: IncomingMessage,
  { topic, caller }: { readonly topic: string; readonly caller: string | undefined },
  rules: TopicRules & Timed,
): Promise<void> {
  const verdict = await judgeTopic({ topic, caller, request, timeoutMs: rules.timeoutMs }, rules)
  if (verdict === 'allowed') return
  const subject = `the topic ${describeValue(topic)}`
  if (verdict === 'undecided') throw notNow(`access to ${subject} cannot be checked now; try again`)
  throw unauthorized(403, `${subject} ${topicRefusals[verdict]}`)
}

/** Sets the CORS headers. Returns true if it has answered a preflight. Throws a Refusal. */
export function admitOrigin(
  request: IncomingMessage,
  response: ServerResponse,
  origins: readonly string[],
): boolean {
  const { headers, method } = request
  const { origin } = headers
  response.setHeader('vary', [response.getHeader('vary') ?? [], 'Origin'].flat().join(', '))
  if (origin === undefined) return false
  const isListed = origins.includes(origin)
  if (!isListed && !origins.includes('*')) {
    // A proxy may have changed the host.
    if (isOwnOrigin(request) || headers['sec-fetch-site'] === 'same-origin') return false
    throw unauthorized(403, `the origin ${describeValue(origin)} is not in the option origins`)
  }
  // Only a listed site may act with the user's cookies.
  response.setHeader('access-control-allow-origin', isListed ? origin : '*')
  if (isListed) response.setHeader('access-control-allow-credentials', 'true')
  if (method !== 'OPTIONS') return false
  response
    .writeHead(204, {
      'access-control-allow-methods': 'GET, POST',
      'access-control-allow-headers': headers['access-control-request-headers'] ?? '',
      'access-control-max-age': '7200',
    })
    .end()
  return true
}

function isOwnOrigin({ headers }: IncomingMessage): boolean {
  return headers.origin?.replace(/^https?:\/\//, '') === headers.host
}

/** Returns the caller's name, if it has one. Rejects with a Refusal, or with what `caller` throws. */
export async function authenticate(
  request: IncomingMessage,
  { caller, credentials, hooks, behindTlsProxy, origins, timeoutMs }: AccessRules & Timed,
): Promise<string | undefined> {
  const { socket, headers } = request
  // A Unix socket has no address, and neither has one that is closed.
  const address = socket.remoteAddress?.replace(/^::ffff:/, '')
  const isLocal = address === undefined ? !socket.destroyed : isLoopback(address)
  if (!isLocal && !('encrypted' in socket) && !behindTlsProxy) {
    throw unauthorized(403, 'other hosts must use HTTPS; set behindTlsProxy if a proxy ends TLS')
  }
  if (caller !== undefined) {
    const name = await hooks.ask('caller', () => caller(request), timeoutMs)
    if (name === undecided) throw notNow(undecidedText)
    if (typeof name === 'string') return name
    throw unauthorized(401, 'the caller is not authenticated')
  }
  if (credentials.tokens.length > 0 || credentials.authenticate) {
    const source = (behindTlsProxy ? forwardedAddress(request) : undefined) ?? address ?? ''
    const identity = await identify(
      { token: bearerToken(headers.authorization) ?? '', address: source, timeoutMs },
      credentials,
    )
    if (typeof identity === 'object') return identity.caller
    if (identity === 'undecided') throw notNow(undecidedText)
    if (identity !== 'unauthorized') throw unauthorized(429, throttledText)
    throw unauthorized(401, 'the header "Authorization: Bearer TOKEN" is missing or wrong')
  }
  // A page of any site in a local browser can reach loopback, directly or by DNS rebinding.
  const host = hostOf(headers.host ?? '')
  const isAdmitted = headers.origin === undefined || origins !== undefined || isOwnOrigin(request)
  if (isLocal && isLoopback(host) && isAdmitted) return undefined
  throw unauthorized(
    403,
    'other hosts need the option token, authenticate or caller, and other sites origins',
  )
}

/** The last entry is the proxy's own. The client may have sent the others. */
function forwardedAddress({ headers }: IncomingMessage): string | undefined {
  const last = String(headers['x-forwarded-for']).split(',').at(-1)?.trim() ?? ''
  return [last, hostOf(last)].find((each) => isIP(each) !== 0)
}
