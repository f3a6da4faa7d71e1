/** Clients that book new seats without a pause, so that a lost or repeated call shows. */

import fs from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Test } from 'tap'
import { connect } from '#lib/client/index.js'
import { path, until } from './cluster/host.js'

export class Traffic {
  /** The latest reply. */
  reply: object | undefined
  readonly #callers = []
  readonly #failures: unknown[] = []
  #seatsBefore: number
  #isStopped = false

  /** Starts one client for each list of endpoints. */
  static async start(endpointsByName: Record<string, readonly string[]>): Promise<Traffic> {
    const traffic = new Traffic()
    const read = (name: string) => fs.readFileSync(path('project/secrets', name), 'utf8')
    const options = { tls: { ca: read('tls.crt') }, token: read('client'), timeoutMs: 150_000 }
    for (const [name, endpoints] of Object.entries(endpointsByName)) {
      const client = await connect({ ...options, endpoints })
      traffic.#callers.push({ name, client, answered: 0, longestMs: 0 })
    }
    traffic.#seatsBefore = await traffic.#callers[0].client.query('count')
    for (const caller of traffic.#callers) caller.ended = traffic.#call(caller)
    return traffic
  }

  /** Resolves once every client has got an answer to a call that began later. */
  async progress(): Promise<void> {
    const before = this.#callers.map(({ answered }) => answered)
    await until('every client is answered', () =>
      this.#callers.every(({ answered }, index) => answered > before[index] + 1),
    )
  }

  /** Asserts that every call so far was answered and has booked its seat exactly once. */
  async check(t: Test): Promise<void> {
    await this.progress()
    this.#isStopped = true
    await Promise.all(this.#callers.map(({ ended }) => ended))
    t.same(this.#failures.splice(0), [], 'no call failed or ran twice')
    const answered = this.#callers.reduce((sum, each) => sum + each.answered, 0)
    const seats = await this.#callers[0].client.query('count')
    t.equal(seats - this.#seatsBefore, answered, `all ${answered} answered calls are in the state`)
    this.#isStopped = false
    for (const caller of this.#callers) {
      t.comment(`longest call through ${caller.name}: ${Math.round(caller.longestMs)} ms`)
      caller.longestMs = 0
      caller.ended = this.#call(caller)
    }
  }

  async close(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#callers.map(({ client, ended }) => ended.then(() => client.close())))
  }

  async #call(caller): Promise<void> {
    for (; !this.#isStopped; await sleep(10)) {
      const began = performance.now()
      try {
        this.reply = await caller.client.call('book', { seat: crypto.randomUUID(), name: 'x' })
        if (!this.reply.booked) throw new Error('the seat was taken')
        caller.answered += 1
      } catch (error) {
        this.#failures.push(`${caller.name}: ${error.message}`)
      }
      caller.longestMs = Math.max(caller.longestMs, performance.now() - began)
    }
  }
}
