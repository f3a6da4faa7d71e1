// suite: quick, alone
/** The addon's row store survives interrupts, garbage collection and the end of a worker. */

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Worker } from 'node:worker_threads'
import t from 'tap'
import { CallWatchdog } from '#lib/member/call-watchdog.js'
import { loadBinding } from '#lib/native/load.js'
import { openRowStore } from '#lib/native/row-store.js'

t.test('a query can be interrupted in any read', async (t) => {
  const program = { code: '', calls: { commands: [], queries: [] } }
  const watchdog = new CallWatchdog({ program, folder: undefined, hangAfterMs: () => 10 })
  t.teardown(() => watchdog.close())
  const store = openRowStore()
  for (let key = 0; key < 1000; key++) store.set(0, `${key}`, 'value')
  const reads = [
    () => store.get(0, '1'),
    () => store.count(0),
    () => store.scan(0, { from: '', to: 'z', reverse: false, limit: 100 }),
    () => store.count(-1),
  ]
  for (const read of [...reads, ...reads, ...reads]) {
    watchdog.enter({ kind: 'query', name: 'search', args: '' }, { high: 0, low: 0 })
    const hasReturned = watchdog.run(() => {
      for (;;) {
        try {
          read()
        } catch {
          // The last read is interrupted while the addon throws.
        }
      }
    })
    t.strictSame([hasReturned, store.get(0, '1')], [false, 'value'])
  }
  store.close()
})

t.test('a forgotten snapshot is collected, and a method keeps its store alive', async (t) => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc')
  const { get, set, snapshot, memoryBytes } = loadBinding().openRowStore()
  set(0, 'key', 'v'.repeat(1e6))
  snapshot()
  set(0, 'key', 'small')
  t.ok(memoryBytes() > 1e6)
  for (let round = 0; round < 20 && memoryBytes() > 1e6; round++) {
    collect()
    await setImmediate()
  }
  t.ok(memoryBytes() < 1e6)
  t.equal(get(0, 'key'), 'small')
})

t.test('a worker can end with an open store and snapshots', async (t) => {
  const endings = { '': 0, 'process.exit(3)': 3, 'for (;;) write()': 1 }
  for (const [ending, code] of Object.entries(endings)) {
    const source = `
      const { parentPort, workerData } = require('node:worker_threads')
      import(workerData).then(({ openRowStore }) => {
        const store = openRowStore()
        const snapshots = []
        const write = () => store.set(0, String(snapshots.push(store.snapshot())), 'value')
        while (snapshots.length < 300) write()
        parentPort.postMessage('ready')
        ${ending}
      })`
    const workerData = import.meta.resolve('#lib/native/row-store.js')
    const worker = new Worker(source, { eval: true, workerData })
    if (code === 1) worker.once('message', () => void worker.terminate())
    t.strictSame(await once(worker, 'exit'), [code])
  }
})

t.test('the addon refuses invalid arguments, and calls after close', async (t) => {
  const store = loadBinding().openRowStore()
  const calls = [
    [store.get, 65_536, ''],
    [store.get, 0, 1],
    [store.set, 0, '', null],
    [store.count],
    [store.scan, 0, ''],
    [store.scan, 0, '', '', false, Number.NaN],
    [store.apply, ''],
    [store.load, new Uint16Array(4)],
    [store.snapshot().read],
  ] as const
  for (const [method, ...list] of calls) t.throws(() => Reflect.apply(method, {}, list), TypeError)
  store.close()
  t.throws(() => store.get(0, ''), { code: 'ERR_HOTPAIR_CLOSED' })
})

t.test('scattered deletions of large rows add no mappings, and harm no neighbour', async (t) => {
  const mappings = () => readFileSync('/proc/self/maps', 'latin1').split('\n').length
  const rowOf = (key) => String(key % 10).repeat(66_000 + 100 * key)
  const keys = Array.from({ length: 800 }, (_, key) => key)
  const store = openRowStore()
  for (const key of keys) store.set(0, `${key}`, rowOf(key))
  const before = mappings()
  for (const key of keys) if (key % 2) store.set(0, `${key}`, undefined)
  t.ok(mappings() - before < 100, 'one for each row would make 400')
  for (const key of keys) if (key % 2) store.set(0, `${key}`, rowOf(key))
  t.ok(keys.every((key) => store.get(0, `${key}`) === rowOf(key)))
  store.close()
})
