/** Reads the JSON of a request, and answers with JSON. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { ConfigError, isPairError, reasonOf } from '../../api/errors.js'
import { decodeText } from '../../config/encoding.js'
import { jsonHeaders } from './streams.js'

/** Undefined if the body is invalid. The request has then been refused. */
export async function readJson(
  response: ServerResponse,
  maxBytes: number,
): Promise<{ value: unknown } | undefined> {
  const request: IncomingMessage = response.req
  const refuse = (status: number, message: string) => void sendJson(response, status, { message })
  // Another site cannot send this content type without a CORS preflight.
  if (!request.headers['content-type']?.startsWith('application/json'))
    return refuse(415, 'the body must be application/json')
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of request) {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes > maxBytes) break
  }
  if (bytes > maxBytes) return refuse(400, `the body is too large: at most ${maxBytes} bytes`)
  try {
    return { value: JSON.parse(decodeText(Buffer.concat(chunks)).text) }
  } catch {
    return refuse(400, 'the body must be a JSON object')
  }
}

export function sendJson(response: ServerResponse, status: number, body: unknown): void {
  if (response.headersSent) return void response.end()
  response.writeHead(status, jsonHeaders).end(`${JSON.stringify(body)}\n`)
}

/** An invalid request becomes a 400 response, another `PairError` a 409, and the rest a 500. */
export function sendError(response: ServerResponse, error: unknown): void {
  const code = isPairError(error) ? error.code : undefined
  const status = error instanceof ConfigError || code === 'ERR_HOTPAIR_TABLE_KEY' ? 400 : 409
  sendJson(response, code === undefined ? 500 : status, { code, message: reasonOf(error) })
}
