/** A transaction against a model: the same program, run on a clone of the state without one. */

import assert from 'node:assert/strict'
import { inspect, types } from 'node:util'
import { deserialize, serialize } from 'node:v8'
import t from 'tap'
import { draftOf } from '#lib/service/replicated/atomic/draft.js'
import { Transaction } from '#lib/service/replicated/atomic/transaction.js'
import { readOnly } from '#lib/service/replicated/queries.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { fc } from '../support/fast-check.js'

const isObject = (value) => typeof value === 'object' && value !== null
const counting = (list) => list.fill(3, 0, 14).fill(5, 2, 9)

/** Each call returns a clone that keeps what `structuredClone` would lose. */
function createState() {
  const shared = { a: 1, b: { c: 2 }, 3: 'x' }
  const sparse = Object.assign([3, shared, 1], { 6: { a: 0 }, a: 'named' })
  const state = {
    shared,
    sparse,
    list: [5, { a: 1 }, shared, 'b', 2, [1]],
    map: new Map([
      ['a', shared],
      [shared, 1],
      ['b', { a: 2 }],
      [0, sparse],
      [1, undefined],
    ]),
    set: new Set([1, shared, 'a', { b: 1 }, 0]),
    dictionary: Object.assign(Object.create(null), { b: 1, a: shared, c: 3 }),
    frozen: Object.freeze({ a: shared, b: Object.freeze([shared, 1]) }),
    sealed: Object.seal([shared, 2, 3]),
    closed: Object.preventExtensions({ a: 1, b: shared, c: Object.preventExtensions([1, 2, 3]) }),
    error: new RangeError('failed', { cause: shared }),
    leaves: [new Date(5), /a/g, Object(1n), new ArrayBuffer(16), counting(Buffer.alloc(16))],
    numbers: counting(new Float64Array(2_100)),
    bytes: counting(Buffer.alloc(17_000)),
    view: new DataView(new ArrayBuffer(17_000)),
  }
  return Object.assign(state, { self: state })
}

/** Everything that can be observed of a graph of raw objects: identity, order and attributes too. */
function describe(value, seen = new Map()) {
  if (!isObject(value)) return `${typeof value} ${value}`
  assert(!types.isProxy(value) && !draftOf(value), 'a view has stayed')
  if (seen.has(value)) return seen.get(value)
  seen.set(value, seen.size)
  if (ArrayBuffer.isView(value))
    return [crc32c(new Uint8Array(value.buffer, value.byteOffset, value.byteLength))]
  if (value instanceof Map || value instanceof Set)
    return [...value.entries()].flat().map((each) => describe(each, seen))
  if (!['object', 'array'].includes(kindOf(value))) return [inspect(value), value.lastIndex]
  const properties = Object.entries(Object.getOwnPropertyDescriptors(value))
    .filter(([key]) => key !== 'stack')
    .map(([key, { value, ...attributes }]) => [key, attributes, describe(value, seen)])
  return [value.constructor?.name, Object.isExtensible(value), properties]
}

function kindOf(value) {
  if (Array.isArray(value)) return 'array'
  const classes = { Map, Set, Date, RegExp, ArrayBuffer, DataView, Buffer, Float64Array, BigInt }
  return Object.keys(classes).find((name) => value instanceof classes[name]) ?? 'object'
}

const rank = (value) => (typeof value === 'number' ? value : 9)
const some = (iterable, visit) => {
  const visited = []
  for (const each of iterable) {
    if (visited.push(each) === 12) break
    visit(each, visited.length)
  }
  return visited
}

