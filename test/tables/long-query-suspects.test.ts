// suite: integration, alone
/** A long query that may have hung or crashed one member does not start on the other. */

import { EventEmitter, on } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import v8 from 'node:v8'
import { longQuery } from 'hotpair/service'
import t from 'tap'
import { LoopMarks } from '#lib/assembly/loop-marks.js'
import { CallWatchdog } from '#lib/member/call-watchdog.js'
import { PeerQueries } from '#lib/server/replica/peer-queries.js'
import { digestOf } from '#lib/wire/call-mark.js'
import { failureOf, openAlone, openServers } from '../service/support.js'
import { eventually } from '../support/timing.js'
import { scripted, simulate } from './support.js'

const call = { kind: 'query', name: 'report', args: '' }

t.test('all its code is marked, and no other', async (t) => {
  let marked: string | undefined
  t.capture(CallWatchdog.prototype, 'enter', ({ name }) => {
    marked = name
  })
  t.capture(CallWatchdog.prototype, 'leave', () => {
    marked = undefined
  })
  const report = () =>
    longQuery(async ({ rows }) => {
      const seen = new Set([marked])
      for (let count = 0; count < 5; count += 1) {
        await sleep(1)
        seen.add(marked)
        seen.add(await new Promise((resolve) => setTimeout(() => resolve(marked), 1)))
        seen.add(await new Promise((resolve) => process.nextTick(() => resolve(marked))))
        for await (const _ of rows);
        seen.add(marked)
      }
      return [...seen]
    })
  const server = await openAlone(t, scripted().define({ queries: { x: report(), y: report() } }))
  const elsewhere = new Set()
  const timer = setInterval(() => elsewhere.add(marked), 1)
  t.teardown(() => clearInterval(timer))
  t.strictSame(await Promise.all([server.query('x'), server.query('y')]), [['x'], ['y']])
  t.strictSame([...elsewhere], [undefined])
})

t.test('a chain of promises through other code does not renew its mark for ever', async (t) => {
  const entered = t.capture(CallWatchdog.prototype, 'enter').calls
  const bus = new EventEmitter()
  const work = async () => {
    for await (const [done] of on(bus, 'job')) done()
  }
  void work()
  const report = longQuery(async () => {
    for (let count = 0; count < 20_000; count += 1)
      await new Promise((done) => bus.emit('job', done))
  })
  const server = await openAlone(t, scripted().define({ queries: { report } }))
  await server.query('report')
  t.ok(entered.length < 6_000, `${entered.length} marks`)
})

t.test('an abandoned run stays listed while a short timer of it is due', async (t) => {
  const run = { hasEnded: false, timer: undefined }
  const report = longQuery(async ({ rows }) => {
    const renew = () => Object.assign(run, { timer: setTimeout(renew, 5_000) })
    const limit = setTimeout(() => {}, 600_000)
    t.teardown(() => clearTimeout(limit))
    renew()
    try {
      while (!rows.has(1)) await sleep(1)
    } finally {
      run.hasEnded = true
    }
  })
  const { primary, standby } = await openServers(t, scripted().define({ queries: { report } }))
  const told = t.capture(standby.member.server.suspects.peerQueries, 'onRunning').calls
  const listed = () =>
    told.map(({ args: [{ digests, forgotten }] }) => digests.length + forgotten.length)
  const controller = new AbortController()
  const result = failureOf(primary.query('report', undefined, { signal: controller.signal }))
  await eventually(() => run.timer, 'it has begun')
  controller.abort()
  await result
  await eventually(() => run.hasEnded, 'its code has ended')
  // The handover reaches the standby after any earlier message.
  await primary.member.switchover()
  t.equal(listed().at(-1), 1)
  clearTimeout(run.timer)
  await eventually(() => listed().at(-1) === 0, 'it is no longer listed')
})

t.test('after an uncaught exception, the loss of the member counts', async (t) => {
  let isHeld = true
  const report = longQuery(async () => {
    while (isHeld) await sleep(1)
  })
  const { primary, standby } = await openServers(t, scripted().define({ queries: { report } }))
  const told = t.capture(standby.member.server.suspects.peerQueries, 'onRunning').calls
  const result = primary.query('report')
  await eventually(() => told.length === 1, 'it has begun')
  // The event itself would fail this test.
  process.listeners('uncaughtExceptionMonitor').at(-1)(new Error('from a shared client'))
  isHeld = false
  await result
  await eventually(() => told.length === 3, 'it has ended')
  t.strictSame(
    told.map(({ args }) => args[0].isAtRisk),
    [false, true, false],
  )
})

t.test('its mark is made once, and leaves that of another call alone', async (t) => {
  const [marks, log] = [new LoopMarks(), []]
  marks.watchdog = {
    enter: ({ name }) => log.push(name),
    leave: () => log.push('none'),
    run: (read) => read(),
  }
  marks.markRead(call)
  marks.markRead(call)
  marks.runRead({ ...call, name: 'short' }, () => {
    marks.markRead(undefined)
    marks.markRead(call)
  })
  marks.markRead(call)
  t.strictSame(log, ['report', 'short', 'none', 'report'])
})

