/**
 * Finds a server that answers, before the client package connects. When its own attempt times out
 * before the server's greeting, the package leaves the socket open. Retries against a hung server
 * would use up file descriptors and keep the process alive after `close()`.
 */

import { lookup } from 'node:dns/promises'
import { setMaxListeners } from 'node:events'
import { connect } from 'node:net'
import { hostOf } from '../../util/net.js'

const defaultPort = 4_222

/** Resolves with `servers`, the first one to answer in front. Rejects if none answers in time. */
export async function orderByAnswer(
  servers: readonly string[],
  timeoutMs: number,
): Promise<string[]> {
  const abort = new AbortController()
  setMaxListeners(0, abort.signal)
  const probe = async (server: string) => {
    const { hostname, port } = new URL(`nats://${server}`)
    const addresses = await lookup(hostOf(hostname), { all: true })
    const options = { port: Number(port || defaultPort), timeout: timeoutMs, signal: abort.signal }
    await firstOf(addresses.map(({ address }) => greeting({ ...options, host: address })))
    return server
  }
  try {
    const first = await firstOf(servers.map(probe))
    return [first, ...servers.filter((server) => server !== first)]
  } finally {
    abort.abort()
  }
}

function greeting({
  signal,
  ...options
}: {
  readonly host: string
  readonly port: number
  readonly timeout: number
  readonly signal: AbortSignal
}): Promise<void> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    const socket = connect(options)
    signal.addEventListener('abort', () => socket.destroy())
    socket.once('data', () => resolve())
    socket.on('error', reject)
    socket.once('timeout', () => reject(new Error('timeout')))
    socket.once('close', () => reject(new Error('the server closed the connection')))
  })
}

/** Like `Promise.any`, but rejects with the error of the first attempt. */
function firstOf<Value>(attempts: readonly Promise<Value>[]): Promise<Value> {
  return Promise.any(attempts).catch(({ errors }: AggregateError) => Promise.reject(errors[0]))
}
