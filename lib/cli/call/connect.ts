/** Connects a command to a service, through `hotpair/client` or `hotpair/web`. */

import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { type ConnectionOptions, checkServerIdentity, rootCertificates } from 'node:tls'
import type { Client } from '../../api/service.js'
import { connect } from '../../client/index.js'
import { connect as connectWeb } from '../../web/index.js'
import { readableCertificates, type Target } from './target.js'

type Trust = Pick<ConnectionOptions, 'ca' | 'allowPartialTrustChain' | 'checkServerIdentity'>

/** Rejects as `connect` does. */
export function connectTo(
  target: Target,
  limits: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<Client> {
  const { protocol, endpoints, pair, token } = target
  const options = { ...limits, endpoints, pair, token }
  const trust = trustOf(target)
  return protocol === 'http'
    ? connectWeb({ ...options, fetch: (url, init) => fetchTrusting(trust, url, init) })
    : connect({ ...options, tls: protocol === 'tls' && trust })
}

/**
 * A settings file has the member's certificate, but neither its authority nor the name that clients
 * use. That very certificate is therefore accepted at any address. Any other needs the right name.
 */
function trustOf({ ca, configured }: Target): Trust {
  if (configured.length === 0) return ca ? { ca: [...ca] } : {}
  const pinned = configured.map((pem) => pem.replace(/-----.*?-----|\n/g, ''))
  const extra = readableCertificates(process.env['NODE_EXTRA_CA_CERTS'])
  return {
    ca: ca ? [...ca] : [...configured, ...rootCertificates, ...extra],
    allowPartialTrustChain: ca === undefined,
    checkServerIdentity: (host, presented) =>
      pinned.includes(presented.raw.toString('base64'))
        ? undefined
        : checkServerIdentity(host, presented),
  }
}

/** As much of `fetch` as the web client uses. The global one takes no certificate authority. */
async function fetchTrusting(trust: Trust, url: string, init: RequestInit): Promise<Response> {
  const { method, body, signal } = init
  const headers = Object.fromEntries(new Headers(init.headers))
  const request = url.startsWith('https:') ? httpsRequest : httpRequest
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, { ...trust, method, headers, agent: false, signal: signal ?? undefined }, resolve)
      .on('error', (cause) => reject(new TypeError('fetch failed', { cause })))
      .end(body)
  })
  const chunks = response[Symbol.asyncIterator]()
  const stream = new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next()
      if (done) controller.close()
      else controller.enqueue(value)
    },
    cancel: () => void response.destroy(),
  })
  return new Response(stream, {
    status: response.statusCode ?? 500,
    headers: { 'content-type': response.headers['content-type'] ?? '' },
  })
}