/** The first run of the query awaits `release`. */
async function withHeldRun() {
  const runs = { count: 0, release() {} }
  const held = new Promise((resolve) => Object.assign(runs, { release: resolve }))
  const report = longQuery(() => (++runs.count === 1 ? held : 'done'))
  const simulated = await simulate({ queries: { report } })
  const result = failureOf(simulated.pair.connect().query('report'))
  await simulated.pair.advance(100)
  return { ...simulated, result, runs, release: () => runs.release('done') }
}

t.test('an equal call on the peer starts only once an abandoned run has ended', async (t) => {
  const { pair, result, runs, release, switchover } = await withHeldRun()
  await switchover()
  await pair.run(result)
  const second = pair.connect().query('report')
  await pair.advance(3_000)
  t.equal(runs.count, 2)
  release()
  t.same([await pair.run(second), runs.count], ['done', 3])
})

t.test('an abandoned run that never ends holds up equal calls only for a time', async (t) => {
  const { pair, result, runs, switchover } = await withHeldRun()
  await switchover()
  await pair.run(result)
  const client = pair.connect()
  const repeated = Array.from({ length: 4 }, () => failureOf(client.query('report')))
  t.equal(await pair.run(client.query('report', 'other')), 'done')
  await pair.advance(5_000)
  t.strictSame([await pair.run(client.query('report')), runs.count], ['done', 4])
  t.match(await pair.run(Promise.all(repeated)), Array(4).fill(/^TIMEOUT/))
})

t.test('after a kill, it starts again at once', async (t) => {
  const { pair, result, failover } = await withHeldRun()
  await failover()
  t.same(await pair.run(result), { result: 'done' })
})

for (const [hangMs, expected] of [
  [2_000, { result: 'done' }],
  [20_000, 'SUSPECT not-executed'],
]) {
  t.test(
    `the peer waits 5 s for a member that hangs for ${hangMs} ms outside any call`,
    async (t) => {
      const { pair, result, release } = await withHeldRun()
      pair.hang(pair.primary, hangMs)
      await pair.advance(hangMs)
      release()
      t.same(await pair.run(result), expected)
    },
  )
}

t.test('a query that runs on a stalled peer waits for the verdict', async (t) => {
  let isStalled = true
  const queries = new PeerQueries(Date.now, () => isStalled)
  queries.onRunning({ forgotten: [], isAtRisk: false, digests: [digestOf(call)] })
  t.strictSame(
    [queries.judge(call), queries.judge({ ...call, args: '1' })],
    ['postponed', undefined],
  )
  isStalled = false
  queries.onPeerHung(true)
  t.equal(queries.judge(call), undefined)
})

t.test('no query waits for a run on an unreachable peer', async (t) => {
  const verdicts = [false, true].map((isAtRisk) => {
    const queries = Object.assign(new PeerQueries(Date.now, () => false), { isSilent: true })
    queries.onRunning({ forgotten: [], isAtRisk, digests: [digestOf(call)] })
    return queries.judge(call)
  })
  t.strictSame(verdicts, [undefined, 'refused'])
})

t.test('a query waits for one equal run on the peer, and not for later ones', async (t) => {
  const queries = new PeerQueries(Date.now, () => false)
  const verdicts = [1, 2, 1].map((count) => {
    queries.onRunning({
      forgotten: [],
      isAtRisk: false,
      digests: Array(count).fill(digestOf(call)),
    })
    return queries.judge(call)
  })
  t.strictSame(verdicts, ['postponed', 'postponed', undefined])
})

t.test('with a high heap, any hang or the loss of the peer counts', async (t) => {
  const verdicts = (isAtRisk: boolean, fail: (queries: PeerQueries) => void) => {
    let now = 0
    const queries = new PeerQueries(
      () => now,
      () => false,
    )
    queries.onRunning({ forgotten: [], isAtRisk, digests: [digestOf(call)] })
    fail(queries)
    queries.onLinkUp()
    t.equal(queries.judge({ ...call, args: 'other' }), undefined)
    return [0, 5_000, 60_000].map((at) => {
      now = at
      return queries.judge(call) ?? 'runs'
    })
  }
  const [lose, hang] = [(each) => each.onLinkDown(), (each) => each.onPeerHung(true)]
  t.strictSame(verdicts(true, lose), ['refused', 'refused', 'runs'])
  t.strictSame(verdicts(true, hang), ['postponed', 'refused', 'runs'])
  for (const fail of [lose, hang]) t.strictSame(verdicts(false, fail), ['runs', 'runs', 'runs'])
})

t.test('a member tells its peer while its heap is high', async (t) => {
  let isHeld = true
  const report = longQuery(async () => {
    while (isHeld) await sleep(1)
  })
  const { primary, standby } = await openServers(t, scripted().define({ queries: { report } }))
  const { getHeapStatistics } = v8
  const told = t.capture(standby.member.server.suspects.peerQueries, 'onRunning').calls
  const result = primary.query('report')
  await eventually(() => told.length === 1, 'it has begun')
  v8.getHeapStatistics = () => ({ ...getHeapStatistics(), used_heap_size: 2 ** 50 })
  syncBuiltinESMExports()
  await eventually(() => told.length === 2, 'the heap is high')
  v8.getHeapStatistics = getHeapStatistics
  syncBuiltinESMExports()
  isHeld = false
  await result
  await eventually(() => told.at(-1).args[0].digests.length === 0, 'it has ended')
  t.match(told[1].args[0], { isAtRisk: true, digests: [Number] })
})
