/** A process with many connections, each of which makes one command at a time. */

import { connect } from 'hotpair/client'
import { Redis } from 'ioredis'
import { feeAccount, nextPayment, payScript } from '../service/payment.js'
import type { store } from '../service/store.js'
import { serve } from '../support/serve.js'

interface Caller {
  pay(): Promise<unknown>
  close(): Promise<unknown>
}

const callers: Caller[] = []
let open: () => Promise<Caller>

async function openRedis(port: number): Promise<Caller> {
  const redis = new Redis(port, '127.0.0.1')
  const script = String(await redis.script('LOAD', payScript))
  return {
    async pay() {
      const { from, to, amount } = nextPayment()
      const batch = redis.pipeline().evalsha(script, 3, from, to, feeAccount, amount)
      const [paid, confirmed] = (await batch.wait(1, 0).exec()) ?? []
      if (paid?.[0] || confirmed?.[1] !== 1) throw new Error(`Redis replied ${paid}, ${confirmed}`)
    },
    close: () => redis.quit(),
  }
}

serve({
  hotpair(endpoints: readonly string[]) {
    open = async () => {
      const client = await connect<typeof store>({ endpoints, timeoutMs: 60_000 })
      return { pay: () => client.call('pay', nextPayment()), close: () => client.close() }
    }
  },
  redis(port: number) {
    open = () => openRedis(port)
  },
  async connections(count: number) {
    await Promise.all(callers.splice(count).map((each) => each.close()))
    while (callers.length < count) callers.push(await open())
    await Promise.all(callers.map((each) => each.pay()))
  },
  /** Returns the commands per second. */
  async run(ms: number) {
    const began = performance.now()
    let count = 0
    const work = async (caller: Caller) => {
      for (; performance.now() < began + ms; count++) await caller.pay()
    }
    await Promise.all(callers.map(work))
    return (1_000 * count) / (performance.now() - began)
  },
})
