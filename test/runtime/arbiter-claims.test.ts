// suite: quick, alone
/** A claim whose attempts the arbiter has not answered. */

import t from 'tap'
import { PairError } from '#lib/api/errors.js'
import { ArbiterClaims } from '#lib/runtime/arbiter-claims.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { recordOf } from '../core/states.js'

t.test('a claim in doubt is repeated when the arbiter returns, and answered once', async (t) => {
  const clock = new VirtualClock()
  const [swaps, listeners, posted] = [[], [], []]
  const claims = new ArbiterClaims({
    arbiter: {
      swap: () => new Promise((resolve, reject) => swaps.push({ resolve, reject })),
      watch: (listener) => listeners.push(listener),
    },
    clock,
    post: ({ type }) => posted.push(type),
    reach() {},
  })
  const pass = () => clock.run(clock.now() + 5_000)
  const lost = new PairError('ERR_HOTPAIR_ARBITER_UNKNOWN', 'no answer')
  claims.open()
  claims.claim(undefined, { ...recordOf('a', 5), claim: 1n }, 0)
  swaps[0].reject(lost)
  await pass()
  listeners[0]({ kind: 'reach', isReachable: true })
  swaps[2].resolve({ isSwapped: true })
  await pass()
  swaps[1].reject(lost)
  await pass()
  t.same([posted, swaps.length], [['arbiter-reach', 'granted'], 3])
})

/** Claims with a head start of 10 ms, of which an unanswered ping has used up 6. */
async function claimAfterPing() {
  const clock = new VirtualClock()
  const [swappedAt, pings, listeners, posted] = [[], [], [], []]
  const claims = new ArbiterClaims({
    arbiter: {
      swap: () => new Promise(() => swappedAt.push(clock.now() - claimedAt)),
      pingPeer: (listener) => pings.push(listener),
      watch: (listener) => listeners.push(listener),
    },
    clock,
    post: ({ type }) => posted.push(type),
    reach() {},
  })
  const pass = (ms: number) => clock.run(clock.now() + ms)
  const record = { ...recordOf('a', 5), claim: 1n }
  claims.open()
  claims.headStart.onPeerLate()
  await pass(1)
  pings[0]('forwarded')
  await pass(7)
  const claimedAt = clock.now()
  claims.claim(undefined, record, 10)
  return { pass, swappedAt, onPing: pings[0], notify: listeners[0], posted, record }
}

t.test('a late answer or a lost connection restores the whole head start', async (t) => {
  for (const event of ['nothing', 'answer', 'disconnect']) {
    const { pass, swappedAt, onPing, notify } = await claimAfterPing()
    if (event === 'answer') onPing('answered')
    if (event === 'disconnect') notify({ kind: 'reach', isReachable: false })
    await pass(20)
    t.same(swappedAt, [event === 'nothing' ? 4 : 10], event)
  }
})

t.test('only a record with the own claim is its grant, and only once', async (t) => {
  const { pass, notify, posted, record } = await claimAfterPing()
  await pass(20)
  for (const claim of [2n, 1n, 1n]) notify({ kind: 'record', record: { ...record, claim } })
  t.same(posted, ['kept', 'granted', 'kept'])
})

/** An arbiter that holds `record`, and answers at once. */
function open(own = {}) {
  const clock = new VirtualClock()
  const stored = { record: { ...recordOf('a', 5), claim: 1n }, isReadOnly: false, swaps: 0 }
  const posted = []
  const swap = async (expected, next) => {
    if (stored.isReadOnly) throw new PairError('ERR_HOTPAIR_ARBITER_UNREACHABLE', 'read-only')
    if (expected.claim !== stored.record.claim) return { isSwapped: false, found: stored.record }
    stored.swaps += Number(expected !== next)
    stored.record = next
    return { isSwapped: true }
  }
  const arbiter = { read: async () => stored.record, swap, watch: () => () => {}, ...own.arbiter }
  const post = (input) => posted.push(input)
  const claims = new ArbiterClaims({ ...own, arbiter, clock, post, reach() {} })
  claims.open()
  return { claims, stored, posted, pass: (ms: number) => clock.run(clock.now() + ms) }
}

t.test('an arbiter that answers reads but cannot write counts as down', async (t) => {
  const { claims, stored, posted, pass } = open()
  await pass(1_000)
  stored.isReadOnly = true
  await pass(6_000)
  t.same(posted, [{ type: 'arbiter-reach', isReachable: false }])
  t.match(claims.writeFailure, /read-only/)
  stored.isReadOnly = false
  await pass(2_000)
  t.same(posted.slice(1), [{ type: 'arbiter-reach', isReachable: true }])
})

t.test('a position is written once per interval, and a failed write is repeated', async (t) => {
  const positionSwap = () => {
    const expected = known()
    return { expected, next: { ...expected, claim: expected.claim + 1n } }
  }
  const known = () => posted.findLast(({ kept }) => kept)?.kept ?? first
  const { claims, stored, posted, pass } = open({ positionSwap, arbiter: { positionEveryMs: 100 } })
  const first = stored.record
  await pass(350)
  t.same([stored.swaps, known()], [3, stored.record], 'and the core learns of it')
  stored.isReadOnly = true
  await pass(200)
  stored.isReadOnly = false
  await pass(100)
  claims.close()
  await pass(1_000)
  t.equal(stored.swaps, 4)
})

t.test('a withdrawal can end the delay of a claim, but not an attempt', async (t) => {
  const replies = []
  const swap = (expected, next) =>
    new Promise((resolve) =>
      expected === next ? resolve({ isSwapped: true }) : replies.push(resolve),
    )
  const { claims, stored, posted, pass } = open({ arbiter: { swap } })
  claims.claim(stored.record, { ...stored.record, claim: 2n }, 500)
  claims.withdraw(true)
  await pass(1)
  t.same(posted, [{ type: 'withdrawn', claim: 2n }])
  await pass(1_000)
  t.same([replies.length, posted.length], [0, 1], 'it is never sent')

  claims.claim(stored.record, { ...stored.record, claim: 3n }, 500)
  await pass(600)
  claims.withdraw(true)
  await pass(1)
  t.same([replies.length, posted.length], [1, 1], 'a sent claim awaits its reply')
  replies[0]({ isSwapped: true })
  await pass(1)
  t.same(posted.slice(1), [{ type: 'granted', claim: 3n }])
})
