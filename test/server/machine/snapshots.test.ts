/**
 * A snapshot restores a plain or shared state, and an invalid one changes nothing.
 */

import { deserialize, serialize } from 'node:v8'
import t from 'tap'
import type { App } from '#lib/api/options.js'
import { type StateOf, sharedState } from '#lib/api/shared-state.js'
import type { RegionPort } from '#lib/ports/region.js'
import { createMachine } from '#lib/server/machine/create.js'
import { sealSnapshot } from '#lib/server/machine/region-transfer.js'
import type { SnapshotMeta } from '#lib/server/replica/snapshot.js'
import type { ReceivedPages } from '#lib/server/transfer/method.js'
import { historyId } from '#lib/util/branded.js'

const history = historyId('0123456789abcdef0123456789abcdef')
const meta: Omit<SnapshotMeta, 'digest'> = {
  history,
  epoch: 1,
  frameNo: 7,
  formerFrames: 0,
  reigns: [],
  stamp: 1_234,
  sources: [],
  channels: [],
  series: history,
  timers: { settings: 0, entries: [] },
  skipped: [],
  pending: [],
}
const timers = { settings: 1, entries: [{ name: 't', due: 9, setting: 1, data: Uint8Array.of(1) }] }
const fine = () => {}
const refused = () => {
  throw new Error('not the announced one')
}

function plain(state: unknown) {
  const app: App<unknown> = { init: () => state, process: () => {}, deliver: () => {} }
  return createMachine(app)
}

t.test('a snapshot restores a plain state and its metadata', (t) => {
  const snapshot = plain(0).snapshot(meta, { total: 1 })
  const restored = plain(0).restore(snapshot, fine, undefined)
  t.strictSame(restored.state, { total: 1 })
  const { digest, repairs: _, ...rest } = restored.meta
  t.strictSame(rest, meta)
  t.equal(digest, plain(0).digest({ total: 1 }, meta.timers))
  t.not(digest, plain(0).digest({ total: 1 }, timers), 'timers count')
  t.end()
})

t.test('a state that cannot be cloned is reported with a remedy', (t) => {
  const snapshot = () => plain(0).snapshot(meta, { socket: () => {} })
  t.throws(snapshot, { code: 'ERR_HOTPAIR_STATE', message: /functions/ })
  t.end()
})

t.test('migrate must return a transferable state', (t) => {
  class Book {}
  const snapshot = plain(0).snapshot(meta, { total: 1 })
  const after = (migrate: (state: unknown) => unknown) => {
    const app: App<unknown> = { init: fine, process: fine, deliver: fine, migrate }
    return () => createMachine(app).restore(snapshot, fine, undefined, { version: '1' }).state
  }
  t.strictSame(after((state) => [state])(), [{ total: 1 }])
  for (const [made, what] of [
    [undefined, /contains undefined$/],
    [Promise.resolve({}), /contains a promise$/],
    [{ book: new Book() }, /contains an instance of the class Book/],
  ] as const) {
    t.throws(
      after(() => made),
      { code: 'ERR_HOTPAIR_MIGRATE', message: what },
    )
  }
  t.end()
})

const garbage = [
  new Uint8Array(0),
  Uint8Array.of(1, 2, 3),
  serialize('text'),
  serialize([1]),
  serialize([1, 2, 3]),
  serialize([1, 2]).subarray(0, 5),
]

t.test('garbage is refused', (t) => {
  for (const snapshot of garbage) {
    t.throws(() => plain(0).restore(snapshot, fine, undefined), { code: 'ERR_HOTPAIR_STATE' })
  }
  const snapshot = plain(0).snapshot(meta, { total: 9 })
  t.throws(() => plain(0).restore(snapshot, refused, undefined), /announced/)
  t.end()
})

const schema = { total: 'f64', list: { u8: 4 } } as const
type Shared = StateOf<typeof schema>

/** A region that cannot be transferred, whose digest is the sum of its bytes. */
function regionOf(): RegionPort {
  const buffer = new ArrayBuffer(4_096)
  const never = () => {
    throw new Error('no state transfer is expected')
  }
  return {
    buffer,
    way: 'shadow',
    refusal: undefined,
    marked: undefined,
    digest: () => new Uint8Array(buffer).reduce((sum, byte) => sum + BigInt(byte), 0n),
    mark: fine,
    send: never,
    receive: never,
    close: fine,
  }
}

