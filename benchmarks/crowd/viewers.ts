/** A process in which each viewer follows its own tasks, and which times a write until its viewer has it. */

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'hotpair/client'
import type { tableStore } from '../service/table-store.js'
import { serve } from '../support/serve.js'

export interface Audience {
  readonly viewers: number
  readonly isLive: boolean
  readonly writes: number
}

const tasksPerUser = 10
const viewersPerClient = 1_000
const writeEveryMs = 10
/** A prime, so that the writes visit all viewers in a scattered order. */
const stride = 7_919

let endpoints: readonly string[]
let revision = 0
const open = () => connect<typeof tableStore>({ endpoints, timeoutMs: 120_000 })

async function measure({ viewers, isLive, writes }: Audience): Promise<number[]> {
  const writer = await open()
  const clients = [writer]
  const waiting = new Map<number, () => void>()
  const next = (user: number) => new Promise<void>((resolve) => waiting.set(user, resolve))
  for (let first = 0; first < viewers; first += viewersPerClient) {
    const client = await open()
    const follow = async (user: number) => {
      const updates = isLive
        ? client.live('tasksOf', user)
        : client.watch(`user/${user}`, { query: 'tasksOf', args: user })
      for await (const _ of updates) waiting.get(user)?.()
    }
    const length = Math.min(viewersPerClient, viewers - first)
    clients.push(client)
    await Promise.all(
      Array.from({ length }, (_, at) => Promise.race([next(first + at), follow(first + at)])),
    )
  }
  const times: number[] = []
  while (times.length < writes) {
    const user = (++revision * stride) % viewers
    const task = { id: tasksPerUser * user, user, revision }
    const began = performance.now()
    await Promise.all([
      next(user).then(() => times.push(performance.now() - began)),
      writer.call(isLive ? 'save' : 'saveAndPublish', task),
      sleep(writeEveryMs),
    ])
  }
  await Promise.all(clients.map((client) => client.close()))
  return times
}

serve({
  async fill(given: { endpoints: readonly string[]; users: number }) {
    endpoints = given.endpoints
    const client = await open()
    const save = (_: unknown, id: number) =>
      client.call('save', { id, user: Math.floor(id / tasksPerUser), revision })
    await Promise.all(Array.from({ length: tasksPerUser * given.users }, save))
    await client.close()
  },
  measure,
})
