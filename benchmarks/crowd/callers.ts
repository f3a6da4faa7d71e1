/** A process with many connections, each of which makes one command at a time. */

import { connect } from 'hotpair/client'
import { type ChainableCommander, Redis } from 'ioredis'
import pg from 'pg'
import { feeAccount, nextPayment, payScript } from '../service/payment.js'
import type { tableStore } from '../service/table-store.js'
import { nextTransfer, transferSchema, transferScript } from '../service/transfer.js'
import { serve } from '../support/serve.js'

export type Command = 'pay' | 'transfer'

interface Caller {
  call(): Promise<unknown>
  close(): Promise<unknown>
}

const callers: Caller[] = []
let open: () => Promise<Caller>

const inRedis = {
  pay: {
    script: payScript,
    add(batch: ChainableCommander, hash: string) {
      const { from, to, amount } = nextPayment()
      return batch.evalsha(hash, 3, from, to, feeAccount, amount)
    },
  },
  transfer: {
    script: transferScript,
    add(batch: ChainableCommander, hash: string) {
      const { from, to, amount } = nextTransfer()
      return batch.evalsha(hash, 2, from, to, amount)
    },
  },
}

async function openRedis(port: number, command: Command): Promise<Caller> {
  const redis = new Redis(port, '127.0.0.1')
  const { script, add } = inRedis[command]
  const hash = String(await redis.script('LOAD', script))
  return {
    async call() {
      const [done, confirmed] = (await add(redis.pipeline(), hash).wait(1, 0).exec()) ?? []
      if (done?.[0] || confirmed?.[1] !== 1) throw new Error(`Redis replied ${done}, ${confirmed}`)
    },
    close: () => redis.quit(),
  }
}

async function connectPostgres(port: number): Promise<pg.Client> {
  const client = new pg.Client({ host: '127.0.0.1', port, user: 'postgres' })
  await client.connect()
  return client
}

async function openPostgres(port: number): Promise<Caller> {
  const client = await connectPostgres(port)
  return {
    call() {
      const { from, to, amount } = nextTransfer()
      const values = [from, to, amount]
      // A statement with a name is prepared once.
      return client.query({ name: 'transfer', text: 'SELECT transfer($1, $2, $3)', values })
    },
    close: () => client.end(),
  }
}

serve({
  hotpair({ endpoints, command }: { endpoints: readonly string[]; command: Command }) {
    open = async () => {
      const client = await connect<typeof tableStore>({ endpoints, timeoutMs: 60_000 })
      const call =
        command === 'pay'
          ? () => client.call('pay', nextPayment())
          : () => client.call('transfer', nextTransfer())
      return { call, close: () => client.close() }
    }
  },
  redis({ port, command }: { port: number; command: Command }) {
    open = () => openRedis(port, command)
  },
  async postgres(port: number) {
    const client = await connectPostgres(port)
    await client.query(transferSchema).finally(() => client.end())
    open = () => openPostgres(port)
  },
  async connections(count: number) {
    await Promise.all(callers.splice(count).map((each) => each.close()))
    while (callers.length < count) callers.push(await open())
    await Promise.all(callers.map((each) => each.call()))
  },
  /** Returns the commands per second. */
  async run(ms: number) {
    const began = performance.now()
    let count = 0
    const work = async (caller: Caller) => {
      for (; performance.now() < began + ms; count++) await caller.call()
    }
    await Promise.all(callers.map(work))
    return (1_000 * count) / (performance.now() - began)
  },
})
