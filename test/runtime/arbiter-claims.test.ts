/** A claim whose attempts the arbiter has not answered. */

import t from 'tap'
import { PairError } from '#lib/api/errors.js'
import { ArbiterClaims } from '#lib/runtime/arbiter-claims.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { recordOf } from '../core/states.js'

t.test('a claim in doubt is repeated when the arbiter returns, and answered once', async (t) => {
  const clock = new VirtualClock()
  const [swaps, listeners, posted, errors] = [[], [], [], []]
  const claims = new ArbiterClaims({
    arbiter: {
      swap: () => new Promise((resolve, reject) => swaps.push({ resolve, reject })),
      watch: (listener) => listeners.push(listener),
    },
    clock,
    post: ({ type }) => posted.push(type),
    claimed: (error) => error && errors.push(error),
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
  t.same([posted, swaps.length, errors.length], [['arbiter-reach', 'granted'], 3, 1])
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
