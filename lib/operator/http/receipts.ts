/** Learns that a client has read an answer: it then sends another request on that connection, or ends it in order. */

import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

const awaited = new WeakMap<Socket, () => void>()

/** Call for each request, because it confirms the one before. Never settles if the answer may be lost. */
export function receiptOf(response: ServerResponse): Promise<void> {
  const { socket } = response.req
  const confirm = () => awaited.get(socket)?.()
  if (awaited.has(socket)) confirm()
  else socket.once('end', confirm)
  awaited.set(socket, () => {})
  return new Promise((resolve) => response.once('finish', () => awaited.set(socket, resolve)))
}
