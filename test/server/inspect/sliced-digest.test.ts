/** The sliced digest: equal on equal states however they change, and bounded in each slice. */

import { serialize } from 'node:v8'
import t from 'tap'
import { areEqualByValue, SlicedDigest } from '#lib/server/inspect/sliced-digest.js'
import { deserializeState } from '#lib/server/replica/snapshot.js'
import { change, generator, grown, type State } from './any-state.js'

/** Runs a whole pass, and calls `between` after each slice. */
function pass(state: unknown, work: number, between: (slice: number) => void = () => {}) {
  const walk = new SlicedDigest([state])
  let digest = 0n
  let slices = 0
  while (!walk.isComplete) {
    digest = walk.advance(work)
    slices += 1
    if (slices > 100_000) throw new Error('the pass does not end')
    between(slices)
  }
  return { digest, slices }
}

const range = (length: number) => Array.from({ length }, (_, at) => at)

t.test('by value, shared constants equal their copies, and no changed copy does', async (t) => {
  const cyclic = { price: 1, parts: [] }
  cyclic.parts.push({ owner: cyclic })
  const constants = [
    { price: 1 },
    { price: 1, limits: {} },
    { price: 1, all: range(1_500) },
    cyclic,
  ]
  for (const constant of constants) {
    const stateOf = (early) => range(300).map((id) => ({ id, plan: id < 150 ? early : constant }))
    const [live, joined] = [stateOf(constant), stateOf(structuredClone(constant))]
    t.ok(areEqualByValue(live, joined) && areEqualByValue(joined, live))
    joined[299].plan = Object.assign(structuredClone(constant), { price: 2 })
    t.notOk(areEqualByValue(live, joined) || areEqualByValue(joined, live))
  }
  t.notOk(areEqualByValue({ price: 1, parts: [{ owner: {} }] }, cyclic), 'a cycle on one side ends')
})

t.test('a guided pass follows its reference while both states change', async (t) => {
  const differing = range(200).filter((seed) => {
    const states = [grown(seed + 1, 80), grown(seed + 1, 80)]
    const randoms = states.map(() => generator(seed + 7))
    const [reference, guided] = states.map((state) => new SlicedDigest([state]))
    while (!reference.isComplete) {
      if (reference.advance(5) !== guided.advance(5, reference.repeats)) return true
      for (const [at, state] of states.entries()) change(state, randoms[at])
    }
    return !guided.isComplete
  })
  t.same(differing, [])
})

t.test('a state and its restored copy agree while both are changed between slices', async (t) => {
  const differing = range(400).filter((seed) => {
    const original = grown(seed + 1, 80)
    const copy = deserializeState(serialize(original)) as State
    const [one, other] = [original, copy].map((state) => {
      const random = generator(seed + 7)
      return pass(state, 3 + (seed % 20), (slice) => slice < 200 && change(state, random)).digest
    })
    return one !== other
  })
  t.strictSame(differing, [])
})

/** Each holds `odd` far from its start. */
const containers: Record<string, (odd: number) => unknown> = {
  array: (odd) => [...range(5_000), odd],
  object: (odd) => Object.fromEntries([...range(5_000), odd].map((value, at) => [`k${at}`, value])),
  'map value': (odd) => new Map([...range(5_000), odd].map((value, at) => [at, { value }])),
  'map key': (odd) => new Map([...range(5_000), -odd].map((value) => [{ value }, 0])),
  'value of an object key': (odd) => new Map([...range(5_000), odd].map((at) => [{}, at])),
  set: (odd) => new Set([...range(5_000), -odd].map((value) => [value])),
  text: (odd) => `${'x'.repeat(100_000)}${odd}`,
  bytes: (odd) => Buffer.alloc(400_000).fill(odd, 399_999),
  buffer: (odd) => new Uint8Array(400_000).fill(odd, 399_999).buffer,
  floats: (odd) => Float64Array.from([...range(30_000), Number.NaN, odd]),
  'sparse array': (odd) => Object.assign(range(5_000), { 4000000000: odd }),
  dates: (odd) => [...range(5_000), odd].map((time) => new Date(time)),
  patterns: (odd) => [...range(100), odd].map((at) => new RegExp(`a{${at}}`)),
  errors: (odd) => [...range(3_000), odd].map((at) => new Error(`${at}`)),
}
for (const [name, make] of Object.entries(containers)) {
  t.test(`a difference in a large ${name} is found, in many slices`, async (t) => {
    const { digest, slices } = pass(make(1), 200)
    t.equal(pass(make(1), 200).digest, digest)
    t.not(pass(make(2), 200).digest, digest)
    t.ok(slices >= 20, `${slices} slices`)
  })
}

t.test('cycles and sharing do not multiply the work', async (t) => {
  let doubled: unknown = 0
  for (let level = 0; level < 100; level += 1) doubled = [doubled, doubled]
  t.ok(pass(doubled, 1_000).slices < 200, '2^100 paths')
  const nodes = range(200).map(() => [] as unknown[])
  for (const node of nodes) node.push(...nodes)
  t.ok(pass(nodes, 1_000).slices < 200, 'a complete graph')
  const book = new Map<number, unknown>()
  const instrument = range(500)
  for (const id of range(10_000)) book.set(id, { book, instrument })
  t.ok(pass(book, 4_096).slices < 30, 'entries that share their owner and a table')
})

t.test('a pass ends although the containers keep growing', async (t) => {
  const state = { list: range(1_000), map: new Map(range(1_000).entries()) }
  const grow = () => {
    for (const _ of range(500)) state.map.set(state.list.push(0), 0)
  }
  t.ok(pass(state, 400, grow).slices < 20)
})

t.test('a container that is replaced after every slice is compared to its end', async (t) => {
  for (const copy of [(from: number[]) => [...from], (from: number[]) => new Set(from)]) {
    const digestWith = (last: number) => {
      const values = [...range(2_000), last]
      const state = { values: copy(values) }
      return pass(state, 100, () => Object.assign(state, { values: copy(values) })).digest
    }
    t.not(digestWith(-1), digestWith(-2))
  }
})

t.test('a container that has left the state is not read again', async (t) => {
  const digestIfReused = (value: number) => {
    const batch = range(2_000)
    const state: { batch: unknown } = { batch }
    return pass(state, 100, () => {
      state.batch = undefined
      batch.fill(value)
    }).digest
  }
  t.equal(digestIfReused(1), digestIfReused(2))
})

t.test('the digest is the same in every release', async (t) => {
  const state = Object.values(containers).map((make) => make(1))
  t.equal(pass(state, 4_096).digest.toString(16), 'fc98e3d3a93a2c8e')
})