function shared(init?: (state: Shared) => void) {
  const state = sharedState(schema)
  const app = { state, process: () => {}, deliver: () => {}, ...(init && { init }) }
  const region = regionOf()
  return { region, store: createMachine<Shared>(app, { region }) }
}

t.test('a shared state begins as zeros, filled by init, whatever was there', (t) => {
  const { store, region } = shared((state) => {
    t.strictSame([...state.list], [0, 0, 0, 0])
    state.list[2] = 7
  })
  t.equal(store.init().list[2], 7)
  new Uint8Array(region.buffer).fill(9)
  const state = store.init()
  t.strictSame([state.total, ...state.list], [0, 0, 0, 7, 0])
  t.end()
})

t.test('init of a shared state that returns one is refused', (t) => {
  const wrong: unknown = () => ({ total: 1 })
  const { store } = shared(wrong as () => void)
  t.throws(() => store.init(), { code: 'ERR_HOTPAIR_STATE', message: /return nothing/ })
  t.end()
})

t.test('an init that throws, or is asynchronous, is named', (t) => {
  const failing = () => {
    throw new Error('no file')
  }
  for (const [init, message] of [
    [failing, 'init() threw: no file'],
    [async () => ({ total: 0 }), 'init() returned a promise; it must be synchronous'],
  ] as const) {
    const store = createMachine({ init, process: fine, deliver: fine })
    t.throws(() => store.init(), { code: 'ERR_HOTPAIR_STATE', message })
  }
  const { store } = shared(failing)
  t.throws(() => store.init(), { code: 'ERR_HOTPAIR_STATE', message: 'init() threw: no file' })
  t.end()
})

t.test('a shared state without a region violates an invariant', (t) => {
  const app: App<Shared> = { state: sharedState(schema), process: fine, deliver: fine }
  t.throws(() => createMachine(app), { code: 'ERR_HOTPAIR_INVARIANT' })
  t.end()
})

t.test('the snapshot of a shared state has its digest, and its pages come separately', (t) => {
  const { store } = shared()
  store.init()
  const snapshot = sealSnapshot(store.snapshot({ ...meta, timers }, undefined), 77n)
  t.ok(snapshot.length < 1_000, 'no page is in it')
  const other = shared()
  let installed = 0
  const pages = (arrived: bigint | undefined): ReceivedPages => ({
    arrived,
    install: () => {
      installed += 1
      new Uint8Array(other.region.buffer)[8] = 5
    },
  })
  for (const wrong of [undefined, pages(undefined), pages(78n)]) {
    t.throws(() => other.store.restore(snapshot, fine, wrong), { code: 'ERR_HOTPAIR_LOAD' })
  }
  t.throws(() => other.store.restore(snapshot, refused, pages(77n)), /announced/)
  t.equal(installed, 0, 'nothing was put in place')
  const restored = other.store.restore(snapshot, fine, pages(77n))
  t.strictSame(restored.meta.timers, timers)
  t.equal(restored.state.list[0], 5)
  t.equal(installed, 1)
  t.end()
})

t.test('garbage in place of the snapshot of a shared state is refused', (t) => {
  const { store } = shared()
  const pages = { arrived: 1n, install: () => t.fail('garbage was installed') }
  const snapshot = store.snapshot(meta, undefined)
  const wrong = [
    snapshot,
    serialize([snapshot, 1]),
    serialize([1n, 1n]),
    plain(0).snapshot(meta, 1),
  ]
  for (const each of [...garbage, ...wrong]) {
    t.throws(() => store.restore(each, fine, pages), { code: 'ERR_HOTPAIR_STATE' })
  }
  const garbled = sealSnapshot(serialize({ version: 0 }), 1n)
  t.throws(() => store.restore(garbled, fine, pages), { code: 'ERR_HOTPAIR_LOAD' })
  t.end()
})

