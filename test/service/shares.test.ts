/** One caller cannot use up the keys, sessions, replies, slots or bodies of the others. */

import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { Slots } from '#lib/service/gateway/slots.js'
import { Semaphore } from '#lib/service/http/semaphore.js'
import {
  addReply,
  createBookkeeping,
  limitReplies,
  openSession,
} from '#lib/service/replicated/bookkeeping.js'
import {
  addKey,
  makeRoomForKey,
  refusesKeys,
  releaseKey,
  settleKey,
  usageOfKeys,
} from '#lib/service/replicated/keys.js'
import { failureOf } from './support.js'

const counter = { init: () => ({ count: 0 }), commands: { add: (state) => ++state.count } }

function keyTable(changes: object) {
  const limits = { keys: 16, keyBytes: 1e6, keyRetentionMs: 60_000, ...changes }
  const tables = createBookkeeping()
  let count = 0
  /** Returns the key, or false if it is refused. */
  const add = (owner: string, { now = 0, rules = 2, reply = '1' } = {}): string | false => {
    if (!makeRoomForKey(tables, { now, limits, rules, owner })) return false
    addKey(tables, `key ${++count}`, { digest: 'd', at: now, reply, owner })
    return `key ${count}`
  }
  return { tables, limits, add, refuses: (now: number) => refusesKeys(tables, { now, limits }) }
}

t.test(
  'a full table of keys refuses only its largest caller, also after a state transfer',
  async (t) => {
    const pair = await simulateService({ ...counter, limits: { keys: 32 } })
    const add = (caller: string, n: number) =>
      failureOf(pair.call('add', undefined, { caller, idempotencyKey: `${n}` }))
    for (let n = 0; n < 32; n++) await add('greedy', n)
    for (const n of [33, 34]) {
      t.same(
        [await add('greedy', n), await add('modest', n)],
        ['KEYS_FULL not-executed', { result: n }],
      )
      const { primary } = pair
      pair.kill(primary)
      await pair.advance(2_000)
      pair.restart(primary)
      await pair.assertWhole()
    }
    t.same(
      [await add('greedy', 35), await add('x'.repeat(200), 1)],
      ['KEYS_FULL not-executed', { result: 35 }],
    )
    t.same(await add('greedy', 0), { result: 1 }, 'no key was forgotten')
  },
)

t.test('the reserve is bounded, and closed beside an older peer', async (t) => {
  const { tables, add, refuses } = keyTable({})
  while (add('greedy'));
  t.same([tables.keys.size, add('modest', { rules: 1 })], [16, false])
  for (let n = 0; n < 100; n++) add(`caller ${n}`)
  t.equal(tables.keys.size, 24)
  t.same([refuses(0), refuses(59_000), refuses(60_000)], [true, true, false])
})

t.test("the late replies of one caller's effects do not take the reserve", async (t) => {
  const { tables, add } = keyTable({ keyBytes: 1_000 })
  const keys = [1, 2, 3].map(() => add('greedy', { reply: '@ticket' }))
  releaseKey(tables, keys[0])
  t.equal(tables.keys.get(keys[0]).reply, '@ticket', 'a pending key is not released')
  for (const key of keys) settleKey(tables, key, { at: 0, reply: 'x'.repeat(900), owner: 'greedy' })
  t.same([add('greedy'), add('modest')], [false, 'key 4'])
})

t.test('released keys are bounded by keyBytes, and expire like others', async (t) => {
  const { tables, limits, add } = keyTable({ keyBytes: 25_600 })
  for (let key = add('x'); key; key = add('x')) releaseKey(tables, key)
  t.same([tables.keys.size, usageOfKeys(tables, limits)], [100, { keys: 0, bytes: 25_600 }])
  t.same([add('x', { now: 59_999 }), add('x', { now: 60_000 })], [false, 'key 101'])
  t.same(usageOfKeys(tables, limits), usageOfKeys(structuredClone(tables), limits))
})

t.test('a caller with many sessions loses its own', async (t) => {
  const pair = await simulateService({ ...counter, limits: { sessions: 8 } })
  for (const caller of ['modest', ...Array(12).fill('greedy')])
    await pair.run(pair.connect({ caller }).call('add'))
  await pair.assertWhole()
  const owners = [...pair.wholeState('b').tables.sessions.values()].map(({ owner }) => owner)
  t.same(owners, ['modest', ...Array(7).fill('greedy')])
})

t.test('replies count by caller, however many sessions hold them', async (t) => {
  for (const [rules, kept] of [
    [1, 0],
    [2, 30],
  ]) {
    const tables = createBookkeeping()
    for (const [id, caller] of ['modest', ...Array(8).fill('greedy')].entries()) {
      const bounds = { limits: { sessions: 100 }, rules: 2 }
      const session = openSession(tables, { client: `${id}`, id, caller }, bounds)
      addReply(tables, session, 'x'.repeat(id === 0 ? 30 : 10))
    }
    limitReplies(tables, 100, rules)
    t.equal(tables.sessions.get('0').bytes, kept, `rules ${rules}`)
  }
})

t.test('the caller with the most slots makes way until they are even', async (t) => {
  const evicted: string[] = []
  const slots = new Slots<string>(5, (holder) => evicted.push(holder))
  const wanted = ['x1', 'x2', 'x3', 'x4', 'x5', 'x6', 'y1', 'y2', 'y3', 'x7']
  t.same(
    wanted.filter((holder) => !slots.take(holder, holder[0])),
    ['x6', 'y3', 'x7'],
  )
  t.same(evicted, ['x5', 'x4'])
  t.same([slots.delete('x5'), slots.delete('x1'), slots.size], [false, true, 4])
})

t.test("a modest caller passes another's queue of bodies", async (t) => {
  const bytes = new Semaphore(32)
  const leaving = new AbortController()
  const acquire = (amount: number, caller: string) => bytes.acquire(amount, leaving.signal, caller)
  const greedy = [16, 16, 16, 1].map((amount) => acquire(amount, 'greedy'))
  t.same([bytes.mayWait(2, 'greedy'), bytes.mayWait(2, 'modest')], [false, true])
  const modest = [acquire(16, 'modest'), acquire(16, 'modest')]
  t.same([bytes.used, bytes.tryAcquire(1, 'third')], [48, false])
  bytes.release(16, 'modest')
  leaving.abort()
  t.same(await Promise.all([...modest, ...greedy]), [true, true, true, true, false, false])
})
