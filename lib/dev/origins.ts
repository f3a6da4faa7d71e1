/** Any site that a developer visits can send requests to loopback, directly or by DNS rebinding. */

import type { IncomingMessage } from 'node:http'
import { isLoopback } from '../config/addresses.js'
import { hostOf } from '../util/net.js'

export function hasLocalHost({ headers }: IncomingMessage): boolean {
  return isLoopback(hostOf(headers.host ?? ''))
}

/** From a program, from the address bar, or from a page of this very server. */
export function isOwnRequest(request: IncomingMessage): boolean {
  const { origin, host, 'sec-fetch-site': site = 'none' } = request.headers
  if (!hasLocalHost(request)) return false
  return origin === undefined
    ? site === 'none' || site === 'same-origin'
    : origin === `http://${host}`
}

/** The origin of a page that is served on this machine, such as by Vite. */
export function localOriginOf(request: IncomingMessage): string | undefined {
  const [origin, authority = ''] = /^https?:\/\/(.+)$/.exec(request.headers.origin ?? '') ?? []
  return hasLocalHost(request) && isLoopback(hostOf(authority)) ? origin : undefined
}

/** Only programs and the page of `hotpair dev` may use these. */
export function isRowsPath(path: string): boolean {
  return path === '/rows' || path === '/rows/import'
}
