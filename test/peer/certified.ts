/** Test helpers for links with certificates. */

import { connect, createServer, type Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import type { Test } from 'tap'
import type { CertificateOption } from '#lib/api/options.js'
import { type CertificateConfig, parseCertificateOption } from '#lib/config/certificate.js'
import { Certificates } from '#lib/peer/certificates.js'
import type { PeerOptions } from '#lib/peer/peer.js'
import { PreSharedKeys, type Secured, secureAsDialer, secureAsListener } from '#lib/peer/tls.js'
import { systemClock } from '#lib/runtime/clock.js'
import type { MemberId } from '#lib/util/branded.js'
import { secret } from './party.js'

const address = { host: '127.0.0.1', port: 7_400 }
const addresses = { self: [address], peer: [address] }

/** `Party` options as `openMember` would build them. `changes` bypasses option validation. */
export function certified(
  member: MemberId,
  option: CertificateOption,
  changes: Partial<CertificateConfig> = {},
): Partial<PeerOptions> {
  const choice = parseCertificateOption(option, { member, addresses, hasSecret: true })
  if (choice === undefined) throw new Error('there is no certificate')
  const peer = member === 'a' ? 'b' : 'a'
  const options = { peer, clock: systemClock, onFault: () => {} } as const
  const certificates = new Certificates({ ...choice, ...changes }, options)
  return { secrets: [secret], certificates }
}

/** Secures a raw socket with the pair's secret, without using `Peer`. */
export async function withSecret(socket: Socket, side: 'dialer' | 'listener'): Promise<TLSSocket> {
  const secureAs = side === 'dialer' ? secureAsDialer : secureAsListener
  const outcome = await new Promise<Secured | string>((done) => {
    secureAs(socket, new PreSharedKeys([secret], 'line-4'), done)
  })
  if (typeof outcome === 'string') throw new Error(`the secret did not open it: ${outcome}`)
  outcome.socket.on('error', () => {})
  return outcome.socket
}

/**
 * Starts a relay to `port` that has the secret and terminates TLS on both sides. Returns its port.
 */
export async function startRelay(t: Test, port: number): Promise<number> {
  const open = new Set<Socket>()
  const server = createServer((near) => {
    const far = connect({ port, host: '127.0.0.1' })
    for (const each of [near, far]) {
      open.add(each)
      each.on('error', () => {})
    }
    void Promise.all([withSecret(near, 'listener'), withSecret(far, 'dialer')]).then(
      ([toDialer, toListener]) => {
        toDialer.pipe(toListener)
        toListener.pipe(toDialer)
      },
      () => near.destroy(),
    )
  })
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
  t.teardown(() => {
    for (const socket of open) socket.destroy()
    server.close()
  })
  const place = server.address()
  if (place === null || typeof place === 'string') throw new Error('the relay has no port')
  return place.port
}
