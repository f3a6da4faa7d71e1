/**
 * A witness whose host name has several addresses is reached at the one on which it listens.
 */

import { once } from 'node:events'
import { connect } from 'node:net'
import { Worker } from 'node:worker_threads'
import t, { type Test } from 'tap'
import { Dial, type DialResult } from '#lib/arbiter/witness/dial.js'
import { Resolver } from '#lib/peer/address.js'
import { PacketSocket } from '#lib/peer/packet-socket.js'
import { systemClock } from '#lib/runtime/clock.js'
import { millis } from '#lib/util/branded.js'
import { openWitness } from './world.js'

class Several extends Resolver {
  readonly #hosts: readonly string[]

  constructor(...hosts: readonly string[]) {
    super()
    this.#hosts = hosts
  }

  override async resolve(): Promise<readonly string[]> {
    return this.#hosts
  }
}

function dial(port: number, resolver: Resolver): Promise<DialResult> {
  const address = { host: 'witness.example', port }
  const asked = { name: 'witness', address, pair: 'line-4', member: 'a', key: undefined } as const
  const options = { ...asked, timeout: millis(1_500), clock: systemClock, resolver }
  return new Promise((done) => void new Dial(options, done))
}

/** Listens at `host` and accepts nobody: its thread sleeps, and the kernel's queue is full. */
async function beSilent(t: Test, host: string, port: number): Promise<void> {
  const program = `
    const { parentPort } = require('node:worker_threads')
    const { createServer } = require('node:net')
    createServer().listen({ host: '${host}', port: ${port}, backlog: 1 }, () => {
      parentPort.postMessage('listening')
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
    })`
  const worker = new Worker(program, { eval: true })
  t.teardown(() => worker.terminate())
  await once(worker, 'message')
  const waiting = [1, 2].map(() => connect(port, host).on('error', () => {}))
  t.teardown(() => waiting.forEach((each) => void each.destroy()))
  await Promise.all(waiting.map((each) => once(each, 'connect')))
}

t.test('one address refuses: the next is tried', async (t) => {
  const { port } = await openWitness(t, [{ name: 'line-4', secrets: [] }])
  const reached = await dial(port, new Several('127.0.0.2', '127.0.0.1'))
  t.type(reached, PacketSocket)
  if (reached instanceof PacketSocket) reached.destroy()
})

t.test('one address is silent: the next is tried after a timeout', async (t) => {
  const { port } = await openWitness(t, [{ name: 'line-4', secrets: [] }])
  await beSilent(t, '127.0.0.2', port)
  const reached = await dial(port, new Several('127.0.0.2', '127.0.0.1'))
  t.type(reached, PacketSocket)
  if (reached instanceof PacketSocket) reached.destroy()
})

t.test('if all addresses fail, the last error is reported', async (t) => {
  const { port, close } = await openWitness(t, [{ name: 'line-4', secrets: [] }])
  await close()
  const failure = await dial(port, new Several('127.0.0.2', '127.0.0.1'))
  const expected = { code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE', message: /ECONNREFUSED 127\.0\.0\.1/ }
  t.match(failure, expected)
})