/** Each takes its object, a value, a property name and two small numbers. Arrays are spread. */
const onObject = [
  (o, _, k) => [o[k], k in o, Object.hasOwn(o, k)],
  (o, v, k) => Reflect.set(o, k, v),
  (o, v, k) => [delete o[k], Reflect.set(o, k, v)],
  (o, _, k) => delete o[k],
  (o) => Object.entries(o).flat(),
  (o, v) => [Object.assign(o, { c: v, a: 1 })],
  (o, _, _k, n) => [
    // Unlike the standard, V8 may leave the length of an empty array writable.
    n > 3 && Object.keys(o).length > 0 && Object[['freeze', 'seal', 'preventExtensions'][n % 3]](o),
    Object.isExtensible(o),
  ],
  (o, value, k, n) =>
    Reflect.defineProperty(o, k, {
      value,
      writable: true,
      enumerable: n > 0 || Array.isArray(o),
      configurable: true,
    }),
]
const onCollection = (put) => [
  (c, v, k) => put(c, k, v),
  (c, v, _k, n) => put(c, v, n),
  (c, v, k, n) => [c.delete(n > 1 ? v : k), c.size],
  (c, v, k) => [c.has(v), c.has(k), c.get?.(v), c.get?.(k)],
  (c, _v, _k, n) => [n > 3 && c.clear(), ...c.values()],
  (c) => c.delete(c.keys().next().value),
  (c, v, k, n) =>
    some(c.keys(), (key, at) => at <= n && [c.delete(key), c.delete(k), put(c, key, v)]),
  (c, v, k, n) => some(c.entries(), (_, at) => at === n && [c.clear(), put(c, k, v)]).flat(),
  (c) => [new c.constructor(c)],
]
const onBytes = [
  (b, _v, _k, n, m) => [Reflect.set(b, n, m), b[m], b.length],
  (b, _v, _k, n, m) => b.fill(7, n, m),
  (b, _v, _k, n, m) => b.copyWithin(n, m),
  (b, _v, _k, n) => b.set([8, 9], n),
  (b, _v, _k, n, m) => b.subarray(n, m).fill(4).length,
  (b) => b.reverse(),
  (b) => b.some((_, at, all) => ++all[at]),
]
const operations = {
  object: [...onObject, (o) => [{ ...o }], (o) => Reflect.set(o, '__proto__', null)],
  array: [
    ...onObject,
    (a, v) => a.push(v, 1),
    (a) => [a.pop()],
    (a) => [a.shift()],
    (a, v) => a.unshift(v),
    (a, v, _k, n, m) => a.splice(...[n, m, v, v].slice(0, (n + m + 4) % 5)),
    (a) => [a.sort((one, other) => rank(one) - rank(other))],
    (a) => [a.reverse()],
    (a, v, _k, n, m) => [a.fill(v, n, m), a.copyWithin(m, n)],
    (a, _v, _k, n) => Reflect.set(a, 'length', n),
    (a, v) => [a.indexOf(v), a.includes(v), a.filter(isObject), a.concat(v), ...a],
  ],
  Map: onCollection((map, key, value) => map.set(key, value)),
  Set: onCollection((set, key) => set.add(key)),
  Date: [(date, _v, _k, n) => date.setUTCMonth(n)],
  RegExp: [(pattern) => pattern.test('aa')],
  BigInt: [(box) => box + 1n],
  ArrayBuffer: [(buffer) => ++new Uint8Array(buffer)[3]],
  DataView: [
    (view, _v, _k, n, m) => [view.setFloat64(n, m / 7), view.getInt32(m)],
    (view) => ++new Uint8Array(view.buffer)[9],
  ],
  Float64Array: onBytes,
  Buffer: [
    ...onBytes,
    (b, _v, _k, n, m) => [b.writeDoubleBE(m / 7, n), b.write('€é', m), b.readInt8(n)],
    (b, _v, _k, n, m) => b.length > 99 && b.copy(b, n, m, 30),
  ],
}
const values = [
  (held) => held,
  (held) => held,
  (_, n) => n,
  (held) => ({ a: held, b: [held] }),
  (held) => Object.freeze({ a: Object.freeze([held]), b: { held } }),
  (held) => new Map([[held, new Set([1, held, 2])]]),
  (held) => new Error('new', { cause: held }),
]

/** Returns what the program has seen. Objects appear by their place among those that it holds. */
function run(state, { focus, steps }) {
  const held = [...Object.values(state), ...state.leaves, state.closed.c]
  return steps.map(([target, operation, form, other, key, n, m]) => {
    const object = target % 3 ? held[focus % 21] : held.at(-(target % held.length))
    const value = values[form % values.length](held[other % held.length], n)
    if (isObject(value) && !held.includes(value)) held.push(value)
    const choices = operations[kindOf(object)]
    try {
      return [choices[operation % choices.length](object, value, key, n, m)].flat().map((each) => {
        if (isObject(each) && !held.includes(each)) held.push(each)
        return isObject(each) ? `#${held.indexOf(each)}` : each
      })
    } catch (error) {
      return error.name
    }
  })
}

const [choice, small] = [fc.noBias(fc.nat(999)), fc.integer({ min: -2, max: 6 })]
const step = fc.tuple(
  choice,
  choice,
  choice,
  choice,
  fc.constantFrom('a', 'b', 'c', 'd', 0, 3, 8),
  small,
  small,
)
const program = fc.record({ focus: choice, steps: fc.array(step, { maxLength: 25, size: 'max' }) })

t.test('a commit equals the model, and a rollback the former state', async (t) => {
  const before = describe(createState())
  const property = fc.property(program, (program) => {
    const [model, state] = [createState(), createState()]
    const seen = run(model, program)
    for (const [end, expected] of [
      ['rollBack', before],
      ['commit', describe(model)],
    ]) {
      const transaction = new Transaction()
      assert.deepEqual(run(transaction.read(state), program), seen)
      assert.deepEqual(
        describe(transaction.clone(transaction.read(state))),
        describe(new Transaction().clone(model)),
      )
      transaction[end]()
      assert.deepEqual(describe(state), expected)
    }
  })
  const numRuns = Number(process.env.RUNS ?? 600)
  await t.resolves(fc.assert(property, { numRuns }))
})

t.test('no program changes the state through a read-only view', async (t) => {
  const before = describe(createState())
  const property = fc.property(program, (program) => {
    const state = createState()
    const transaction = new Transaction({}, readOnly)
    run(transaction.read(state), program)
    transaction.rollBack()
    assert.deepEqual(describe(state), before)
  })
  await t.resolves(fc.assert(property, { numRuns: 200 }))
})

