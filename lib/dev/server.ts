/** The one port of `hotpair dev`: its page, the service over HTTP, and `hotpair/client`. */

import { readFile } from 'node:fs/promises'
import {
  createServer as createHttpServer,
  type IncomingMessage,
  type ServerResponse,
} from 'node:http'
import { createServer } from 'node:net'
import { buffer, text } from 'node:stream/consumers'
import { asPairError, CallError } from '../api/errors.js'
import { admitOrigin, unauthorized } from '../service/http/access.js'
import { problemOf, Refusal, respond } from '../service/http/responses.js'
import { attempt } from '../util/attempt.js'
import { boundAddress, listen } from '../util/net.js'
import type { Forwarder } from './forwarder.js'
import { hasLocalHost, isOwnRequest, isRowsPath, localOriginOf } from './origins.js'
import type { Reloader } from './reloader.js'
import { sendTypedCall } from './typed-call.js'

export interface DevParts {
  readonly reloader: Reloader
  readonly forwarder: Forwarder
}

const pageFiles: ReadonlyMap<string, readonly [path: string, type: string]> = new Map<
  string,
  readonly [string, string]
>([
  ['/', ['page/index.html', 'text/html']],
  ['/dev/main.js', ['page/main.js', 'text/javascript']],
  ['/dev/dev.css', ['page/dev.css', 'text/css']],
  ['/dev/page.css', ['../operator/page/page.css', 'text/css']],
  ['/dev/grid.css', ['../operator/page/grid.css', 'text/css']],
  ['/dev/icon.svg', ['../operator/page/icon.svg', 'image/svg+xml']],
  ...['page/grid', 'page/dom', 'text/cells', 'text/format'].map(
    (name) => [`/dev/${name}.js`, [`../operator/${name}.js`, 'text/javascript']] as const,
  ),
])

const pageHeaders = {
  'content-security-policy':
    "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
}

const actions = new Map<string, (reloader: Reloader) => Promise<unknown>>([
  ['GET /dev/status', (reloader) => reloader.status()],
  ['POST /dev/kill', (reloader) => reloader.replacePrimary('kill')],
  ['POST /dev/switchover', (reloader) => reloader.replacePrimary('switchover')],
  ['POST /dev/reset', (reloader) => reloader.reset()],
])

/** Resolves with the bound port, which stays open until the process ends. Rejects as `listen` does. */
export async function serveDev(port: number, parts: DevParts): Promise<number> {
  const http = createHttpServer((request, response) => {
    route(request, response, parts).catch((error: unknown) => {
      const { message, code } = asPairError(error, 'ERR_HOTPAIR_DEV')
      const known = error instanceof CallError ? error : new Refusal(409, message, code)
      respond(response, problemOf(known, request))
    })
  })
  const server = createServer({ noDelay: true }, (socket) => {
    socket.on('error', () => {})
    socket.once('data', (head: Buffer) => {
      socket.pause().unshift(head)
      // A client's first message begins with a small 32-bit length, and a request with letters.
      if (head.subarray(0, 4).includes(0)) return parts.forwarder.forwardClient(socket)
      http.emit('connection', socket)
      socket.resume()
    })
  })
  await listen(server, { host: '127.0.0.1', port }, `port ${port} (--port)`)
  return boundAddress(server)?.port ?? port
}

async function route(
  request: IncomingMessage,
  response: ServerResponse,
  { reloader, forwarder }: DevParts,
): Promise<void> {
  const [path = ''] = (request.url ?? '').split('?', 1)
  const file = pageFiles.get(path)
  // A link on any site may lead to the page.
  if (file && request.method === 'GET' && hasLocalHost(request)) {
    const bytes = await readFile(new URL(file[0], import.meta.url))
    const type = `${file[1]}; charset=utf-8`
    return void response.writeHead(200, { ...pageHeaders, 'content-type': type }).end(bytes)
  }
  const isOfService = !path.startsWith('/dev/')
  const origin = isOfService && !isRowsPath(path) ? localOriginOf(request) : undefined
  if (origin === undefined && !isOwnRequest(request))
    throw unauthorized(403, 'hotpair dev does not answer other sites or host names')
  if (origin !== undefined && admitOrigin(request, response, [origin])) return
  if (isOfService) return forwarder.forwardRequest(request, response)
  const [, called] =
    /^POST \/dev\/call(\/(?:commands|queries)\/[^/]+)$/.exec(`${request.method} ${path}`) ?? []
  if (called !== undefined) {
    const url = `http://127.0.0.1:${request.socket.localPort}${called}`
    const { authorization } = request.headers
    return respond(response, await sendTypedCall({ url, authorization, args: await text(request) }))
  }
  const [, topic] = /^POST \/dev\/publish\/(.+)$/.exec(`${request.method} ${path}`) ?? []
  if (topic !== undefined) {
    const decoded = attempt(() => decodeURIComponent(topic))
    if (decoded === undefined) throw new Refusal(400, 'the topic is not percent-encoded')
    await reloader.publish(decoded, await buffer(request))
    return respond(response, { status: 200, text: '{}' })
  }
  const action = actions.get(`${request.method} ${path}`)
  if (action === undefined) throw new Refusal(404, `use ${[...actions.keys()].join(', ')}`)
  respond(response, { status: 200, text: JSON.stringify((await action(reloader)) ?? {}) })
}
