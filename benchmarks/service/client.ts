/** The client process: the same loads through `hotpair/client` or through ioredis. */

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { connect } from 'hotpair/client'
import { Redis } from 'ioredis'
import { confirmedWrites } from '../data/redis-batches.js'
import { type Block, nextKey, pingPong, pipeline, steadily, value } from '../data/work.js'
import { serve } from '../support/serve.js'
import { feeAccount, nextPayment, type Payment, payScript } from './payment.js'
import type { store } from './store.js'

const connectionCount = 16
const retryMs = 5
const callsAfterKill = 100

let set: () => Promise<unknown>
let pay: () => Promise<unknown>
let get: () => Promise<unknown>
let scan: () => Promise<unknown>
let transfer: (entries: number) => Promise<unknown>
let endpoints: readonly string[] = []
let stopCalling: () => Promise<number>

/** Half of the clients vanish without closing their sessions, as a killed process does. */
async function shortLived(isVanishing: boolean): Promise<void> {
  const sockets: Socket[] = []
  const track = (message: unknown) => sockets.push((message as { socket: Socket }).socket)
  subscribe('net.client.socket', track)
  const connecting = connect<typeof store>({ endpoints })
  unsubscribe('net.client.socket', track)
  const client = await connecting
  await client.call('set', { key: nextKey(), value })
  if (isVanishing) for (const socket of sockets) socket.destroy()
  await client.close()
}

serve({
  async hotpair(addresses: readonly string[]) {
    endpoints = addresses
    const client = await connect<typeof store>({ endpoints, timeoutMs: 600_000 })
    set = () => client.call('set', { key: nextKey(), value })
    pay = () => client.call('pay', nextPayment())
    get = () => client.query('get', nextKey())
    scan = () => client.query('scan')
    const any = (entries: number) => Math.floor(Math.random() * entries)
    transfer = (entries) =>
      client.call('transfer', { from: any(entries), to: any(entries), amount: 1 })
  },
  async redis(port: number) {
    const write = confirmedWrites<string>(port, (batch, key) => batch.set(key, value))
    set = () => write(nextKey())
    const reader = new Redis(port, '127.0.0.1', { lazyConnect: true, enableAutoPipelining: true })
    get = () => reader.get(nextKey())
    const script = String(await reader.script('LOAD', payScript))
    const run = confirmedWrites<Payment>(port, (batch, { from, to, amount }) =>
      batch.evalsha(script, 3, from, to, feeAccount, amount),
    )
    pay = () => run(nextPayment())
  },
  /** After a failover there is no replica to wait for, so these writes have no `WAIT`. */
  sentinel(ports: readonly number[]) {
    const redis = new Redis({
      sentinels: ports.map((port) => ({ host: '127.0.0.1', port })),
      name: 'bench',
      failoverDetector: true,
      maxRetriesPerRequest: null,
      retryStrategy: () => retryMs,
      sentinelRetryStrategy: () => retryMs,
      // By default it waits 2 s for a frozen primary to close the connection.
      disconnectTimeout: retryMs,
    })
    redis.on('error', () => {})
    set = () => redis.set(nextKey(), value)
  },
  ping: ({ count, bytes }: Block) => pingPong(() => set(), count, bytes),
  stream: (block: Block) => pipeline(() => set(), block.count, block),
  payment: ({ count, bytes }: Block) => pingPong(() => pay(), count, bytes),
  payments: (block: Block) => pipeline(() => pay(), block.count, block),
  get: ({ count, bytes }: Block) => pingPong(() => get(), count, bytes),
  gets: (block: Block) => pipeline(() => get(), block.count, block),
  scan: ({ count, bytes }: Block) => pingPong(() => scan(), count, bytes),
  transfers: (block: Block & { entries: number }) =>
    pipeline(() => transfer(block.entries), block.count, block),
  /** Signals `pid` during a call, and returns the longest that a call then took, in milliseconds. */
  async pause({ pid, fault }: { pid: number; fault: NodeJS.Signals }) {
    let longest = 0
    for (let index = 0; index < callsAfterKill; index++) {
      const began = performance.now()
      const call = set()
      if (index === 0) process.kill(pid, fault)
      await call
      longest = Math.max(longest, performance.now() - began)
    }
    return longest
  },
  /** Kills `pid` during a call, and returns when it did so and when the reply came. */
  async kill(pid: number) {
    const call = set()
    const killedAt = process.hrtime.bigint()
    process.kill(pid, 'SIGKILL')
    await call
    return [killedAt, process.hrtime.bigint()]
  },
  startCalling(perSecond: number) {
    stopCalling = steadily(() => set(), perSecond)
  },
  stopCalling: () => stopCalling(),
  async clients(count: number) {
    let started = 0
    const work = async () => {
      while (started < count) await shortLived(started++ % 2 === 0)
    }
    await Promise.all(Array.from({ length: connectionCount }, work))
  },
})
