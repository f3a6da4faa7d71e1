/** Addresses and listening sockets, for every server of this package. */

import type { Server, Socket } from 'node:net'
import { NativeError } from '../api/errors.js'

export interface Address {
  /** A host name or an IP address. */
  readonly host: string
  readonly port: number
}

/** `host:port`, with an IPv6 host in brackets. */
export function formatAddress({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** Strips the port, and the brackets of an IPv6 address. */
export function hostOf(authority: string): string {
  return /^\[(.+)\](?::\d+)?$/.exec(authority)?.[1] ?? authority.replace(/:\d+$/, '')
}

/** With the actual port where 0 was configured. Undefined unless `server` listens on TCP. */
export function boundAddress(server: Server): Address | undefined {
  const bound = server.address()
  if (bound === null || typeof bound === 'string') return undefined
  return { host: bound.address, port: bound.port }
}

/**
 * `name` describes the address in an error. Rejects with `ERR_HOTPAIR_ADDRESS` or
 * `ERR_HOTPAIR_ADDRESS_IN_USE`. Later errors concern single failed accepts, and are ignored.
 * The host `::` means every address of both IP versions, or of IPv4 if the kernel has no IPv6.
 */
export function listen(server: Server, address: Address, name: string): Promise<void> {
  let { host, port } = address
  return new Promise((resolve, reject) => {
    server.on('error', (cause: NodeJS.ErrnoException) => {
      if (host === '::' && cause.code === 'EAFNOSUPPORT') {
        host = '0.0.0.0'
        return void server.listen({ host, port, exclusive: true }, resolve)
      }
      const isInUse = cause.code === 'EADDRINUSE'
      const code = isInUse ? 'ERR_HOTPAIR_ADDRESS_IN_USE' : 'ERR_HOTPAIR_ADDRESS'
      const text = isInUse
        ? `${name} is in use; stop the process that holds it, or choose another`
        : `cannot listen on ${name}: ${cause.message}`
      reject(new NativeError(code, text, { cause }))
    })
    server.listen({ host, port, exclusive: true }, resolve)
  })
}

/**
 * The option `onread`, which Node.js lacks for accepted sockets and for TLS on an existing one. The
 * stream must hold no data. If the internals of Node.js differ, `data` events continue instead.
 */
export function readIntoOneBuffer(
  socket: Socket,
  buffer: Uint8Array,
  onRead: (length: number) => void,
): void {
  const handle: { useUserBuffer?(buffer: Uint8Array): void } | null = Reflect.get(socket, '_handle')
  const [bufferKey, callbackKey] = ['kBuffer', 'kBufferCb'].map((name) =>
    Object.getOwnPropertySymbols(socket).find(({ description }) => description === name),
  )
  if (!bufferKey || !callbackKey || typeof handle?.useUserBuffer !== 'function') return
  Object.assign(socket, { [bufferKey]: buffer, [callbackKey]: onRead })
  handle.useUserBuffer(buffer)
}
