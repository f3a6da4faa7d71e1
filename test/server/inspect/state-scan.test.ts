/** The scan finds what a transfer refuses or alters, and ends on every shape of state. */

import t from 'tap'
import { StateScan } from '#lib/server/inspect/state-scan.js'

function scan(state, limit = 1_000_000) {
  const result = new StateScan(state)
  if (!result.advance(limit)) throw new Error('the scan did not end')
  return result
}

class Decimal {}
const chain = (length) => Array.from({ length }).reduce((next) => ({ next }), null)
const bytes = new Uint8Array(8)

t.test('values that fail a transfer are found with their path', async (t) => {
  const values = [
    new Decimal(),
    () => {},
    Symbol(),
    new WeakMap(),
    Promise.resolve(),
    new Proxy({}, {}),
    new URL('x:y'),
    new SharedArrayBuffer(1),
    await import('node:os'),
    Function('return arguments')(),
  ]
  for (const value of values) {
    const state = { orders: new Map([['a b', [1, { total: value }]]]) }
    t.match(scan(state).refused, '(at state.orders["a b"][1].total)')
  }
  t.match(scan(new Map([[new Decimal(), 1]])).refused, 'Decimal')
  t.match(scan(new Set([new Error('', { cause: new Decimal() })])).refused, '.cause')
  t.match(scan(Object.assign([], { 4e9: new Decimal() })).refused, '4000000000')
  for (const length of [1, 100]) {
    const list = Object.assign(Array(length).fill(0), { total: new Decimal() })
    t.match(scan({ list }).refused, '(at state.list.total)')
  }
  t.match(scan([bytes, bytes.subarray(4)]).refused, 'two views')
  t.match(scan(chain(100_000)).refused, 'too deeply')
})

t.test('values that a transfer alters are found, and getters are not called', async (t) => {
  for (const [book, path] of [
    [
      {
        get best() {
          return t.fail('called')
        },
      },
      '.best',
    ],
    [{ [Symbol('id')]: 1 }, '[Symbol(id)]'],
    [Object.defineProperty({}, 'hidden', { value: 1 }), '.hidden'],
    [Object.create({ __proto__: null, shared: 1 }), '.shared'],
    [new AggregateError([]), '.errors'],
    [Object.defineProperty({}, 'id', { value: 1, enumerable: true }), '.id'],
    [Object.assign(Buffer.alloc(4), { tag: 1 }), '.tag'],
    [Object.assign(new Float64Array(100), { tag: 1 }), '.tag'],
    [Object.assign(Array(100).fill(0), { [Symbol('id')]: 1 }), '[Symbol(id)]'],
    [Object.assign(new Map(), { [Symbol('id')]: 1 }), '[Symbol(id)]'],
  ]) {
    const { refused, altered } = scan({ book })
    t.equal(refused, undefined)
    t.match(altered, `(at state.book${path})`)
  }
})

t.test('plain data passes, with cycles and heavy sharing', async (t) => {
  const diamonds = Array.from({ length: 200 }).reduce((next) => [next, next], null)
  const clique = Array.from({ length: 30 }, () => [])
  for (const node of clique) node.push(...clique)
  const plain = [
    bytes,
    bytes,
    Buffer.from('x'),
    new Date(),
    /x/,
    1n,
    Object(1),
    Object.create(null),
    new TypeError('x'),
    Object.freeze({ id: 1 }),
    'abc'.match(/(?<middle>b)/),
    new DataView(new ArrayBuffer(1)),
    chain(1_100),
  ]
  const { refused, altered } = scan({ diamonds, clique, plain })
  t.strictSame([refused, altered], [undefined, undefined])
})

t.test('frozen objects are not collected: the scan must fit in a nearly full heap', async (t) => {
  const { safety } = scan(Array.from({ length: 100 }, (_, id) => Object.freeze({ id })))
  t.equal(safety.locked.frozen.length, 0)
})

t.test('a state that grows faster than it is scanned', async (t) => {
  const state = { list: [0], map: new Map([[0, 1]]), last: new Decimal() }
  const running = new StateScan(state)
  for (let step = 1; step < 1_000 && !running.advance(1); step += 1) {
    state.list.push(step, step)
    state.map.set(step, 0).set(-step, 0)
  }
  t.match(running.refused, 'state.last')
})
