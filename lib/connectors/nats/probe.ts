/**
 * Finds a server that answers, and whether it expects TLS first, before the client package connects.
 *
 * When the package's own attempt times out before the server's greeting, it leaves the socket open.
 * Retries against a hung server would use up file descriptors and keep the process alive.
 */

import { lookup } from 'node:dns/promises'
import { setMaxListeners } from 'node:events'
import { connect, isIP, type Socket } from 'node:net'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { reasonOf } from '../../api/errors.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import { hostOf } from '../../util/net.js'
import { isCertificateError } from '../options.js'

const defaultPort = 4_222
/** A server that is silent for so long is also tried with TLS, which others would log as an error. */
const tlsAfterMs = millis(250)

interface Answer {
  /** The first one to answer is in front. */
  readonly servers: string[]
  /** It greets only after a TLS handshake: it has `handshake_first`, or is behind a TLS proxy. */
  readonly isTlsFirst: boolean
}

interface Target {
  readonly host: string
  readonly port: number
  readonly timeout: number
}

/** Rejects if no server answers in time. */
export async function orderByAnswer(
  servers: readonly string[],
  timeoutMs: number,
  tls: ConnectionOptions = {},
): Promise<Answer> {
  const abort = new AbortController()
  setMaxListeners(0, abort.signal)
  const probe = async (server: string): Promise<Answer> => {
    const { hostname, port } = new URL(`nats://${server}`)
    const name = hostOf(hostname)
    const addresses = await lookup(name, { all: true })
    const target = { port: Number(port || defaultPort), timeout: timeoutMs }
    const named = isIP(name) ? tls : { ...tls, servername: name }
    const isTlsFirst = await firstOf(
      addresses.map(({ address }) => expectsTls({ ...target, host: address }, named, abort.signal)),
    )
    return { servers: [server, ...servers.filter((other) => other !== server)], isTlsFirst }
  }
  try {
    return await firstOf(servers.map(probe))
  } finally {
    abort.abort()
  }
}

function expectsTls(target: Target, tls: ConnectionOptions, signal: AbortSignal): Promise<boolean> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    const tryTls = async () => {
      try {
        await greeting(connectTls({ ...tls, ...target }), signal)
        resolve(true)
      } catch (cause) {
        const text = `the server expects TLS first (handshake_first): ${reasonOf(cause)}`
        if (isCertificateError(cause)) reject(new Error(text, { cause }))
      }
    }
    let secured: Promise<void> | undefined
    const socket = connect(target, () => {
      const timer = systemClock.setTimer(tlsAfterMs, () => {
        if (!signal.aborted) secured = tryTls()
      })
      socket.once('close', () => timer.clear())
    })
    greeting(socket, signal).then(
      () => resolve(false),
      (error) => Promise.resolve(secured).then(() => reject(error)),
    )
  })
}

function greeting(socket: Socket, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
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
