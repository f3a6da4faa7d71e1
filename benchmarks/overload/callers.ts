/** The clients of `overload`, which make the load and take the times. */

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from 'hotpair/client'
import { connect as connectWeb } from 'hotpair/web'
import { serve } from '../support/serve.js'

export interface Setup {
  readonly transport: 'client' | 'web'
  readonly method: 'call' | 'query'
  readonly endpoints: readonly string[]
  readonly clientCount: number
  readonly timeoutMs: number | undefined
  readonly workMs: number
}

export interface Phase {
  readonly perSecond: number
  readonly ms: number
}

/** In milliseconds since the first phase began. */
export interface Sample {
  readonly dueAt: number
  readonly endedAt: number
  readonly isAnswered: boolean
}

/** Enough to keep a member busy. */
const peakConcurrency = 32

const clients: Client[] = []
let call: (isPatient?: boolean) => Promise<boolean>

serve({
  async connect({ transport, method, endpoints, clientCount, timeoutMs, workMs }: Setup) {
    while (clients.length < clientCount)
      clients.push(await (transport === 'web' ? connectWeb : connect)({ endpoints }))
    let turn = 0
    call = async (isPatient) => {
      try {
        await clients[turn++ % clientCount]?.[method](
          method,
          workMs,
          isPatient ? {} : { timeoutMs },
        )
        return true
      } catch (error) {
        if (/_(OVERLOADED|TIMEOUT)$/.test(Object(error).code)) return false
        throw error
      }
    }
  },
  /** Answers per second in a closed loop. */
  async peak(ms: number) {
    const start = performance.now()
    let count = 0
    const loop = async () => {
      while (performance.now() < start + ms) if (await call(true)) count += 1
    }
    await Promise.all(Array.from({ length: peakConcurrency }, loop))
    return (1_000 * count) / (performance.now() - start)
  },
  /** An open loop: each call is made when it is due, whatever has become of the others. */
  async offer(phases: readonly Phase[]): Promise<Sample[]> {
    const start = performance.now()
    const samples: Promise<Sample>[] = []
    let phaseAt = 0
    for (const { perSecond, ms } of phases) {
      for (let dueAt = phaseAt; dueAt < phaseAt + ms; dueAt += 1_000 / perSecond) {
        while (performance.now() < start + dueAt) await sleep(1)
        samples.push(
          call().then((isAnswered) => ({ dueAt, isAnswered, endedAt: performance.now() - start })),
        )
      }
      phaseAt += ms
    }
    return await Promise.all(samples)
  },
})
