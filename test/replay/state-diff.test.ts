/**
 * Two states differ exactly when their digests do, and the first difference has a readable path.
 */

import { deserialize, serialize } from 'node:v8'
import t from 'tap'
import { firstDifference } from '#lib/replay/state-diff.js'
import { digestOf } from '#lib/server/inspect/digest.js'
import { change, generator, grown, type State } from '../server/inspect/any-state.js'

function pathOf(one: unknown, other: unknown): string | undefined {
  const found = firstDifference('state', one, other)
  return found && `${found.path}: ${found.values.join(' | ')}`
}

t.test('the first place that differs is named, with both values', async (t) => {
  const shared = { at: 1 }
  const deep = (end: number) => {
    let list: unknown = end
    for (let depth = 0; depth < 100_000; depth += 1) list = [list]
    return list
  }
  const cases: readonly [one: unknown, other: unknown, path: string][] = [
    [1, 2, 'state: 1 | 2'],
    [{ a: { b: [1, 2] } }, { a: { b: [1, 3] } }, 'state.a.b[1]: 2 | 3'],
    [{ 'x y': 0 }, { 'x y': -0 }, 'state["x y"]: 0 | -0'],
    [{ a: 1 }, { a: 1, b: 2 }, "state, name 2: nothing | 'b'"],
    [{ a: 1, b: 2 }, { b: 2, a: 1 }, "state, name 1: 'a' | 'b'"],
    [[1, 2], [1], 'state[1]: 2 | nothing'],
    // biome-ignore lint/suspicious/noSparseArray: a hole is something else than undefined.
    [[undefined], [,], 'state[0]: undefined | nothing'],
    [new Array(1), new Array(2), 'state.length: 1 | 2'],
    [new Map([['k', 1]]), new Map([['k', 2]]), "state.get('k'): 1 | 2"],
    [
      new Map([
        ['k', 1],
        ['l', 1],
      ]),
      new Map([
        ['l', 1],
        ['k', 1],
      ]),
      "state, key 1: 'k' | 'l'",
    ],
    [new Set([1, 2]), new Set([1]), 'state, element 2: 2 | nothing'],
    [new Set([{ a: 1 }]), new Set([{ a: 2 }]), 'state, element 1.a: 1 | 2'],
    [new Date(5), new Date(6), 'state: 5 | 6'],
    [/a/g, /a/, "state: '/a/g' | '/a/'"],
    [new Error('a'), new Error('b'), "state: 'Error: a' | 'Error: b'"],
    [Object(1), Object(2), 'state: 1 | 2'],
    [Buffer.from('ab'), Buffer.from('ac'), 'state[1]: 98 | 99'],
    [new Uint8Array(1), Buffer.alloc(1), 'state: Uint8Array(1) [ 0 ] | <Buffer 00>'],
    [new Uint8Array(2).buffer, new Uint8Array(1).buffer, 'state[1]: 0 | nothing'],
    [{ a: null }, { a: {} }, 'state.a: null | {}'],
    [[], {}, 'state: [] | {}'],
    [
      { a: shared, b: shared },
      { a: { at: 1 }, b: { at: 1 } },
      'state.b: the same object as state.a | a separate object',
    ],
    [
      { a: { at: 1 }, b: { at: 1 } },
      { a: shared, b: shared },
      'state.b: a separate object | the same object as state.a',
    ],
  ]
  for (const [one, other, expected] of cases) t.equal(pathOf(one, other), expected)
  t.match(pathOf(deep(1), deep(2)), /^state(\[0\]){100000}: 1 \| 2$/, 'depth costs no stack')
  const long = pathOf('x'.repeat(1_000), 'y') ?? ''
  t.match(long, /^state: 'x{199}… \| 'y'$/, 'a value has a bound')
})

t.test('the diff finds exactly the differences that a digest does', async (t) => {
  let equal = 0
  for (let seed = 1; seed <= 2_000; seed += 1) {
    const random = generator(seed)
    const state = grown(seed, 1 + random(60))
    const twin: State = deserialize(serialize(state))
    if (random(10) > 0) change(twin, random)
    const found = firstDifference('state', state, twin)
    const isEqual = digestOf(state) === digestOf(twin)
    if (isEqual) equal += 1
    if (isEqual !== (found === undefined)) t.fail(`seed ${seed}`, { found })
  }
  t.ok(equal > 200 && equal < 1_800, `${equal} are equal`)
})
