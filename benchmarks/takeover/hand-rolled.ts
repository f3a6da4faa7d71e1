/**
 * A typical hand-rolled hot-standby pair. The primary sends heartbeats by `setInterval`, and the
 * standby takes over when the connection closes or is silent for a window.
 *
 * Both read every input. There is no state, replication, acknowledgement, fencing or TLS.
 */

import { connect, createServer, type Socket } from 'node:net'
import { serve, tell } from '../support/serve.js'
import { block, holdBallast, litter } from './own-faults.js'
import { inputKind, onPackets, pack } from './wire.js'

export interface HandRolledOrder {
  readonly worldPort: number
  /** Where this one listens, should it be primary. */
  readonly port: number
  /** The primary; undefined for the first one. */
  readonly primaryPort: number | undefined
  readonly heartbeatMs: number
  readonly windowMs: number
  /** Memory that this process holds besides, touched. */
  readonly ballastMiB: number
}

export interface HandRolledReport {
  readonly isPrimary: boolean
  readonly isPaired: boolean
  readonly takeovers: number
}

let world: Socket
let epoch = 1
let isPrimary = false
let isPaired = false
let takeovers = 0
let standby: Socket | undefined

function report(): void {
  tell({ isPrimary, isPaired, takeovers } satisfies HandRolledReport)
}

function dial(port: number): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true }, () => resolve(socket))
    socket.once('error', reject)
  })
}

function becomePrimary({ port, heartbeatMs }: HandRolledOrder): void {
  isPrimary = true
  createServer({ noDelay: true }, (socket) => {
    standby = socket
    socket.on('error', () => {})
    socket.on('close', () => {
      isPaired = false
      report()
    })
    socket.write(pack(1, () => [epoch, 0]))
    isPaired = true
    report()
  }).listen(port, '127.0.0.1', report)
  setInterval(() => standby?.write(pack(1, () => [epoch, 0])), heartbeatMs)
}

async function follow(order: HandRolledOrder, primaryPort: number): Promise<void> {
  const { heartbeatMs, windowMs } = order
  const primary = await dial(primaryPort)
  let heardAt = performance.now()
  const check = setInterval(() => {
    if (performance.now() - heardAt > windowMs) takeOver()
  }, heartbeatMs)
  const takeOver = () => {
    if (isPrimary) return
    clearInterval(check)
    epoch += 1
    takeovers += 1
    world.write(pack(1, () => [epoch, 0]))
    becomePrimary(order)
    report()
  }
  onPackets(primary, (first) => {
    heardAt = performance.now()
    epoch = first
    if (isPaired) return
    isPaired = true
    report()
  })
  primary.on('error', () => {})
  primary.on('close', takeOver)
}

async function open(order: HandRolledOrder): Promise<void> {
  holdBallast(order.ballastMiB)
  world = await dial(order.worldPort)
  world.on('error', () => {})
  onPackets(world, (kind, number) => {
    if (kind === inputKind && isPrimary) world.write(pack(1, () => [epoch, number]))
  })
  world.write(pack(1, () => [0, process.pid]))
  if (order.primaryPort === undefined) becomePrimary(order)
  else await follow(order, order.primaryPort)
}

serve({ open, block, litter })
