/**
 * Finds free loopback ports for the demo and the tests.
 *
 * A restarted member needs its old ports. They are therefore chosen below the ephemeral range (from
 * 32,768 on Linux), where an outgoing connection could take one while the member is down.
 *
 * A chosen port looks free until it is opened. To keep concurrent callers from choosing it too, it
 * is reserved by binding the same port number on another loopback address.
 */

import { createSocket, type Socket } from 'node:dgram'
import { createServer } from 'node:net'

export interface Address {
  readonly host: string
  readonly port: number
}

export function onLoopback(port: number): Address {
  return { host: '127.0.0.1', port }
}

const minPort = 15_000
const maxPort = 32_000

/** Reservations are bound to this address, so that the ports stay free on 127.0.0.1. */
const reservationHost = '127.0.0.77'
/** Enough for about 25 pairs. Older reservations are released, as a process may run for hours. */
const maxReservations = 100
const reservations: Socket[] = []

/** Returns the first of `count` consecutive ports that are free for TCP and UDP. */
export async function freePorts(count: number, portsInUse: readonly number[]): Promise<number> {
  for (let attempt = 0; attempt < 200; attempt++) {
    const first = minPort + Math.floor(Math.random() * (maxPort - minPort))
    const ports = Array.from({ length: count }, (_, index) => first + index)
    if (ports.some((port) => portsInUse.some((other) => Math.abs(other - port) < count))) continue
    // Reserve before probing: a probe binds the port briefly, which could disturb its owner.
    if (!(await reserve(ports))) continue
    const free = await Promise.all(ports.flatMap((port) => [isFreeTcp(port), isFreeUdp(port)]))
    if (!free.includes(false)) return first
  }
  throw new Error(`cannot find ${count} consecutive free ports from ${minPort} to ${maxPort}`)
}

/** Returns false if one of the ports is already reserved. */
async function reserve(ports: readonly number[]): Promise<boolean> {
  for (const port of ports) {
    const socket = createSocket('udp4').unref()
    const isTaken = await new Promise<boolean>((resolve) => {
      // Only Linux can bind all of 127.0.0.0/8. Elsewhere, ports are not reserved.
      socket.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'EADDRINUSE'))
      socket.bind(port, reservationHost, () => resolve(false))
    })
    reservations.push(socket)
    if (isTaken) return false
  }
  for (const old of reservations.splice(0, reservations.length - maxReservations)) old.close()
  return true
}

function isFreeTcp(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
}

function isFreeUdp(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4')
    socket.once('error', () => resolve(false))
    socket.bind(port, '127.0.0.1', () => socket.close(() => resolve(true)))
  })
}
