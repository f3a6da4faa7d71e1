// suite: quick, alone
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { spawnSync } from 'node:child_process'
import inspector from 'node:inspector'
import { Writable } from 'node:stream'
import { promisify } from 'node:util'
import t from 'tap'
import { CallWatchdog } from '#lib/member/call-watchdog.js'

function open(t, hangAfterMs: number) {
  const program = { code: '', calls: { commands: [], queries: [] } }
  const watchdog = new CallWatchdog({ program, folder: undefined, hangAfterMs: () => hangAfterMs })
  t.teardown(() => watchdog.close())
  const run = (read: () => void): boolean => {
    watchdog.enter({ kind: 'query', name: 'search', args: '' }, { high: 0, low: 0 })
    return watchdog.run(read)
  }
  return Object.assign(run, { exempt: (maxMs) => watchdog.exempt(maxMs) })
}

function spin(ms: number): void {
  for (const end = performance.now() + ms; performance.now() < end;);
}

t.test('a loop or a wait is interrupted, and an exception passes', async (t) => {
  const run = open(t, 10)
  t.notOk(run(() => spin(Number.POSITIVE_INFINITY)))
  t.notOk(run(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)))
  t.throws(() => open(t, 60_000)(() => JSON.parse('')), SyntaxError)
})

t.test('an interrupt never reaches the code after its read', async (t) => {
  const run = open(t, 10)
  // The duration settles where the read's end and the interrupt coincide.
  for (let [round, ms] = [0, 8]; round < 30; round++) {
    ms += run(() => spin(ms)) ? 0.2 : -0.2
    spin(1)
  }
  run(() => {})
  spin(30)
  t.pass()
})

t.test('an interrupt waits for a write to a stream, and leaves the timers working', async (t) => {
  const run = open(t, 10)
  let last = ''
  const write = (chunk, _encoding, done) => {
    spin(0.2)
    last = String(chunk)
    done()
  }
  const stream = new Writable({ write })
  for (let round = 0; round < 10; round++) {
    run(() => {
      for (;;) stream.write('row')
    })
    stream.write('after')
    t.equal(last, 'after')
    run(() => {
      for (;;) clearTimeout(setTimeout(() => {}, 3))
    })
    await promisify(setTimeout)(3)
  }
})

t.test('no asynchronous context outlasts an interrupt', async (t) => {
  const [interrupted, patient] = [open(t, 10), open(t, 60_000)]
  const tenant = new AsyncLocalStorage()
  const resource = tenant.run('start', () => new AsyncResource('test'))
  const endless = () => tenant.run('ann', () => spin(Number.POSITIVE_INFINITY))
  const seen = []
  const note = (error?) => void seen.push(error ?? tenant.getStore())
  process.on('uncaughtExceptionMonitor', note)
  for (const read of [endless, () => resource.runInAsyncScope(endless)]) {
    await new Promise((done) => {
      setImmediate(() => {
        seen.push(interrupted(read))
        note()
        patient(note)
        done(resource.runInAsyncScope(note))
      })
    })
    t.strictSame(seen.splice(0), [false, undefined, undefined, 'start'])
  }
  process.off('uncaughtExceptionMonitor', note)
})

t.test('the time of a frozen process does not count', async (t) => {
  const script = `sleep 0.1; kill -STOP ${process.pid}; sleep 1.5; kill -CONT ${process.pid}; sleep 0.05`
  t.ok(open(t, 2_000)(() => spawnSync('sh', ['-c', script])))
})

t.test('exempt time does not count, until it ends or runs out', async (t) => {
  const wait = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
  const run = open(t, 500)
  let hasWaited = false
  const isDone = run(() => {
    run.exempt(3_600_000)
    wait(700)
    hasWaited = true
    run.exempt(0)
    wait()
  })
  t.same([hasWaited, isDone], [true, false])
  const short = open(t, 10)
  t.notOk(
    short(() => {
      short.exempt(50)
      wait()
    }),
  )
})

t.test('nothing is interrupted while a debugger may attach', async (t) => {
  inspector.open(0, '127.0.0.1')
  t.teardown(() => inspector.close())
  t.ok(open(t, 10)(() => spin(50)))
})
