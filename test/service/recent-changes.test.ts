/** Which frames the result of a read-only query depends on. */

import t from 'tap'
import { Codec } from '#lib/calls/codec.js'
import { parseService } from '#lib/service/definition.js'
import { RecentChanges } from '#lib/service/gateway/reads/recent-changes.js'
import { Transaction } from '#lib/service/replicated/atomic/transaction.js'
import { runQuery } from '#lib/service/replicated/queries.js'

function init() {
  const [shared, bytes] = [{ n: 1 }, new Uint8Array(20_000)]
  return {
    ...{ count: 0, object: { a: shared, b: 2, 1: 1 }, list: [shared, 2], set: new Set([1]) },
    map: new Map([
      ['a', shared],
      ['b', { n: 2 }],
    ]),
    ...{ date: new Date(0), bytes, part: bytes.subarray(0, 4), frozen: Object.freeze({ shared }) },
  }
}

const commands = [
  (s) => s.count++,
  (s) => s.object.a.n++,
  (s) => Object.assign(s.object, { c: 1 }),
  (s) => delete s.object.b,
  (s) => delete s.object[1],
  (s) => Object.freeze(s.object),
  (s) => Object.defineProperty(s.object, 'b', { value: 7 }),
  (s) => s.list.push(3),
  (s) => s.list.shift(),
  (s) => s.list.reverse(),
  (s) => Object.assign(s.list, { length: 0 }),
  (s) => s.set.add(2),
  (s) => s.set.delete(1),
  (s) => s.map.set('c', 1),
  (s) => s.map.set('b', { n: 3 }),
  (s) => s.map.delete('a') && s.map.set('a', s.object.a),
  (s) => s.map.clear(),
  (s) => Object.assign(s, { map: new Map() }),
  (s) => s.date.setTime(5),
  (s) => s.bytes[0]++,
  (s) => s.part.fill(1),
]

const queries = [
  ...Object.keys(init()).flatMap((key) => [(s) => s[key], (s) => ({ in: s[key] })]),
  (s) => s,
  (s, _, ctx) => ctx.clone(s.map),
  (s) => s.object.b,
  (s) => s.object[1],
  (s) => 'c' in s.object,
  (s) => Object.hasOwn(s.object, 'b'),
  (s) => Object.keys(s.object),
  (s) => Object.isExtensible(s.object),
  (s) => ({ ...s.frozen }).shared.n,
  (s) => s.list.length,
  (s) => s.list.indexOf(2),
  (s) => s.set.has(2),
  (s) => s.set.size,
  (s) => s.map.get('b')?.n,
  (s) => s.map.get('a').n,
  (s) => s.map.has('c'),
  (s) => [...s.map.keys()],
  (s) => s.date.getTime(),
  (s) => s.bytes[0],
]

let current: (...args) => unknown
const service = parseService({
  strict: true,
  init,
  commands: { none() {} },
  queries: { any: (...args) => current(...args) },
})
const parts = { service, codec: new Codec() }

/** Runs the commands as the frames from 11 on. */
function after(...run) {
  const [state, changes] = [init(), new RecentChanges(10)]
  for (const [index, command] of run.entries()) {
    changes.beginFrame(11 + index)
    const transaction = new Transaction({}, changes)
    command(transaction.read(state))
    transaction.commit()
  }
  const read = (query) => {
    let reply = ''
    current = query
    const frameNo = changes.trace((monitor) => {
      reply = runQuery(
        parts,
        { name: 'any', args: '' },
        { state, faults: [], isNeeded: true, monitor },
      )
    })
    return { reply, frameNo }
  }
  return { changes, read }
}

t.test('a query depends on every command that changes its result', async (t) => {
  const before = queries.map(after().read)
  for (const command of commands) {
    const results = queries.map(after(command).read)
    const changed = results.filter(({ reply }, at) => reply !== before[at].reply)
    t.strictSame([...new Set(changed.map(({ frameNo }) => frameNo))], [11], `${command}`)
  }
})

t.test('a query does not depend on other keys and objects', async (t) => {
  const { read, changes } = after(
    (s) => s.count++,
    (s) => s.map.set('c', 1),
    (s) => s.count++,
    (s) => s.list.pop(),
  )
  const frames = () =>
    [(s) => s.map.get('b'), (s) => s.map.size, (s) => s.count].map((query) => read(query).frameNo)
  t.strictSame(frames(), [10, 12, 13])
  changes.forget(11)
  t.strictSame(frames(), [11, 12, 13])
  changes.forget(14)
  t.strictSame(frames(), [14, 14, 14])
})

t.test('beyond its bounds, a query depends on everything', async (t) => {
  const fill = ({ map }) => {
    for (let key = 0; key < 20_000; key += 1) map.set(key, key)
  }
  const { read } = after(fill, (s) => s.count++)
  t.equal(read((s) => s.set.size).frameNo, 11)
  t.equal(read((s) => s.map).frameNo, 12)
})
