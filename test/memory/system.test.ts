/** The measurements of the real process. */

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import t from 'tap'
import { SystemMemory } from '#lib/memory/system.js'
import { eventually } from '../support/timing.js'

const MiB = 1_048_576

t.test('the heap counts what a collection has kept', async (t) => {
  const [memory, collector] = [new SystemMemory(undefined), new SystemMemory(undefined)]
  memory.start()
  t.teardown(() => memory.close())
  const highBytes = memory.room().heapBytes + 32 * MiB
  const kept = [new Array(Math.ceil(highBytes / 8)).fill(0)]
  t.ok(memory.sample().heap.used < highBytes, 'it may be garbage')
  collector.collect()
  await eventually(() => memory.sample().heap.used > highBytes, 'it has survived')
  t.equal(kept.length, 1)
})

t.test('the kernel would kill a child first', { skip: process.platform !== 'linux' }, async (t) => {
  const child = spawn('cat')
  t.teardown(() => void child.kill())
  new SystemMemory(undefined).addChild(child)
  t.equal(readFileSync(`/proc/${child.pid}/oom_score_adj`, 'utf8'), '1000\n')
})

t.test('a given limit bounds the room', async (t) => {
  const memory = new SystemMemory(MiB)
  t.same([memory.sample().total.limit, memory.room().freeBytes < 0], [MiB, true])
})
