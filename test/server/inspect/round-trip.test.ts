/** Plain data that `restore(snapshot(state))` loses is reported, and nothing else is. */

import { deserialize, serialize } from 'node:v8'
import { simulatePair, simulateService } from 'hotpair/testing'
import t from 'tap'
import { StateCheck } from '#lib/member/state-check.js'
import { findMissingData } from '#lib/server/inspect/missing-data.js'
import { mask, sampleOf } from '#lib/server/inspect/state-sample.js'
import { createMachine } from '#lib/server/machine/create.js'

class Library {
  constructor(shape) {
    this.shape = shape
  }
}

const fail = () => null.x
const lossy = {
  init: () => ({ count: 0, log: [] }),
  process: (state) => void state.log.push(++state.count),
  snapshot: ({ count }) => ({ count }),
  restore: ({ count }) => ({ count, log: [] }),
}

t.test('missing and changed plain data is found at its path', async (t) => {
  const cycle = (n) => {
    const node = { n }
    return Object.assign(node, { node })
  }
  const getter = Object.defineProperty({}, 'x', { get: fail, enumerable: true })
  const long = Array(100_000).fill(1)
  const rows = [
    [{ a: { b: 1 }, c: [] }, {}, ['state.c', 'state.a']],
    [[1, 2, 3], [1], ['state[1]']],
    [new Map([['k', { n: 1 }]]), new Map([['k', { n: 2 }]]), ['state.k.n']],
    [new Map([[7, 1]]), new Map(), ['state[7]']],
    [new Set([1, 2]), new Set([1]), ['state[2]']],
    [new Set([{ n: 1 }]), new Set(), ['state[…]']],
    [{ at: new Date(1), b: Buffer.of(1) }, { at: 1, b: Buffer.of(2) }, ['state.at', 'state.b']],
    [{ a: 'x', b: 'y', c: new Set('ab') }, { a: 'x', b: 'z', c: new Set('ba') }, ['state.b']],
    [cycle(1), cycle(2), ['state.n']],
    [{ long, log: [1] }, { long, log: [] }, ['state.log[0]']],
    [new Set([{ n: 1 }, 1]), new Set([1, { n: 1 }]), []],
    [{ n: Number.NaN, b: Buffer.of(1) }, { b: Uint8Array.of(1), n: Number.NaN, more: 1 }, []],
    [{ none: undefined, hooks: { fail }, list: [new Library(1)] }, { list: [] }, []],
    [{ a: new Library(1), b: { shape: 1 } }, { a: new Library(2), b: new Library(1) }, []],
    [{ getter, proxy: new Proxy({}, { getPrototypeOf: fail }) }, { getter: {} }, []],
  ]
  for (const [live, copy, paths] of rows) {
    t.strictSame(
      findMissingData(live, copy).map(({ path }) => path),
      paths,
    )
    const sample = deserialize(serialize(sampleOf(live).data))
    t.strictSame(
      findMissingData(sample, copy, mask).map(({ path }) => path),
      paths,
    )
  }
})

t.test('a sample is small, matches its state, and holds none of its text', async (t) => {
  const rows = Array.from({ length: 50_000 }, (_, id) => ({ id, tags: ['hidden'] }))
  const chain = rows.reduce((next) => ({ next }), {})
  const byId = new Map(rows.entries())
  const state = {
    key: 'hidden',
    keys: new Set(['hidden']),
    bytes: Buffer.from('hidden'),
    chain,
    rows,
    byId,
  }
  const bytes = serialize(sampleOf(state).data)
  t.same([bytes.length < 50_000, bytes.includes('hidden')], [true, false])
  t.same(findMissingData(deserialize(bytes), state, mask), [])
})

t.test(
  'checkRestore: restore gets a clone, and is not called if that is slow or unsafe',
  async (t) => {
    const countCalls = (state, restore) => {
      let calls = 0
      const app = {
        ...lossy,
        snapshot: (same) => same,
        restore: (data) => ++calls && restore(data),
      }
      const store = createMachine(app, { checkRestore: true })
      for (let round = 0; round < 2; round++) store.findDataLoss(state)
      return calls
    }
    const state = { log: [1] }
    const consume = (data) => ({ log: data.log.splice(0) })
    t.strictSame([countCalls(state, consume), state], [2, { log: [1] }])
    t.equal(countCalls(state, fail), 1)
    t.equal(
      countCalls(state, () => state),
      1,
    )
    for (const log of [Array(30_000).fill(0), 'x'.repeat(2 ** 21)])
      t.equal(countCalls({ log }, consume), 0)
  },
)

t.test('a transfer goes ahead, and its receiver reports the loss', async (t) => {
  const pair = await simulatePair({ app: lossy })
  for (let round = 0; round < 2; round++) {
    pair.feed('x')
    await pair.assertWhole()
    pair.restart(pair.primary === 'a' ? 'b' : 'a')
    await pair.until(() => pair.isPaired)
  }
  t.equal(pair.faults.length, 2, 'once for each start')
  t.match(pair.faults[0].error, { code: 'ERR_HOTPAIR_STATE', message: / state\.log\[0\],/ })
})

t.test("a service's paths are those of the user's state", async (t) => {
  const { process: add, ...hooks } = lossy
  const pair = await simulateService({ ...hooks, commands: { add } })
  await pair.call('add')
  pair.restart(pair.primary === 'a' ? 'b' : 'a')
  await pair.until(() => pair.faults.length > 0)
  t.match(pair.faults[0].error.message, /drops state\.log\[0\], and/)
})

t.test('the background check keeps its warning, and repeats a long pause rarely', async (t) => {
  let [now, frameNo, calls] = [0, 0, 0]
  const timers = []
  const check = new StateCheck({
    clock: { now: () => now, setTimer: (_, callback) => void timers.push(callback) },
    intervalMs: 1,
    maxBytes: 1_000,
    current: () => ({ state: {}, frameNo: ++frameNo }),
    findDataLoss: () => {
      now += 300
      return ++calls === 1 ? 'lost' : undefined
    },
    announceBlock: () => () => {},
    measured() {},
  })
  const results = [0, 60_000, 3_600_000].map((ms) => {
    now += ms
    timers.pop()()
    return `${calls} ${check.problems['state-altered-by-transfer']}`
  })
  t.strictSame(results, ['1 lost', '1 lost', '2 lost'])
})
