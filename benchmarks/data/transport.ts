/** Loopback connections for the plain programs: TCP, or TLS 1.3 with hotpair's cipher suite. */

import { once } from 'node:events'
import * as net from 'node:net'
import * as tls from 'node:tls'

export interface Endpoint {
  readonly port: number
  readonly isTls: boolean
}

const host = '127.0.0.1'
const psk = Buffer.alloc(32, 'key')
const suite = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' } as const

export async function listen(
  { port, isTls }: Endpoint,
  use: (socket: net.Socket) => void,
): Promise<void> {
  const server = isTls
    ? tls.createServer({ ...suite, noDelay: true, pskCallback: () => psk }, use)
    : net.createServer({ noDelay: true }, use)
  await once(server.listen(port, host), 'listening')
}

export async function dial({ port, isTls }: Endpoint): Promise<net.Socket> {
  const pskCallback = () => ({ psk, identity: 'bench' })
  const socket = isTls
    ? tls.connect({ ...suite, port, host, pskCallback })
    : net.connect(port, host)
  await once(socket.setNoDelay(true), isTls ? 'secureConnect' : 'connect')
  return socket
}
