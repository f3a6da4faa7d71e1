// suite: integration
/**
 * Forced promotion over HTTP: either member accepts and records it, and it is refused if there is
 * a primary, even one that is reachable only over HTTP.
 */

import { type Entry, serveOperator } from 'hotpair/operator'
import t from 'tap'
import { isAlreadyPrimary } from '#lib/operator/http/force.js'
import { echo, open, optionsOf, portsOfPair } from '../../member/support.js'
import { openFenced, openWaiting } from '../no-primary.js'
import { answerOf, ask, openServedPair, post } from '../support.js'

const force = { to: 'b', force: true }

t.test('a waiting member without state starts an empty history', async (t) => {
  const { member, operator } = await openWaiting(t)
  const without = await post(operator, '/switchover', { to: 'b' })
  t.equal(without.status, 409)

  const shown = await answerOf(post(operator, '/switchover', { ...force, isDryRun: true }))
  t.match(shown, { isDone: false, to: 'b' })
  t.match(
    shown.says,
    /^member b would start a new history from empty state; .* only member a holds/,
  )
  t.equal(member.role, 'starting', 'nothing was begun')
  t.same(await answerOf<Entry[]>(ask(operator, '/events')), [], 'nor written down')

  const history = 'a new history from empty state'
  const reason = 'the host of a has burnt down'
  const done = await post(operator, '/switchover', { ...force, reason })
  t.equal(done.status, 200)
  t.match(await done.json(), {
    isDone: true,
    to: 'b',
    epoch: member.epoch,
    says: `member b is primary in epoch ${member.epoch} and has started ${history}`,
  })
  t.equal(member.role, 'primary')
  const [first, ...since] = await answerOf<Entry[]>(ask(operator, '/events'))
  t.match(first, { type: 'operator', what: 'force', to: 'b', by: '127.0.0.1', reason })
  // An event about a slow record write may come first.
  const role = since.find(({ type }) => type === 'role')
  t.match(role, { role: 'primary', cause: 'forced' })

  const { epoch } = member
  const again = await answerOf(post(operator, '/switchover', force))
  t.match(again, { isDone: false, says: /^member b is already primary/ }, 'a repeated request')
  t.equal(member.epoch, epoch)
})

t.test('a fenced member keeps its state, whichever member gets the request', async (t) => {
  const { a, b, second } = await openFenced(t)
  const { whole } = second.status().counts
  const former = second.history
  const done = await answerOf(post(a, '/switchover', { ...force, reason: 'a is closed' }))
  t.match(done, { isDone: true, to: 'b' })
  t.match(done.says, `a new history from a state of ${whole} frames`)
  t.equal(second.role, 'primary')
  t.not(second.history, former)
  t.same([second.status().counts.frameNo, second.status().counts.whole], [0, whole])
  for (const side of [a, b]) {
    const entries = await answerOf<Entry[]>(ask(side, '/events'))
    const entry = entries.find(({ type }) => type === 'operator')
    t.match(entry, { what: 'force', to: 'b', by: '127.0.0.1', reason: 'a is closed' })
  }
})

t.test('force is refused in a working pair', async (t) => {
  const { a, b, first, second } = await openServedPair(t)
  for (const side of [a, b]) {
    const refused = await post(side, '/switchover', force)
    t.equal(refused.status, 409)
    const { code, message } = await answerOf<Record<string, string>>(Promise.resolve(refused))
    t.equal(code, 'ERR_HOTPAIR_FORCE')
    t.match(message, /use a switchover to change roles in a working pair/)
  }
  const already = await answerOf(post(b, '/switchover', { to: 'a', force: true }))
  t.match(already, { isDone: false, says: /^member a is already primary/ })
  t.same([first.role, first.mode, second.role], ['primary', 'paired', 'standby'])
})

t.test('a primary that answers no calls is not reported as forced already', async (t) => {
  const status = (await openServedPair(t)).first.status()
  t.ok(isAlreadyPrimary(status))
  t.notOk(isAlreadyPrimary({ ...status, readiness: { ...status.readiness, isBlocked: true } }))
  t.notOk(isAlreadyPrimary({ ...status, mode: 'waiting' }))
  t.notOk(isAlreadyPrimary({ ...status, peer: { ...status.peer, condition: 'unreachable' } }))
})

t.test('force is refused if the peer reports over HTTP that it is primary', async (t) => {
  const { member, other } = await openWaiting(t, { isAlive: true })
  const theirs = await serveOperator(other, { listen: '127.0.0.1:0' })
  t.teardown(() => theirs.close())
  const own = await serveOperator(member, { listen: '127.0.0.1:0', peer: theirs.url })
  t.teardown(() => own.close())
  for (const isDryRun of [true, false]) {
    const refused = answerOf(post(own, '/switchover', { ...force, isDryRun }))
    t.match(await refused, { code: 'ERR_HOTPAIR_FORCE', message: /member a is primary/ })
  }
  t.same([member.role, other.role], ['starting', 'primary'])
})

t.test('an unreachable member or an observer is not forced', async (t) => {
  const { member, operator } = await openWaiting(t)
  const unknown = answerOf(post(operator, '/switchover', { to: 'a', force: true }))
  const message = /member a cannot be reached from member b: its address is not known/
  t.match(await unknown, { code: 'ERR_HOTPAIR_OPERATOR', message })
  // A wrong address that leads back is not followed for ever.
  const looped = await serveOperator(member, { listen: '127.0.0.1:0', peer: operator.url })
  t.teardown(() => looped.close())
  const back = answerOf(post(looped, '/switchover', { to: 'a', force: true }))
  t.match(await back, { code: 'ERR_HOTPAIR_OPERATOR', message: /is member b of test/ })
  t.equal(member.role, 'starting')

  const options = optionsOf('b', await portsOfPair(), echo([]), { observe: true })
  const observer = await serveOperator(await open(t, options), { listen: '127.0.0.1:0' })
  t.teardown(() => observer.close())
  const observes = answerOf(post(observer, '/switchover', force))
  t.match(await observes, { code: 'ERR_HOTPAIR_FORCE', message: /observes/ })
})
