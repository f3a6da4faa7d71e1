// suite: integration
/** While the members are in contact, a long query is repeated on the one that has run it. */

import { setTimeout as sleep } from 'node:timers/promises'
import { longQuery } from 'hotpair/service'
import { connect } from 'hotpair/web'
import t from 'tap'
import { Session } from '#lib/client/session.js'
import { Claims } from '#lib/service/gateway/tables/claims.js'
import { LongRunner } from '#lib/service/gateway/tables/long-runner.js'
import { PastRuns } from '#lib/service/gateway/tables/past-runs.js'
import { TwinRun } from '#lib/service/gateway/tables/twin-run.js'
import { HandClock } from '../peer/hand-clock.js'
import { serve } from '../service/http-support.js'
import { failureOf, openServers } from '../service/support.js'
import { eventually } from '../support/timing.js'
import { faultsOf, scripted, simulate, withRows } from './support.js'

/** `report` reads while `isHeld`. `members` has a letter for each run: x for the first member, and y for the other. */
function reporting(t, result = 'done') {
  const state = { isHeld: true, running: 0, members: '', clock: undefined }
  const { replyTo } = LongRunner.prototype
  const runners = []
  t.capture(LongRunner.prototype, 'replyTo', function (query) {
    if (!runners.includes(this)) runners.push(this)
    state.members += 'xyz'[runners.indexOf(this)]
    return replyTo.call(this, query)
  })
  const report = longQuery(async ({ rows }) => {
    state.running += 1
    try {
      while (state.isHeld && rows.has(1))
        await new Promise((resolve) => state.clock.setTimer(20, resolve))
      return rows.get(1) && result
    } finally {
      state.running -= 1
    }
  })
  return { state, queries: { report } }
}

/** `next` has the parts of the standby's code, if that differs. */
async function withRun(t, { result, next, signal, isHeld = true } = {}) {
  const { state, queries } = reporting(t, result)
  const simulated = await simulate({ queries })
  const { pair } = simulated
  await simulated.write(({ rows }) => void rows.set(1, { n: 1 }))
  if (next) await simulated.install({ queries, ...next })
  const client = pair.connect()
  await pair.advance(1_000)
  Object.assign(state, { isHeld, clock: pair.clock })
  const answer = failureOf(client.query('report', undefined, { signal, timeoutMs: 60_000 }))
  await pair.until(() => state.members !== '')
  await pair.advance(20)
  const finish = async () => {
    await pair.advance(100)
    state.isHeld = false
    return [await pair.run(answer), state.members, faultsOf(pair)]
  }
  return { ...simulated, state, client, finish }
}

const done = { result: 'done' }
const newVersion = withRows({ version: 2, migrate: (row) => row })

t.test('after a switchover, and the next call runs on the new primary', async (t) => {
  const { pair, state, client, switchover, finish } = await withRun(t)
  await switchover()
  t.strictSame(await finish(), [done, 'xx', []])
  t.strictSame([await pair.run(client.query('report')), state.members], ['done', 'xxy'])
})

t.test('after several switchovers and lost connections', async (t) => {
  const { pair, switchover, finish } = await withRun(t)
  for (let count = 0; count < 3; count += 1) {
    await switchover()
    await pair.advance(count * 10)
    pair.disconnectClients()
    await pair.advance(300)
  }
  t.match(await finish(), [done, /^xx+$/, { length: 0 }])
})

t.test('a result of several packets arrives whole', async (t) => {
  const result = 'é€'.repeat(150_000)
  const { switchover, finish } = await withRun(t, { result })
  await switchover()
  const [answer, members] = await finish()
  t.strictSame([answer.result === result, members], [true, 'xx'])
})

for (const [code, next, members] of [
  ['the same', undefined, 'xx'],
  ['other', newVersion, 'x'],
]) {
  t.test(`an answer is lost in a switchover to ${code} code`, async (t) => {
    const lost = t.capture(Session.prototype, 'onAnswer')
    const { switchover, finish } = await withRun(t, { next, isHeld: false })
    t.equal(lost.calls.length, 1)
    lost.restore()
    await switchover()
    t.strictSame(await finish(), [done, members, []])
  })
}

t.test('in a deployment it runs on, because its code may not read the new tables', async (t) => {
  const { pair, switchover, finish } = await withRun(t, { next: newVersion })
  await switchover()
  await pair.advance(6_000)
  t.strictSame(await finish(), [done, 'x', []])
})

t.test('such a run ends after 5 s without a client', async (t) => {
  const { pair, state, client } = await withRun(t, { next: newVersion })
  client.destroy()
  await pair.advance(4_000)
  t.equal(state.running, 1)
  await pair.advance(1_100)
  t.equal(state.running, 0)
})

t.test('the new code runs it if the old code can no longer read its table', async (t) => {
  const { pair, client, state, switchover, finish } = await withRun(t, { next: newVersion })
  const unsent = t.capture(Session.prototype, 'flush')
  const { rewind } = Session.prototype
  const sessions = new Set()
  const rewound = t.capture(Session.prototype, 'rewind', function () {
    sessions.add(this)
  })
  await switchover()
  await pair.advance(6_000)
  for (const each of [unsent, rewound]) each.restore()
  for (const session of sessions) rewind.call(session)
  pair.disconnectClients()
  await pair.advance(1_000)
  t.strictSame(await finish(), [done, 'xxy', []])
  await pair.run(client.query('report'))
  t.equal(state.members, 'xxyy', 'and the next call goes to the new code at once')
})

