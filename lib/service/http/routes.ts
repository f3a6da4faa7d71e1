/** Finds the route of an HTTP request. */

import type { IncomingMessage } from 'node:http'
import { greetingPath } from '../../web/protocol.js'
import { streamPath } from '../../web/stream-protocol.js'
import type { Exposable } from '../gateway/callers.js'

export interface Route {
  /** A key of `methods`, or empty. */
  readonly kind: string
  /** Percent-encoded. */
  readonly name: string
  readonly search: string
}

export interface Routing {
  readonly prefix: string
  /** The usual paths of the commands and queries, which need no parsing. */
  readonly routes: ReadonlyMap<string, Omit<Route, 'search'>>
}

export const methods: Readonly<Record<string, readonly string[]>> = {
  commands: ['POST'],
  queries: ['GET', 'POST'],
  watch: ['GET'],
  live: ['GET'],
  stream: ['POST'],
  greeting: ['GET'],
}

export function routesOf(service: Exposable): Routing['routes'] {
  const routes = new Map<string, Omit<Route, 'search'>>()
  for (const kind of ['commands', 'queries'] as const) {
    for (const name of service[kind].keys())
      if (!name.includes('/')) routes.set(`/${kind}/${name}`, { kind, name })
  }
  return routes
}

export function routeOf({ url = '', method }: IncomingMessage, { prefix, routes }: Routing): Route {
  const own = url.startsWith(prefix) ? url.slice(prefix.length) : ''
  const end = own.indexOf('?')
  const path = end < 0 ? own : own.slice(0, end)
  const search = own.slice(path.length + 1)
  const known = routes.get(path)
  if (known) return { kind: known.kind, name: known.name, search }
  const [, live] = /^\/queries\/([^/]+)\/live$/.exec(path) ?? []
  if (live) return { kind: 'live', name: live, search }
  // Topics often have slashes.
  const [, kind = '', name = ''] =
    /^\/(commands|queries)\/([^/]+)$/.exec(path) ?? /^\/(watch)\/(.+)$/.exec(path) ?? []
  const isStream = path === streamPath && method === 'POST'
  return {
    kind: path === greetingPath ? 'greeting' : isStream ? 'stream' : kind,
    name,
    search,
  }
}
