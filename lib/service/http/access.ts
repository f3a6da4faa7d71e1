/** Who may use an HTTP handler: which hosts, which sites' pages (CORS), which callers, and for which topics. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { isIP, type Socket } from 'node:net'
import { throttledText } from '../../calls/access.js'
import { isLoopback } from '../../config/addresses.js'
import { describeValue } from '../../config/check.js'
import { systemClock } from '../../runtime/clock.js'
import { hostOf } from '../../util/net.js'
import { bearerToken } from '../../util/tokens.js'
import { type AccessHooks, undecided } from '../gateway/access-hooks.js'
import { type Credentials, identify, undecidedText } from '../gateway/callers.js'
import { judgeTopic, type TopicRules, topicRefusals } from '../gateway/events/topic-access.js'
import { expiryOfJwt } from '../gateway/token-throttle.js'
import type { HttpOptions } from './options.js'
import { Refusal } from './responses.js'

/** An expired token that the application tolerates is checked again after this time. */
const toleratedMs = 10_000
/** A timer may fire early, when the token would still be accepted. */
const timerSlackMs = 10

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

/** What the requests of one connection share. */
interface Peer {
  readonly address: string | undefined
  readonly isLoopback: boolean
  /** The last `Host` header that has named a loopback address. */
  loopbackHost: string | undefined
}

const peers = new WeakMap<Socket, Peer>()

function peerOf(socket: Socket): Peer {
  const known = peers.get(socket)
  if (known) return known
  const address = socket.remoteAddress?.replace(/^::ffff:/, '')
  const peer = { address, isLoopback: isLoopback(address ?? ''), loopbackHost: undefined }
  peers.set(socket, peer)
  return peer
}

/** Returns the caller's name, if it has one. Rejects with a Refusal, or with what `caller` throws. */
export async function authenticate(
  request: IncomingMessage,
  { caller, credentials, hooks, behindTlsProxy, origins, timeoutMs }: AccessRules & Timed,
): Promise<string | undefined> {
  const { socket, headers } = request
  const peer = peerOf(socket)
  const { address } = peer
  // A Unix socket has no address, and neither has one that is closed.
  const isLocal = address === undefined ? !socket.destroyed : peer.isLoopback
  if (!isLocal && !('encrypted' in socket) && !behindTlsProxy) {
    throw unauthorized(403, 'other hosts must use HTTPS; set behindTlsProxy if a proxy ends TLS')
  }
  if (caller !== undefined) {
    const name = await hooks.ask('caller', caller, { args: [request], timeoutMs })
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
  const { host = '' } = headers
  if (host !== peer.loopbackHost && isLoopback(hostOf(host))) peer.loopbackHost = host
  const isAdmitted = headers.origin === undefined || origins !== undefined || isOwnOrigin(request)
  if (isLocal && host === peer.loopbackHost && isAdmitted) return undefined
  throw unauthorized(
    403,
    'other hosts need the option token, authenticate or caller, and other sites origins',
  )
}

/** How long an accepted request's bearer token stays valid. Undefined unless that states its expiry. */
export function validityOf({ headers }: IncomingMessage): number | undefined {
  const expiry = expiryOfJwt(bearerToken(headers.authorization) ?? '')
  if (expiry === undefined || !Number.isFinite(expiry)) return undefined
  const leftMs = expiry - systemClock.wall()
  return leftMs > 0 ? leftMs + timerSlackMs : toleratedMs
}

/** The last entry is the proxy's own. The client may have sent the others. */
function forwardedAddress({ headers }: IncomingMessage): string | undefined {
  const last = String(headers['x-forwarded-for']).split(',').at(-1)?.trim() ?? ''
  return [last, hostOf(last)].find((each) => isIP(each) !== 0)
}