t.test('a caller who gives up ends the repetition', async (t) => {
  const controller = new AbortController()
  const { pair, state, switchover } = await withRun(t, controller)
  await switchover()
  await pair.until(() => state.members === 'xx' && state.running === 1)
  controller.abort()
  await pair.advance(100)
  t.equal(state.running, 0)
})

for (const [fault, inject, expected] of [
  ['is killed', (pair, id) => pair.kill(id), done],
  ['is paused', (pair, id) => pair.stop(id, 100_000), done],
  ['hangs outside any call', (pair, id) => pair.hang(id, 20_000), 'SUSPECT not-executed'],
]) {
  t.test(`the call ends if the first member ${fault} in the repetition`, async (t) => {
    const { pair, standby, switchover, finish } = await withRun(t)
    await switchover()
    await pair.advance(100)
    inject(pair, standby())
    t.strictSame((await finish())[0], expected)
  })
}

t.test('a paused standby holds up no call that equals its last', async (t) => {
  const { pair, client, standby, switchover } = await withRun(t, { isHeld: false })
  await switchover()
  pair.stop(standby(), 100_000)
  t.equal(await pair.run(client.query('report')), 'done')
})

t.test('a member whose caller has moved on does not run a query that it has claimed', async (t) => {
  const [sent, recipients, ends] = [[], [], []]
  const claimsOf = (send) =>
    new Claims({
      member: { server: { longQueries: { peer: {}, listen() {}, send } } },
      onClaim: (_wanted, recipient) => recipients.push(recipient),
    })
  const holder = claimsOf((message) => sent.push(message))
  const claimant = claimsOf((message) => holder.onMessage(message))
  claimant.add({ ticket: 'query 1', key: 'key', onEnd: (end) => ends.push(end) })
  recipients[0].onMoved()
  recipients[0].onTicketAnswer('query 1', 'lost', undefined)
  for (const message of sent) claimant.onMessage(message)
  t.strictSame([sent.length, ends], [1, ['moved']])
})

/** Each request for the query goes to the other member than the last. */
async function alternating(t, queries) {
  const { servers, primary } = await openServers(t, scripted().define({ queries }))
  const addresses = await Promise.all(servers.map((each) => serve(t, each.httpHandler())))
  let count = 0
  const route = (url) => url.replace('pair', addresses[url.includes('/report') ? count++ % 2 : 0])
  return { primary, route }
}

t.test('a web client loses its response', async (t) => {
  const { state } = reporting(t)
  const { route } = await alternating(t, { report: longQuery(() => 'done') })
  const web = await connect({
    endpoints: ['http://pair'],
    async fetch(url, init) {
      const response = await fetch(route(url), init)
      if (state.members.length !== 1 || !url.includes('/report')) return response
      throw new TypeError('fetch failed')
    },
  })
  t.teardown(() => web.close())
  t.strictSame([await web.query('report'), state.members], ['done', 'xx'])
  await web.query('report')
  await web.query('report')
  t.equal(state.members, 'xxxy')
})

t.test('a proxy cuts a request off, and sends it to the other member', async (t) => {
  const { state } = reporting(t)
  const report = longQuery(async ({ rows }) => {
    state.running += 1
    try {
      while (state.members === 'x' && !rows.has(1)) await sleep(1)
    } finally {
      state.running -= 1
    }
  })
  const { route } = await alternating(t, { report })
  const controller = new AbortController()
  const ask = (init) => fetch(route('http://pair/queries/report'), init)
  ask({ signal: controller.signal }).catch(() => {})
  await eventually(() => state.running === 1, 'it has begun')
  controller.abort()
  await eventually(() => state.running === 0, 'it has ended')
  t.strictSame([(await ask()).ok, state.members], [true, 'xx'])
})

t.test('the timers of a run that answers a claim are guarded', async (t) => {
  const ends = t.capture(TwinRun.prototype, 'onEnd', TwinRun.prototype.onEnd).calls
  const { state } = reporting(t)
  const report = longQuery(async ({ rows }) => {
    state.running += 1
    while (state.members === 'x' && !rows.has(1)) await sleep(1)
  })
  const { primary, standby } = await openServers(t, scripted().define({ queries: { report } }))
  const controller = new AbortController()
  const first = failureOf(primary.query('report', undefined, { signal: controller.signal }))
  await eventually(() => state.running === 1, 'it has begun')
  controller.abort()
  await first
  await primary.member.switchover()
  await standby.query('report')
  t.strictSame([state.members, ends.map(({ args }) => args[0])], ['xx', [true, true]])
})

t.test('a member remembers its runs for a minute, and within bounds', async (t) => {
  const clock = new HandClock()
  const past = new PastRuns(clock)
  const add = (ticket, length) =>
    past.add({ ticket, call: { args: 'x'.repeat(length) }, isUnanswered: ticket === 0 })
  const kept = (...tickets) => tickets.filter((each) => past.get(each))
  for (let ticket = 0; ticket <= 1_024; ticket += 1) add(ticket, 1)
  t.strictSame(kept(0, 1, 2, 1_024), [0, 2, 1_024])
  add('large', 2 ** 25)
  t.strictSame(kept(0, 1_024, 'large'), ['large'])
  clock.move(60_000)
  past.forgetOld()
  t.strictSame(kept('large'), [])
})
