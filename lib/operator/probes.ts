/**
 * Health checks for orchestrators and load balancers, and a server that has nothing else. It needs
 * no token, so it reveals only a role and changes nothing.
 */

import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Member } from '../api/member.js'
import { parseListen } from '../config/addresses.js'
import { checkObject } from '../config/check.js'
import { type Address, boundAddress, formatAddress, listen } from '../util/net.js'

export interface ProbeOptions {
  /** The `host:port` to listen on, such as `0.0.0.0:7481`; port 0 picks a free port. */
  readonly listen: string
}

/** A running probe server. */
export interface Probes {
  /** The address it listens on, such as `http://0.0.0.0:7481`. */
  readonly url: string
  /** Stops the server, but not the member. Idempotent. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

export interface CheckResult {
  readonly isOk: boolean
  readonly body: string
}

/** Returns undefined for a path that is not a health check. A promise must not reject. */
export type HealthCheck = (path: string) => CheckResult | Promise<CheckResult> | undefined

type ProbedMember = Pick<Member<unknown>, 'role' | 'status'>

/** A request is a few hundred bytes, and each connection carries one. */
const timeoutMs = 5_000
const serverOptions = {
  requestTimeout: timeoutMs,
  // By default, Node.js enforces that timeout only every 30 s.
  connectionsCheckingInterval: 1_000,
  maxHeaderSize: 8_192,
}
/** One more evicts the oldest. If it were refused, idle connections could fail a liveness probe. */
const maxConnections = 64

/** Validates the options, and returns the address to listen on. Throws ConfigError. */
export function probeSettings(options: unknown): Address {
  const { listen } = checkObject<Record<'listen', unknown>>('probes', options, ['listen'])
  return parseListen('probes.listen', listen)
}

/**
 * Serves `/healthz`, `/readyz`, `/primary` and `/standby` of `member` without a token. Every other
 * path is 404.
 *
 * @throws ConfigError for invalid options, before anything is opened.
 * @throws NativeError `ERR_HOTPAIR_ADDRESS_IN_USE` or `ERR_HOTPAIR_ADDRESS` if it cannot listen.
 */
export async function serveProbes<State>(
  member: Member<State>,
  options: ProbeOptions,
): Promise<Probes> {
  return await serveChecks(probeSettings(options), (path) => checkMember(path, member))
}

/** Like `serveProbes`, for any process. */
export async function serveChecks(address: Address, check: HealthCheck): Promise<Probes> {
  const sockets = new Set<Socket>()
  const server = createServer(serverOptions, async (request, response) => {
    response.on('error', () => {}).setHeader('connection', 'close')
    const result = await check(urlOf(request)?.pathname ?? '')
    if (result === undefined) response.writeHead(404).end()
    else sendCheck(response, result)
  })
  server.timeout = timeoutMs
  server.on('connection', (socket: Socket) => {
    const [oldest] = sockets
    if (oldest && sockets.size >= maxConnections) sockets.delete(oldest.destroy())
    sockets.add(socket.once('close', () => sockets.delete(socket)))
  })
  await listen(server, address, `the address ${formatAddress(address)} (probes.listen)`)
  let closed: Promise<void> | undefined
  const close = (): Promise<void> => {
    closed ??= new Promise((resolve) => server.close(() => resolve()).closeAllConnections())
    return closed
  }
  const url = `http://${formatAddress(boundAddress(server) ?? address)}`
  return { url, close, [Symbol.asyncDispose]: close }
}

/** The checks of a member, which is undefined while it is being opened. */
export function checkMember(
  path: string,
  member: ProbedMember | undefined,
): CheckResult | undefined {
  const role = member?.role ?? 'starting'
  switch (path) {
    case '/healthz':
      return { isOk: true, body: 'ok' }
    case '/readyz':
      return { isOk: member?.status().canServe === true, body: role }
    case '/primary':
    case '/standby':
      return { isOk: role === path.slice(1), body: role }
    default:
      return undefined
  }
}

/** The checks of a process that has no role. */
export function checkProcess(isReady: () => boolean | Promise<boolean>): HealthCheck {
  const checkReady = async (): Promise<CheckResult> => {
    const isOk = await isReady()
    return { isOk, body: isOk ? 'ready' : 'not ready' }
  }
  return (path) => {
    if (path === '/healthz') return { isOk: true, body: 'ok' }
    return path === '/readyz' ? checkReady() : undefined
  }
}

export function sendCheck(response: ServerResponse, { isOk, body }: CheckResult): void {
  const headers = { 'content-type': 'text/plain', 'cache-control': 'no-store' }
  response.writeHead(isOk ? 200 : 503, headers).end(`${body}\n`)
}

/** Prepends an origin instead of passing a base URL, which would read `//x` as a host. */
export function urlOf({ url = '/' }: IncomingMessage): URL | undefined {
  const absolute = url.startsWith('/') ? `http://here${url}` : url
  return URL.canParse(absolute) ? new URL(absolute) : undefined
}
