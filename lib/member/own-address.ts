/** Waits for a name of this host. A new container's DNS record may be missing or stale at first. */

import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { networkInterfaces } from 'node:os'
import { NativeError, reasonOf } from '../api/errors.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { attempt } from '../util/attempt.js'
import { millis } from '../util/branded.js'
import { type Address, formatAddress } from '../util/net.js'

/** The wait of the commands: twice the 30 s for which cluster DNS usually caches a record. */
export const commandAddressWaitMs = 60_000

const retryMs = millis(500)

/** No IP address matches: the last label of a host name is not a number. */
const hostName = /^(?:[\w-]{1,63}\.)*(?!\d+\.?$)[\w-]{1,63}\.?$/

export interface AddressWait {
  readonly addressWaitMs: number
  /** Called once per address, if the first lookup does not give a local one. */
  readonly onAddressWait?: ((message: string) => void) | undefined
  readonly signal?: AbortSignal | undefined
}

/**
 * Replaces the name in `address` by an IP address of this host. Anything but a well-formed name is
 * returned as it is, as is everything if the wait is 0. Rejects with `ERR_HOTPAIR_ADDRESS` after
 * the wait, or with the reason of `signal`.
 */
export async function waitForOwnAddress(
  address: Address,
  { addressWaitMs, onAddressWait, signal }: AddressWait,
  clock: ClockPort,
): Promise<Address> {
  if (addressWaitMs === 0 || !hostName.test(address.host)) return address
  signal?.throwIfAborted()
  const name = formatAddress(address)
  const ended = new AbortController()
  let problem: string | undefined
  let retry: Timer | undefined
  let deadline: Timer | undefined
  return await new Promise<Address>((resolve, reject) => {
    signal?.addEventListener('abort', () => reject(signal.reason), { signal: ended.signal })
    deadline = clock.setTimer(millis(addressWaitMs), () => {
      const text = `${name} ${problem ?? 'cannot be resolved: no name server has answered'}`
      const message = `the address ${text} (waited ${addressWaitMs} ms)`
      reject(new NativeError('ERR_HOTPAIR_ADDRESS', message))
    })
    const look = async (): Promise<void> => {
      const found = await findLocal(address.host)
      if (ended.signal.aborted) return
      if ('ip' in found) return resolve({ host: found.ip, port: address.port })
      const limit = `${addressWaitMs / 1_000} s`
      if (!problem) onAddressWait?.(`waiting up to ${limit} for ${name}, which ${found.problem}`)
      problem = found.problem
      retry = clock.setTimer(retryMs, () => void look().catch(reject))
    }
    look().catch(reject)
  }).finally(() => {
    ended.abort()
    retry?.clear()
    deadline?.clear()
  })
}

/** False if unknown: listing interfaces needs a free descriptor and AF_NETLINK, which a sandbox may deny. */
export function isInterfaceAddress(ip: string): boolean {
  const interfaces = Object.values(attempt(networkInterfaces) ?? {}).flat()
  return interfaces.some((each) => each?.address === ip)
}

async function findLocal(host: string): Promise<{ ip: string } | { problem: string }> {
  try {
    const found = await lookup(host, { all: true })
    for (const { address, family } of found) {
      if (await isLocal(address, family)) return { ip: address }
    }
    const ips = found.map(({ address }) => address).join(', ')
    return { problem: `resolves to ${ips}, not to an address of this host` }
  } catch (error) {
    return { problem: `cannot be resolved: ${reasonOf(error)}` }
  }
}

/** Only a bind knows of local routes and `ip_nonlocal_bind`. Other errors are left to the listener. */
function isLocal(address: string, family: number): Promise<boolean> {
  const socket = createSocket(family === 6 ? 'udp6' : 'udp4')
  return new Promise<boolean>((resolve) => {
    socket.on('error', ({ code }: NodeJS.ErrnoException) =>
      resolve(code !== 'EADDRNOTAVAIL' && code !== 'EAFNOSUPPORT'),
    )
    socket.bind({ address, port: 0, exclusive: true }, () => resolve(true))
  }).finally(() => socket.close())
}