t.test('all NaN bit patterns have the same digest', (t) => {
  const wide = sharedState({ list: { f64: 4 }, small: { f32: 2 } })
  const app = { state: wide, process: fine, deliver: fine }
  const [one, other] = [regionOf(), regionOf()]
  const digests = [one, other].map((region, index) => {
    const store = createMachine(app, { region })
    const state = store.init()
    const bits = new BigUint64Array(region.buffer)
    bits[1] = index === 0 ? 0x7ff8_0000_0000_0000n : 0xfff8_0000_0000_0123n
    const small = new Uint32Array(region.buffer, 32, 2)
    small[1] = index === 0 ? 0x7fc0_0000 : 0xffc0_0001
    t.ok(Number.isNaN(state.list[1]) && Number.isNaN(state.small[1]))
    return store.digest(undefined, timers)
  })
  t.equal(digests[0], digests[1])
  t.end()
})

t.test('null prototypes and causes survive, and the sender keeps its own', async (t) => {
  const words = Object.create(null)
  const state = { words, last: new Error('x', { cause: words }) }
  const snapshot = plain(0).snapshot(meta, state)
  const { words: copy, last } = plain(0).restore(snapshot, fine, undefined).state
  t.equal(Object.getPrototypeOf(copy), null)
  t.equal(last.cause, copy)
  t.equal(state.last.cause, words)
  t.notOk('cause' in deserialize(snapshot)[1].last, 'V8 writes no cause, whose format has changed')
})

t.test('frozen, sealed and non-extensible objects stay so', async (t) => {
  const state = [Object.freeze, Object.seal, Object.preventExtensions, (value) => value].flatMap(
    (lock) => [{ id: 1 }, [1], { __proto__: null, id: 1 }].map((value) => lock(value)),
  )
  state.push(Object.preventExtensions(new Uint8Array(2)))
  const locksOf = (value) => [
    Object.isFrozen(value),
    Object.isSealed(value),
    Object.isExtensible(value),
    Object.getPrototypeOf(value) === null,
  ]
  const copy = plain(0).restore(plain(0).snapshot(meta, state), fine, undefined).state
  t.strictSame(copy.map(locksOf), state.map(locksOf))
})

t.test('named properties of arrays are checked and repaired like any other value', async (t) => {
  const snapshot = plain(0).snapshot(meta, 'abc'.match(/(?<middle>b)/))
  const { groups } = plain(0).restore(snapshot, fine, undefined).state
  t.strictSame([groups.middle, Object.getPrototypeOf(groups)], ['b', null])
  const list = Object.assign(Array(100).fill(0), { total: new (class Decimal {})() })
  t.throws(() => plain(0).snapshot(meta, list), { code: 'ERR_HOTPAIR_STATE' })
})

t.test('a backlog travels in batches, but not to a 0.1.0 member', async (t) => {
  const pending = Array.from({ length: 5_000 }, (_, frameNo) => ({
    channel: 'c',
    frameNo,
    data: Uint8Array.of(frameNo),
  }))
  const text = (entries) => [...entries].map(({ frameNo, data }) => `${frameNo}:${data}`).join()
  for (const [version, unbatched] of [
    [5, 5_000],
    [6, 904],
  ]) {
    const snapshot = plain(0).snapshot({ ...meta, pending }, {}, version)
    const [packed] = deserialize(snapshot)
    t.strictSame([packed.version, packed.pending.length], [version, unbatched])
    t.ok(text(plain(0).restore(snapshot, fine, undefined).meta.pending) === text(pending))
  }
})

t.test('a large state is sent without a digest, except to a version 1 peer', async (t) => {
  const app = { init: () => 0, process: fine, deliver: fine }
  const store = createMachine<unknown>(app, { digestSliceWork: 100 })
  const restore = (state: unknown, version?: 5) =>
    store.restore(store.snapshot(meta, state, version), fine, undefined)
  const large = Array.from({ length: 1_000 }, () => Object.freeze(Object.create(null)))
  const restored = restore(large)
  t.strictSame([restored.meta.digest, store.hasOmittedDigest], [undefined, true])
  t.ok(
    (restored.state as object[]).every(
      (each) => Object.isFrozen(each) && !(each instanceof Object),
    ),
  )
  t.type(restore(large, 5).meta.digest, 'bigint')
  t.type(restore(large.slice(0, 10)).meta.digest, 'bigint')
  t.equal(store.hasOmittedDigest, false)
  t.throws(() => restore([...large, new (class Row {})()]), { code: 'ERR_HOTPAIR_STATE' })
})
