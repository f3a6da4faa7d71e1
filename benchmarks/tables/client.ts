/** The client process: the same writes through `hotpair/client` or through ioredis. */

import { type Client, connect } from 'hotpair/client'
import { confirmedWrites } from '../data/redis-batches.js'
import { pipeline, steadily } from '../data/work.js'
import { serve } from '../support/serve.js'
import { anyBelow, createOrder, keyOf } from './rows.js'

interface SteadyLoad {
  readonly rows: number
  readonly perSecond: number
  /** A write's time includes its wait for this process. */
  readonly isFromDue?: boolean
}

const fillRows = 1_000

let client: Client
let set: (index: number) => Promise<unknown>
let fill: (first: number, end: number) => Promise<unknown>
let stop: () => Promise<Float64Array>
let longest = 0

serve({
  async hotpair(endpoints: readonly string[]) {
    void client?.close()
    client = await connect({ endpoints, timeoutMs: 600_000 })
    set = (index) => client.call('set', { key: keyOf(index), order: createOrder() })
    fill = (first, end) => client.call('fill', { first, end })
  },
  redis({ port, replicas }: Record<'port' | 'replicas', number>) {
    const write = confirmedWrites<string>(
      port,
      (batch, key) => batch.set(key, JSON.stringify(createOrder())),
      replicas,
    )
    set = (index) => write(keyOf(index))
    fill = (first, end) =>
      Promise.all(Array.from({ length: end - first }, (_, at) => set(first + at)))
  },
  async fill(rows: number) {
    for (let first = 0; first < rows; first += fillRows)
      await fill(first, Math.min(rows, first + fillRows))
  },
  set: () => set(0),
  sum: () => client.query('sum'),
  size: () => client.query('size'),
  start({ rows, perSecond, isFromDue }: SteadyLoad) {
    const times: number[] = []
    const end = steadily(async (dueAt) => {
      const began = isFromDue ? dueAt : performance.now()
      await set(anyBelow(rows))
      const ms = performance.now() - began
      times.push(ms)
      longest = Math.max(longest, ms)
    }, perSecond)
    stop = () => end().then(() => Float64Array.from(times))
  },
  /** The longest write that has ended since the last such request. */
  takeLongest() {
    const ms = longest
    longest = 0
    return ms
  },
  /** Returns how many milliseconds each write has taken. */
  stop: () => stop(),
  transfers({ rows, count }: Record<'rows' | 'count', number>) {
    const transfer = () =>
      client.call('transfer', { from: keyOf(anyBelow(rows)), to: keyOf(anyBelow(rows)) })
    return pipeline(transfer, count, { bytes: 8, depth: 1_024 })
  },
})
