/**
 * An HTTP client for etcd's JSON gateway. A failure says whether the request may have reached the
 * endpoint.
 *
 * Connections are kept alive. Nothing is retried here, because only the caller knows whether a
 * request is idempotent.
 */

import { Agent as HttpAgent, request as httpRequest } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import { reasonOf } from '../../api/errors.js'
import { createLookup } from '../../peer/address.js'
import type { ClockPort } from '../../ports/clock.js'
import type { Millis } from '../../util/branded.js'

/** Generous: a record takes less than a kilobyte, and an error is one sentence. */
const maxResponseBytes = 65_536

/** The socket events that each end a round trip. */
const connectionSteps = ['lookup', 'connect', 'secureConnect']

export interface GatewayOptions {
  readonly tls: { readonly ca?: Buffer; readonly cert?: Buffer; readonly key?: Buffer } | undefined
  /** For each step of a request: DNS lookup, TCP, TLS and the response. */
  readonly timeout: Millis
  readonly clock: ClockPort
}

/** A request ended without a complete response. */
export class NoResponseError extends Error {
  /** No byte of the request can have reached the endpoint. */
  readonly isUnsent: boolean

  constructor(isUnsent: boolean, cause: unknown) {
    super(reasonOf(cause), { cause })
    this.isUnsent = isUnsent
  }
}

interface GatewayResponse {
  /** The HTTP status, which may be an error. */
  readonly status: number
  /** Parsed JSON, or the raw text if it is not JSON. */
  readonly body: unknown
}

interface GatewayRequest {
  readonly endpoint: URL
  /** For example `/v3/kv/range`. */
  readonly path: string
  readonly body: object
  /** From `/v3/auth/authenticate`. */
  readonly token: string | undefined
  readonly signal: AbortSignal | undefined
}

export class Gateway {
  readonly #options: GatewayOptions
  readonly #httpAgent = new HttpAgent({ keepAlive: true, lookup: createLookup() })
  readonly #httpsAgent: HttpsAgent
  /** For each pending request, the function that fails it. */
  readonly #pending = new Set<(cause: unknown) => void>()

  constructor(options: GatewayOptions) {
    this.#options = options
    this.#httpsAgent = new HttpsAgent({
      keepAlive: true,
      lookup: createLookup(),
      minVersion: 'TLSv1.2',
      ...options.tls,
    })
  }

  /** Rejects with a `NoResponseError`. */
  post({ endpoint, path, body, token, signal }: GatewayRequest): Promise<GatewayResponse> {
    const isSecure = endpoint.protocol === 'https:'
    const text = JSON.stringify(body)
    const headers = {
      'content-type': 'application/json',
      'content-length': Buffer.byteLength(text),
      ...(token !== undefined && { authorization: token }),
    }
    const options = {
      method: 'POST',
      headers,
      agent: isSecure ? this.#httpsAgent : this.#httpAgent,
    }
    const send = isSecure ? httpsRequest : httpRequest
    const { clock, timeout } = this.#options
    return new Promise((resolve, reject) => {
      let isUnsent = true
      let isSettled = false
      const request = send(new URL(path, endpoint), options, (response) => {
        const chunks: Buffer[] = []
        let length = 0
        response.on('data', (chunk: Buffer) => {
          length += chunk.length
          if (length > maxResponseBytes)
            fail(new Error(`the response exceeds ${maxResponseBytes} bytes`))
          else chunks.push(chunk)
        })
        response.on('error', (error) => fail(error))
        response.on('end', () => {
          cleanUp()
          resolve({ status: response.statusCode ?? 0, body: parseBody(Buffer.concat(chunks)) })
        })
      })
      const onTimeout = (): void => {
        closeIdle(options.agent)
        fail(new Error(`no response within ${timeout} ms`))
      }
      let timer = clock.setTimer(timeout, onTimeout)
      const beginStep = (): void => {
        timer.clear()
        if (!isSettled) timer = clock.setTimer(timeout, onTimeout)
      }
      const cleanUp = (): void => {
        isSettled = true
        timer.clear()
        signal?.removeEventListener('abort', onAbort)
        this.#pending.delete(fail)
      }
      const fail = (cause: unknown): void => {
        if (isSettled) return
        cleanUp()
        reject(new NoResponseError(isUnsent, cause))
        request.destroy()
      }
      const onAbort = (): void => fail(signal?.reason)
      signal?.addEventListener('abort', onAbort)
      this.#pending.add(fail)
      request.on('error', fail)
      request.on('close', () => fail(new Error('the connection was closed')))
      // Nothing is written until the connection, and for HTTPS the TLS handshake, is complete.
      request.on('socket', (socket) => {
        if (!socket.connecting) isUnsent = false
        else socket.once(isSecure ? 'secureConnect' : 'connect', () => (isUnsent = false))
        if (socket.connecting) for (const step of connectionSteps) socket.once(step, beginStep)
      })
      request.end(text)
    })
  }

  /** Fails all pending requests and closes all connections. */
  close(cause: unknown): void {
    for (const fail of [...this.#pending]) fail(cause)
    this.#httpAgent.destroy()
    this.#httpsAgent.destroy()
  }
}

/** After a timeout the host may have vanished, and each idle connection would cost another one. */
function closeIdle({ freeSockets }: HttpAgent): void {
  for (const socket of Object.values(freeSockets).flat()) socket?.destroy()
}

function parseBody(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString())
  } catch {
    return bytes.toString()
  }
}
