/**
 * The floor for a takeover with unit processes: the same four processes and the same notification
 * path (kernel, unit, heartbeat, unit, event loop), followed by one write to the sink.
 *
 * It has no role state machine, replication or inputs, so any time above it is hotpair's own.
 */

import { randomBytes } from 'node:crypto'
import { connect, type Socket } from 'node:net'
import { parseMemberOptions } from '#lib/config/index.js'
import { openMemberHeartbeat } from '#lib/member/heartbeat.js'
import { Keeper } from '#lib/member/keeper.js'
import type { HeartbeatPort } from '#lib/ports/heartbeat.js'
import { epochOf, incarnationOf, type MemberId } from '#lib/util/branded.js'
import { encodePresence } from '#lib/wire/presence.js'
import { serve, tell } from '../support/serve.js'
import { pack } from './wire.js'

export interface BareUnitOrder {
  readonly worldPort: number
  readonly self: MemberId
  readonly members: Readonly<Record<MemberId, string>>
  /** The primary's epoch at the start. A standby takes over with the next one. */
  readonly epoch: number
  readonly isPrimary: boolean
  readonly heartbeatMs: number
  readonly windowMs: number
}

export interface BareUnitReport {
  readonly isPrimary: boolean
  /** Whether the peer's heartbeats arrive. */
  readonly isPaired: boolean
  readonly epoch: number
  readonly unitPid: number
}

const host = '127.0.0.1'
let heartbeat: (HeartbeatPort & { readonly unitPid: number }) | undefined
let world: Socket
let epoch = 0
let isPrimary = false
let isPaired = false

function report(): void {
  const unitPid = heartbeat?.unitPid ?? 0
  tell({ isPrimary, isPaired, epoch, unitPid } satisfies BareUnitReport)
}

function announce(): void {
  heartbeat?.announce(
    encodePresence({
      role: isPrimary ? 'primary' : 'standby',
      mode: isPrimary ? 'paired' : undefined,
      isBlank: false,
      epoch: epochOf(epoch),
      history: undefined,
      draw: 0n,
      drawEcho: 0n,
      inSync: undefined,
      renounced: epochOf(0),
      claimed: epochOf(0),
      askRenounce: epochOf(0),
      lost: undefined,
      weight: undefined,
      settings: 1n,
    }),
  )
}

function checkPeer(): void {
  const view = heartbeat?.view()
  if (view === undefined) return
  const isGone = view.verdict === 'process-gone'
  if (isGone && !isPrimary && isPaired) {
    epoch += 1
    world.write(pack(1, () => [epoch, 0]))
    isPrimary = true
    announce()
    report()
  }
  const isHeard = view.peerIncarnation !== 0n && view.verdict === 'none'
  if (isHeard === isPaired) return
  isPaired = isHeard
  report()
}

function dial(port: number): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port, host, noDelay: true }, () => resolve(socket))
    socket.once('error', reject)
  })
}

async function open(order: BareUnitOrder): Promise<void> {
  Keeper.acquire()
  world = await dial(order.worldPort)
  world.on('error', () => {})
  world.write(pack(1, () => [0, process.pid]))
  const { self: member, members, heartbeatMs, windowMs } = order
  const config = parseMemberOptions({
    ...{ pair: 'bench-bare', member, members, heartbeatMs, windowMs },
    arbiter: 'none',
    unit: 'process',
    app: { init: () => ({}), process: () => {}, deliver: () => {} },
  })
  const incarnation = incarnationOf(randomBytes(8).readBigUInt64LE() | 1n)
  const stuck = (error: unknown) => {
    throw error
  }
  const owner = { ring: checkPeer, moved: () => {}, stuck }
  heartbeat = await openMemberHeartbeat(config, incarnation, { self: [host], peer: [host] }, owner)
  ;({ epoch, isPrimary } = order)
  announce()
  report()
  checkPeer()
}

serve({ open })
