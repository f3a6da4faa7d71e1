/** A member process whose inputs and outputs are timed from outside. It answers each input. */

import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { serialize } from 'node:v8'
import { type Member, type MemberOptions, type Output, openMember } from 'hotpair'
import { createOrders, type Orders, updateOrder } from '../support/orders.js'
import { serve, tell } from '../support/serve.js'
import { block, holdBallast, litter, throwAt } from './own-faults.js'
import { confirmedKind, onPackets, pack } from './wire.js'

export interface OpenOrder {
  readonly worldPort: number
  /** Memory that this process holds besides, touched. */
  readonly ballastMiB: number
  /** The size of the initial state. */
  readonly entries: number
  readonly options: Omit<MemberOptions<Orders>, 'app'>
}

/** What a member tells of itself. */
export interface MemberReport {
  readonly role: string
  readonly mode: string | undefined
  readonly epoch: number
  /** Verdicts on the other member so far, how many of each, `alive` left out. */
  readonly verdicts: Readonly<Record<string, number>>
  readonly takeovers: number
  /** The process of its unit; 0 where that is this one. */
  readonly unitPid: number
  /** 0 without a keeper. */
  readonly keeperPid: number
}

const reportDelayMs = 5
/** Outputs of an input without a source, with which `pileUp` builds a backlog. */
const outputsPerBurst = 1_000

let world: Socket | undefined
let member: Member<Orders> | undefined
const verdicts: Record<string, number> = {}
let takeovers = 0
const waiting: { readonly number: number; resolve(): void }[] = []

function dial(port: number): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true }, () => resolve(socket))
    socket.on('error', reject)
  })
}

function confirmed(number: number): void {
  while (waiting[0] !== undefined && waiting[0].number <= number) waiting.shift()?.resolve()
}

function deliver(socket: Socket, { epoch, data }: Output): Promise<void> {
  const number = Buffer.from(data.buffer, data.byteOffset).readUIntLE(0, 6)
  return new Promise((resolve) => {
    waiting.push({ number, resolve })
    socket.write(pack(1, () => [epoch, number]))
  })
}

async function open({ worldPort, ballastMiB, entries, options }: OpenOrder): Promise<void> {
  holdBallast(ballastMiB)
  const socket = await dial(worldPort)
  world = socket
  const opened = await openMember<Orders>({
    ...options,
    app: {
      init: () => createOrders(entries),
      process(orders, { frameNo, source, data }, ctx) {
        updateOrder(orders, frameNo)
        const count = source === undefined ? outputsPerBurst : 1
        for (let index = 0; index < count; index++) ctx.send(data)
      },
      deliver: (output) => deliver(socket, output),
    },
  })
  member = opened
  const tellStatus = () => {
    const { role, mode, epoch, unit, keeper } = opened.status()
    const pids = { unitPid: unit.place === 'process' ? unit.pid : 0, keeperPid: keeper.pid ?? 0 }
    tell({ role, mode, epoch, verdicts, takeovers, ...pids } satisfies MemberReport)
  }
  // Reports are not part of what is measured, so they wait until a takeover is over.
  const report = () => void setTimeout(tellStatus, reportDelayMs)
  opened.on('role', report)
  opened.on('mode', report)
  opened.on('verdict', ({ verdict }) => {
    if (verdict !== 'alive') verdicts[verdict] = (verdicts[verdict] ?? 0) + 1
    report()
  })
  opened.on('takeover', () => {
    takeovers++
    report()
  })
  onPackets(socket, (kind, number) => {
    if (kind === confirmedKind) confirmed(number)
    else take(opened, number)
  })
  socket.write(pack(1, () => [0, process.pid]))
}

const inputBytes = 256

// A refusal means that the peer has the input or this member is closing. No figure depends on it.
function take(opened: Member<Orders>, seq: number): void {
  const data = Buffer.alloc(inputBytes)
  data.writeUIntLE(seq, 0, 6)
  opened.receive(data, { source: 'world', seq }).catch(() => {})
}

serve({
  open,
  block,
  litter,
  throwAt,
  /** Produces `count` outputs of 16 bytes. */
  async pileUp(count: number) {
    for (let made = 0; made < count; made += outputsPerBurst)
      await member?.receive(Buffer.alloc(16))
  },
  unsent: () => member?.status().counts.unsent,
  /** Times one `v8.serialize` of the state, in milliseconds. */
  async serialize() {
    const announced = member?.announceBlock({ atMost: 60_000 })
    const began = performance.now()
    const bytes = member?.read((orders) => serialize(orders).length)
    const tookMs = performance.now() - began
    // The garbage collections that follow are not hotpair's.
    await sleep(2 * tookMs)
    announced?.[Symbol.dispose]()
    return { bytes, tookMs }
  },
  async close() {
    await member?.close()
    world?.destroy()
  },
  async switchover() {
    await member?.switchover()
  },
})
