// suite: integration, alone
/** What a long query leaves behind when it is cut short does not fail on both members. */

import { spawnSync } from 'node:child_process'
import { stat } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { longQuery } from 'hotpair/service'
import t from 'tap'
import { followCallbacks } from '#lib/globals/callback-owners.js'
import { TimerView } from '#lib/globals/followed-timer.js'
import { TwinRun } from '#lib/service/gateway/tables/twin-run.js'
import { failureOf, openServers } from '../service/support.js'
import { eventually } from '../support/timing.js'
import { scripted } from './support.js'

const call = { kind: 'query', name: 'report', args: '' }

/** A closed run of `work`. Its guard reads the time from `now`, and postponed timers look again within 1 ms. */
async function runOf(t, work, given = {}) {
  const run = {
    ...{ now: 0, suspicion: undefined, faults: [], isMarked: false },
    ...{ isRepeat: false, isCutShort: true, isPrimary: false, ...given },
  }
  const { postpone } = TimerView.prototype
  const postponed = t.capture(TimerView.prototype, 'postpone', function () {
    postpone.call(this, 1)
  }).calls
  const following = followCallbacks({
    enter: () => Object.assign(run, { isMarked: true }),
    leave: () => Object.assign(run, { isMarked: false }),
  })
  const twin = new TwinRun(following, {
    call,
    clock: { now: () => run.now, setTimer: (_, fire) => setTimeout(fire, 1) },
    guard: {
      hasPeerRun: () => run.isRepeat,
      suspicionOf: () => run.suspicion,
      get peer() {
        return run.peer
      },
    },
    isPrimary: () => run.isPrimary,
    isClosed: () => false,
    report: ({ code, message }) => run.faults.push(`${code} ${message}`),
    onBlamed() {},
  })
  const result = following.run(() => work(run))
  twin.onEnd(run.isCutShort)
  if (run.isUnlisted) await twin.untilRepeatable()
  twin.close()
  const untilPostponed = () => {
    const count = postponed.length
    return eventually(() => postponed.length > count + 3, 'its timers are postponed')
  }
  return Object.assign(run, { result, untilPostponed, isMarked: false })
}

t.test('a timer of an abandoned run is marked, with all that follows from it', async (t) => {
  const { result } = await runOf(t, async (run) => {
    await sleep(20)
    const isFirstMarked = run.isMarked
    run.isMarked = false
    return [isFirstMarked, await new Promise((done) => setTimeout(() => done(run.isMarked), 20))]
  })
  t.strictSame(await result, [true, true])
})

t.test('what a long timeout starts is followed beyond its turn', async (t) => {
  const done = { resolve(_) {} }
  const isMarked = new Promise((resolve) => Object.assign(done, { resolve }))
  const run = await runOf(t, (run) =>
    setTimeout(async () => {
      await sleep(1).then(() => stat('.'))
      run.isMarked = false
      done.resolve(await stat('.').then(() => run.isMarked))
    }, 600_000).unref(),
  )
  run.result._onTimeout()
  t.equal(await isMarked, true)
})

t.test('so is what an asynchronous timer awaits', async (t) => {
  const { result } = await runOf(
    t,
    (run) =>
      new Promise((resolve) =>
        setTimeout(async () => {
          await sleep(1).then(() => stat('.'))
          run.isMarked = false
          resolve(await stat('.').then(() => run.isMarked))
        }, 1),
      ),
  )
  t.equal(await result, true)
})

t.test('a poller holds up the repetition for one delay', async (t) => {
  const poll = (run) => {
    run.now += 1
    run.timer = setTimeout(poll, 5, run)
  }
  const run = await runOf(t, poll, { isUnlisted: true })
  clearTimeout(run.timer)
  t.ok(run.now > 5)
})

t.test(
  'a completed run keeps its timers on a standby, although the peer has run its call',
  async (t) => {
    const given = { isRepeat: true, isCutShort: false, isPrimary: true, count: 0 }
    const run = await runOf(t, (run) => setInterval(() => run.count++, 1), given)
    t.teardown(() => clearInterval(run.result))
    await eventually(() => run.count > 0)
    Object.assign(run, { isPrimary: false, count: 0 })
    t.ok(await eventually(() => run.count > 2))
  },
)

t.test('a run that only its caller has given up is left alone', async (t) => {
  const work = (run) => sleep(5).then(() => run.isMarked)
  t.equal(await (await runOf(t, work, { isPrimary: true })).result, false)
})

t.test('a standby postpones timers only once it has lost contact with its peer', async (t) => {
  const given = { peer: {}, isUnlisted: true, count: 0 }
  const run = await runOf(t, (run) => setInterval(() => run.count++, 1), given)
  t.teardown(() => clearInterval(run.result))
  await eventually(() => run.count > 2)
  Object.assign(run, { peer: {}, count: 0 })
  await run.untilPostponed()
  t.equal(run.count, 0)
})

t.test('the exception of a repetition leaves it marked', async (t) => {
  const start = () => setTimeout(() => JSON.parse('{'), 600_000).unref()
  const run = await runOf(t, start, { isRepeat: true, isCutShort: false })
  t.throws(() => run.result._onTimeout(), SyntaxError)
  t.equal(run.isMarked, true)
})