t.test('only the entries that a handler touches are visited', async (t) => {
  let visits = 0
  const spy = () => new Proxy({}, new Proxy({}, { get: () => void visits++ }))
  const entries = Array.from({ length: 100 }, (_, at) => [`key ${at}`, spy()])
  for (const end of ['commit', 'rollBack']) {
    const transaction = new Transaction()
    const state = transaction.read({
      map: new Map(entries),
      object: Object.fromEntries(entries),
      list: [1, ...entries.map(spy)],
    })
    state.map.set('new', {}).delete('key 1')
    delete state.object['key 1']
    state.list.unshift(state.list.shift(), state.list.indexOf(2))
    state.moved = { map: state.map, list: state.list, object: state.object }
    transaction[end]()
  }
  t.equal(visits, 0)
})

t.test('views print like their objects, and change nothing after the end', async (t) => {
  const state = { list: [{ a: 1 }], map: new Map([[1, new Set([2])]]), bytes: Buffer.alloc(20_000) }
  const before = serialize(state)
  const transaction = new Transaction()
  const view = transaction.read(state)
  const { list, map, bytes } = view
  t.equal(inspect([view, list, map]), inspect([state, state.list, state.map]))
  t.equal(JSON.stringify(list), '[{"a":1}]')
  t.throws(() => Object.assign(map, { lost: 1 }), TypeError)
  transaction.commit()
  for (const change of [
    () => list[0].a++,
    () => list.pop(),
    () => map.clear(),
    () => map.get(1).add(3),
    () => bytes[0]++,
    () => delete view.list,
  ]) {
    t.throws(change, TypeError)
  }
  t.ok(serialize(state).equals(before))
})

t.test('a copy of a view is right, or throws', async (t) => {
  const copyOf = (value, copy) => {
    const state = { value }
    const transaction = new Transaction()
    const view = transaction.read(state)
    view.copy = copy(view.value)
    transaction.commit()
    return state.copy
  }
  for (const value of [new Map([['a', { b: 1 }]]), new Set([1, 2])]) {
    const { constructor: Type } = value
    const isKnown = (view) => types.isMap(view) || types.isSet(view)
    t.throws(() => copyOf(value, (view) => structuredClone({ view })), { name: 'DataCloneError' })
    t.throws(() => copyOf(value, (view) => deserialize(serialize(view))))
    t.throws(() => copyOf(value, (view) => [...Type.prototype.values.call(view)]), TypeError)
    t.throws(() => copyOf(value, (view) => Type.prototype.clear.call(view)), TypeError)
    t.strictSame(
      copyOf(value, (view) => new Type(isKnown(view) ? view : [])),
      value,
    )
  }
  const bytes = counting(new Uint8Array(17_000))
  t.throws(() => copyOf(bytes, (view) => (ArrayBuffer.isView(view) ? view.slice() : { ...view })))
  assert.deepEqual(copyOf(bytes, Object.values), [...bytes])
  t.equal(
    copyOf(new Error(), (view) => Object.prototype.toString.call(view)),
    '[object Error]',
  )
  const heir = copyOf({}, (view) => Object.create(Reflect.get(view, '__proto__')))
  t.ok(Object.getPrototypeOf(heir) === Object.prototype)
})

t.test('every built-in method of this Node.js is rolled back', async (t) => {
  const makers = [
    ...[64, 17_000].flatMap((size) => [
      () => counting(Buffer.alloc(size)),
      () => counting(new Float64Array(size / 8)),
      () => new DataView(new ArrayBuffer(size)),
    ]),
    () => counting(new Uint8Array(new ArrayBuffer(16, { maxByteLength: 32 }))).buffer,
    ...[() => new Date(5), () => /a/g, () => [3, 1], () => new Map([[1, 2]]), () => new Set([1])],
  ]
  const calls = [[], [1], [7, 9], [2, 3, 6], ['abcd'.repeat(12)], [[1, 2], 3], [4, () => 1]]
  const namesOf = (object) =>
    object === Object.prototype
      ? []
      : [...Object.getOwnPropertyNames(object), ...namesOf(Object.getPrototypeOf(object))]
  const detach = (view) => structuredClone(0, { transfer: [view.buffer ?? view] })
  for (const make of makers) {
    const names = namesOf(Object.getPrototypeOf(make())).filter(
      (name) => !/^constructor|Locale/.test(name),
    )
    const changes = names.flatMap((name) =>
      calls.map((args) => [name, (view) => view[name](...args)]),
    )
    for (const [name, change] of [...changes, ['a transfer', detach]]) {
      const value = make()
      const state = { value, again: new Map([[0, value]]) }
      const before = describe(state)
      const transaction = new Transaction()
      try {
        change(transaction.read(state).value)
      } catch {
        // Most methods refuse most of the arguments.
      }
      transaction.rollBack()
      assert.deepEqual(describe(state), before, `${name} of ${value.constructor.name}`)
    }
    t.pass(make().constructor.name)
  }
})
