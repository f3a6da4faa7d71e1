// suite: integration, alone
/** What a long query leaves behind when it is cut short does not fail on both members. */

import { spawnSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { longQuery } from 'hotpair/service'
import t from 'tap'
import { followCallbacks } from '#lib/runtime/callback-owners.js'
import { TwinRun } from '#lib/service/gateway/tables/twin-run.js'
import { failureOf, openServers } from '../service/support.js'
import { eventually } from '../support/timing.js'
import { scripted } from './support.js'

const call = { kind: 'query', name: 'report', args: '' }

/** A closed run of `work`. Its guard has a clock that only `advance` moves. */
function runOf(work, { isRepeat = false, isCutShort = true } = {}) {
  const run = { now: 0, due: [], suspicion: undefined, faults: [], isMarked: false }
  const following = followCallbacks({
    enter: () => Object.assign(run, { isMarked: true }),
    leave: () => Object.assign(run, { isMarked: false }),
  })
  const twin = new TwinRun(following, {
    call,
    clock: { now: () => run.now, setTimer: (ms, fire) => run.due.push([run.now + ms, fire]) },
    guard: { hasPeerRun: () => isRepeat, suspicionOf: () => run.suspicion },
    isClosed: () => false,
    report: ({ code, message }) => run.faults.push(`${code} ${message}`),
    onBlamed() {},
  })
  const result = following.run(() => work(run))
  twin.onEnd(isCutShort)
  twin.close()
  const advance = (ms) => {
    for (const end = run.now + ms; run.now < end; ) {
      run.now += 100
      for (const [at, fire] of run.due.splice(0))
        if (at <= run.now) fire()
        else run.due.push([at, fire])
    }
  }
  return Object.assign(run, { result, advance, isMarked: false })
}

t.test('a timer of an abandoned run is marked, with all that follows from it', async (t) => {
  const { result } = runOf(async (run) => {
    await sleep(20)
    const isFirstMarked = run.isMarked
    run.isMarked = false
    return [isFirstMarked, await new Promise((done) => setTimeout(() => done(run.isMarked), 20))]
  })
  t.strictSame(await result, [true, true])
})

t.test('a timer that throws or rejects is reported once', async (t) => {
  const fail = (text) => {
    throw new Error(text)
  }
  const { faults } = runOf(() => {
    setInterval(fail, 1, 'thrown')
    setInterval(async () => fail('rejected'), 1)
  })
  await eventually(() => faults.length >= 2)
  await sleep(10)
  t.strictSame(
    faults.map((text) => text.replace(/ .* /, ' ')),
    ['ERR_HOTPAIR_HANDLER thrown', 'ERR_HOTPAIR_HANDLER rejected'],
  )
})

for (const [suspicion, forMs, expected] of [
  ['stalled', 120_000, { fired: ['kept'], faults: 0 }],
  ['blamed', 30_000, { fired: ['kept'], faults: 0 }],
  ['blamed', 120_000, { fired: [], faults: 1 }],
]) {
  t.test(
    `the timers of a repetition wait while the peer is ${suspicion} ${forMs} ms`,
    async (t) => {
      const fired = []
      const start = () => ['kept', 'cleared'].map((name) => setTimeout(() => fired.push(name), 1))
      const run = Object.assign(runOf(start, { isRepeat: true, isCutShort: false }), { suspicion })
      await sleep(5)
      clearTimeout(run.result[1])
      run.advance(forMs)
      t.strictSame(fired, [])
      run.suspicion = undefined
      run.advance(1_000)
      t.strictSame({ fired, faults: run.faults.length }, expected)
    },
  )
}

t.test('a long timeout of a repetition fires a second after its twin', async (t) => {
  const fired = []
  const run = runOf(() => setTimeout(() => fired.push(run.now), 600_000).unref(), {
    isRepeat: true,
  })
  run.result._onTimeout()
  run.advance(2_000)
  t.strictSame(fired, [1_000])
})

t.test('after ten minutes, an interval belongs to the application', async (t) => {
  let count = 0
  const run = runOf(() => setInterval(() => count++, 1))
  t.teardown(() => clearInterval(run.result))
  run.advance(601_000)
  await eventually(() => count > 2)
  run.suspicion = 'blamed'
  const before = count
  t.ok(await eventually(() => count > before))
})

t.test('only the errors of an abandoned run leave the process alive', async (t) => {
  const module = new URL('../../../dist/runtime/callback-owners.js', import.meta.url)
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
  const second = failureOf(standby.query('report'))
  await eventually(() => runs.count === 2, 'it is repeated')
  standby.member.server.suspects.isRefused = () => true
  t.match(await second, /^SUSPECT/)
  standby.member.server.suspects.isRefused = () => false
})