t.test('an interval that throws goes on, and causes at most ten faults', async (t) => {
  let count = 0
  const fail = () => {
    throw new Error(`tick ${++count}`)
  }
  const { faults, result } = await runOf(t, () => setInterval(fail, 1))
  await eventually(() => count > 12)
  clearInterval(result)
  t.match(faults, { length: 10, 9: /^ERR_HOTPAIR_HANDLER .* tick 10$/ })
})

t.test('a timer that is refreshed after it has fired is guarded once', async (t) => {
  const depths = []
  const calls = t.capture(TimerView.prototype, 'call', TimerView.prototype.call).calls
  await runOf(t, () => {
    const timer = setTimeout(() => {
      depths.push(calls.splice(0).length)
      if (depths.length < 5) setImmediate(() => timer.refresh())
    }, 1)
  })
  await eventually(() => depths.length === 5)
  t.strictSame(depths.slice(1), [1, 1, 1, 1])
})

for (const [change, expected] of [
  [{ now: 10_000 }, ['interval', 'kept']],
  [{ isPrimary: true }, ['interval', 'kept']],
  [{ isPrimary: true, suspicion: 'blamed' }, []],
  [{ now: 10_000, suspicion: 'stalled' }, []],
]) {
  const title = `a standby postpones an abandoned run's timers, and then has ${inspect(change)}`
  t.test(title, async (t) => {
    const fired = new Set()
    const start = () => [
      ...['cleared', 'kept'].map((name) => setTimeout(() => fired.add(name), 1).unref()),
      setInterval(() => fired.add('interval'), 1),
    ]
    const run = await runOf(t, start, { isUnlisted: true })
    t.teardown(() => run.result.map(clearTimeout))
    await run.untilPostponed()
    t.equal(fired.size, 0)
    clearTimeout(Number(run.result[0]))
    Object.assign(run, change)
    await (expected.length > 0 ? eventually(() => fired.size >= 2) : run.untilPostponed())
    t.strictSame([...fired].sort(), expected)
  })
}

for (const [forMs, expected] of [
  [60_000, { hasFired: true, faults: [] }],
  [61_000, { hasFired: false, faults: [/^ERR_HOTPAIR_SUSPECT a timer of query "report"/] }],
]) {
  t.test(`the timer of a repetition whose call is blamed for ${forMs} ms`, async (t) => {
    const given = { isRepeat: true, isCutShort: false, suspicion: 'blamed', hasFired: false }
    const start = (run) => setTimeout(() => Object.assign(run, { hasFired: true }), 1)
    const run = await runOf(t, start, given)
    await run.untilPostponed()
    run.now = forMs
    await (expected.hasFired ? run.untilPostponed() : eventually(() => run.faults.length))
    run.suspicion = undefined
    await eventually(() => run.result._destroyed, 'it has fired or is cleared')
    t.match(run, expected)
  })
}

t.test('after ten minutes, an interval belongs to the application', async (t) => {
  let count = 0
  const run = await runOf(t, () => setInterval(() => count++, 1))
  t.teardown(() => clearInterval(run.result))
  run.now = 601_000
  await eventually(() => count > 2)
  run.suspicion = 'blamed'
  const before = count
  t.ok(await eventually(() => count > before))
})

t.test('only the errors of an abandoned run leave the process alive', async (t) => {
  const module = new URL('../../../dist/globals/callback-owners.js', import.meta.url)
  const source = `import { followCallbacks } from '${module}'
    import { stat } from 'node:fs'
    const following = followCallbacks({ enter() {}, leave() {} })
    following.run(() => {
      stat('.', () => { throw new Error('thrown') })
      new Promise((_, reject) => { globalThis.reject = reject }).then(() => {})
    })
    following.catchErrors(({ message }) => {
      console.log(message)
      setImmediate(() => { if (message === 'thrown') reject(new Error('rejected')); else throw new Error('other') })
      return true
    })
    following.close()`
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', source])
  t.equal(String(stdout), 'thrown\nrejected\n')
  t.match(String(stderr), 'Error: other')
})

t.test('a repetition stops once its first run has failed on the peer', async (t) => {
  const runs = { count: 0 }
  const report = longQuery(async ({ rows }) => {
    runs.count += 1
    while (!rows.has(1)) await sleep(1)
  })
  const { primary, standby } = await openServers(t, scripted().define({ queries: { report } }))
  const controller = new AbortController()
  const first = failureOf(primary.query('report', undefined, { signal: controller.signal }))
  await eventually(() => runs.count === 1, 'it has begun')
  controller.abort()
  await first
  await primary.member.switchover()
  standby.member.server.longQueries.onPeerLost()
  const second = failureOf(standby.query('report'))
  await eventually(() => runs.count === 2, 'it is repeated')
  standby.member.server.suspects.isRefused = () => true
  t.match(await second, /^SUSPECT/)
  standby.member.server.suspects.isRefused = () => false
})
