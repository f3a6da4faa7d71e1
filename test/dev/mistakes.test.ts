// suite: integration, alone
/** `hotpair dev` with code that is not deterministic, stands still or crashes. */

import { once } from 'node:events'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import WebSocket from 'ws'
import { attempt } from '#lib/util/attempt.js'
import { eventually } from '../support/timing.js'
import { Dev } from './support.js'

const source = `
import { writeFileSync } from 'node:fs'
process.debugPort = 0
let next = 0
export const authenticate = (token) => token === 'right' && 'ann'
export default {
  init: () => ({ count: 0 }),
  commands: {
    add(state) { debugger; return ++state.count },
    now: (_, args, ctx) => ctx.now,
    caller: (_, args, ctx) => ctx.caller,
    clock: (state) => void (state.isLate = Date.now() > 0),
    id: (state) => void (state.id = ++next),
    hang: () => (writeFileSync('hung', ''), Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)),
    pid: () => process.pid,
    exit: () => process.exit(1),
    keep: (state) => void (state.kept = () => {}),
  },
}`

t.test(
  'nondeterminism is reported at the first call, and a crash or hang keeps the state',
  async (t) => {
    const dev = new Dev(t, source)
    await dev.start()
    t.equal(await dev.post('commands/caller', 0, { authorization: 'Bearer bob:padding' }), 'bob')
    await dev.post('commands/clock')
    t.match((await dev.error('NONDETERMINISM')).message, 'app.mjs:12')
    await dev.post('commands/id')
    await dev.error('DIVERGED')
    t.equal(await dev.post('commands/add'), 1)
    t.equal(await dev.post('commands/exit'), 'ERR_HOTPAIR_UNREACHABLE')
    await dev.error('DEV')
    t.equal(await dev.post('commands/add'), 2)
    const hung = dev.post('commands/hang')
    await eventually(() => existsSync(dev.path('hung')))
    t.match(await dev.save(`${source}\n`), { type: 'loaded' })
    t.same([await hung, await dev.post('commands/add')], ['ERR_HOTPAIR_UNREACHABLE', 3])
    rmSync(dev.path('hung'))
    dev.post('commands/hang').catch(() => {})
    await eventually(() => existsSync(dev.path('hung')))
    dev.run.child.kill('SIGKILL')
    await eventually(() => dev.run.child.stdout.closed, 'the blocked worker ends with its parent')
  },
)

t.test('a crash loses no answered call of a state that is slow to save', async (t) => {
  const dev = new Dev(
    t,
    `import fs from 'node:fs'
    import { syncBuiltinESMExports } from 'node:module'
    const { renameSync } = fs
    fs.renameSync = (...paths) => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 150)
      renameSync(...paths)
    }
    syncBuiltinESMExports()
    ${source}`,
  )
  await dev.start()
  for (let count = 0; count < 8; count++) await dev.post('commands/add')
  await dev.post('commands/exit')
  await dev.error('DEV')
  t.equal(await dev.post('commands/add'), 9)
})

t.test('no call is answered while the state cannot be saved', async (t) => {
  const dev = new Dev(t, source)
  await dev.start()
  const pid = await dev.post('commands/pid')
  const obstacle = dev.path('.hotpair/app.mjs.state.new')
  const failures = () => dev.log.filter(({ message }) => /^replies.* wait/.test(message)).length
  const isWaiting = (call) => Promise.race([call.then(() => false), sleep(300, true)])
  const obstruct = () => eventually(() => attempt(() => mkdirSync(obstacle, { recursive: true })))

  await obstruct()
  const delayed = dev.post('commands/add')
  await dev.error('STORAGE')
  t.ok(await isWaiting(delayed))
  rmSync(obstacle, { recursive: true })
  t.equal(await delayed, 1, 'the reply follows once the disk works')

  await obstruct()
  const lost = dev.post('commands/add')
  await eventually(() => failures() === 2)
  process.kill(pid, 'SIGKILL')
  t.equal(await lost, 'ERR_HOTPAIR_UNREACHABLE')
  rmSync(obstacle, { recursive: true })
  await dev.error('DEV')
  t.equal(await dev.post('commands/add'), 2)

  const mistaken = dev.post('commands/keep')
  await dev.error('STATE')
  t.match(await dev.save(source.replace('kept = () => {}', 'kept = 1')), { type: 'loaded' })
  t.same([await mistaken, await dev.post('commands/add')], ['ERR_HOTPAIR_UNREACHABLE', 3])
})

t.test('a mended import is noticed, and a closed terminal stops cleanly', async (t) => {
  const dev = new Dev(t, `import './lib/setup.mjs'\n${source}`)
  mkdirSync(dev.path('lib'))
  t.match(await dev.start(), { code: 'ERR_HOTPAIR_CONFIG' })
  writeFileSync(dev.path('lib/env.mjs'), 'process.exit(1)')
  t.match(await dev.save("import './env.mjs'", 'lib/setup.mjs'), { code: 'ERR_HOTPAIR_DEV' })
  const mended = "process.on('SIGHUP', () => process.exit())"
  t.match(await dev.save(mended, 'lib/env.mjs'), { type: 'loaded' })
  process.kill(await dev.post('commands/pid'), 'SIGHUP')
  t.equal(await dev.post('commands/add'), 1)
  t.same([await dev.stop('SIGHUP'), dev.errors.length], [0, 2])
  t.notOk(existsSync(dev.path('.hotpair/app.mjs.state.pid')))
})

t.test('a breakpoint causes no failover, and the time is right afterwards', async (t) => {
  const dev = new Dev(t, source)
  await dev.start('--inspect')
  const [url] = await eventually(() => dev.run.err.match(/ws:\S+(?=\n)/))
  const inspector = new WebSocket(url)
  t.teardown(() => inspector.terminate())
  const received = []
  inspector.on('message', (data) => received.push(JSON.parse(data)))
  await once(inspector, 'open')
  inspector.send('{"id":1,"method":"Debugger.enable"}')
  await eventually(() => received.some(({ id }) => id === 1))
  const added = dev.post('commands/add')
  await eventually(() => received.some(({ method }) => method === 'Debugger.paused'))
  t.equal((await dev.status()).condition, 'blocked')
  const resumedAt = Date.now()
  inspector.send('{"id":2,"method":"Debugger.disable"}')
  t.equal(await added, 1)
  // A false verdict would come within a window.
  await sleep(600)
  t.ok((await dev.post('commands/now')) >= resumedAt)
  t.same(
    dev.log.map(({ type }) => type),
    ['listening', 'loaded'],
  )
})

t.test('a damaged state file stays until a reset, and --auth calls the module', async (t) => {
  const dev = new Dev(t, source)
  mkdirSync(dev.path('.hotpair'))
  writeFileSync(dev.path('.hotpair/app.mjs.state'), 'damaged')
  t.match(await dev.start('--auth'), { code: 'ERR_HOTPAIR_STORAGE_DAMAGED' })
  await dev.post('dev/reset')
  const callerOf = (token) => dev.post('commands/caller', 0, { authorization: `Bearer ${token}` })
  t.same([await callerOf('right'), await callerOf('bob')], ['ann', 'ERR_HOTPAIR_UNAUTHORIZED'])
})

t.test('TypeScript needs no settings', async (t) => {
  const typed = 'export default { init: () => ({}), commands: { one: (): number => 1 } }'
  const dev = new Dev(t, typed, 'app.ts')
  await dev.start()
  t.match(await dev.save(`${typed}\nlet a: = 1`), { message: 'app.ts:2' })
  t.equal(await dev.post('commands/one'), 1)
})
