/** One member of the measured service. */

import { GCProfiler, serialize } from 'node:v8'
import type { Member } from 'hotpair'
import { openService, type ServiceOptions } from 'hotpair/service'
import { type Block, nextKey, pingPong, value } from '../data/work.js'
import { serve } from '../support/serve.js'
import { settings, store } from './store.js'
import { tableStore } from './table-store.js'

interface Server {
  readonly member: Member<unknown>
  readonly httpAddress: string | undefined
  call(name: 'set', entry: Record<'key' | 'value', string>): Promise<unknown>
}

let member: Member<unknown> | undefined
let set: () => Promise<unknown>
let differs: Promise<void> | undefined
let httpAddress: string | undefined
let roleChanges = 0
const profiler = new GCProfiler()

serve({
  async open(options: ServiceOptions) {
    const server: Server = settings.hasTables
      ? await openService(tableStore, {
          ...options,
          canWatch: () => true,
        })
      : await openService(store, options)
    member = server.member
    httpAddress = server.httpAddress
    member.on('role', () => roleChanges++)
    set = () => server.call('set', { key: nextKey(), value })
    differs = new Promise((resolve) => {
      member?.on('fault', ({ error }) => error.code === 'ERR_HOTPAIR_RESULTS_DIFFER' && resolve())
    })
  },
  ping: ({ count, bytes }: Block) => pingPong(() => set(), count, bytes),
  cpuMs: () => (process.cpuUsage().user + process.cpuUsage().system) / 1_000,
  httpAddress: () => httpAddress,
  roleChanges: () => roleChanges,
  watchCollections: () => profiler.start(),
  fullCollections: () =>
    profiler.stop().statistics.filter(({ gcType }) => gcType === 'MarkSweepCompact').length,
  /** Keeps the event loop and a CPU busy, as a garbage collection does. */
  block(ms: number) {
    const end = performance.now() + ms
    while (performance.now() < end);
  },
  differs: () => differs,
  switchover: (deadlineMs: number) => member?.switchover({ deadlineMs }),
  /** Returns the time of one serialization in milliseconds. */
  serialize() {
    const block = member?.announceBlock({ atMost: 120_000 })
    const began = performance.now()
    member?.read(serialize)
    block?.[Symbol.dispose]()
    return performance.now() - began
  },
  async paired() {
    await member?.until('paired')
    return member?.role
  },
  /** The live heap and buffers in MiB. Needs `--expose-gc`. */
  async memory() {
    // Buffers are freed in the turn after a collection.
    for (let round = 0; round < 3; round++) await new Promise((done) => setImmediate(done, gc?.()))
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    return (heapUsed + arrayBuffers) / 2 ** 20
  },
})
