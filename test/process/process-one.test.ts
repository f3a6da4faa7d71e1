// suite: integration, alone
/** `hotpair` as process 1 of a PID namespace, to which the kernel applies no default action. */

import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import t, { type Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { enterScratchFolder, freeAddress, freeMembers, writeJson } from '../compat/support.js'
import { ask, probe } from '../operator/support.js'
import { type Running, startUnder } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'

const unshare = ['unshare', '--user', '--map-root-user', '--pid', '--kill-child'] as const
const isAllowed = spawnSync(unshare[0], [...unshare.slice(1), 'true']).status === 0
const options = { skip: !isAllowed && 'unshare is not allowed', timeout: 120_000 }

enterScratchFolder()

let fileCount = 0

function writeModule(text: string): string {
  const path = resolve(`${++fileCount}.mjs`)
  writeFileSync(
    path,
    `${text}\nexport const app = { init: () => ({}), process() {}, deliver() {} }`,
  )
  return path
}

function config(settings: object): readonly string[] {
  return ['--config', writeJson(`${++fileCount}.json`, settings)]
}

async function memberConfig(changes: object = {}): Promise<readonly string[]> {
  const members = await freeMembers()
  return config({ pair: 'one', member: 'a', members, arbiter: 'none', warmup: false, ...changes })
}

/** `preload` runs before hotpair's first line. */
function startAsOne(t: Test, args: readonly string[], preload = ''): Running {
  return startUnder(t, [...unshare, process.execPath, '--import', writeModule(preload)], args)
}

function childrenOf(pid: number | undefined): readonly number[] {
  const list = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')
  return list.split(' ').filter(Boolean).map(Number)
}

async function signalAfter(running: Running, text: string, signal = 'SIGTERM'): Promise<void> {
  await eventually(() => running.out.includes(text), `it prints ${text}`)
  for (const pid of childrenOf(running.child.pid)) process.kill(pid, signal)
}

const ended = (running: Running) => soon(running.ended, 'it has ended')

const signalWhileParsing = `import util from 'node:util'
  import { syncBuiltinESMExports } from 'node:module'
  const { parseArgs } = util
  util.parseArgs = (config) => (process.kill(process.pid, 'SIGTERM'), parseArgs(config))
  syncBuiltinESMExports()`

t.test('a signal before a command has read its settings is not lost', options, async (t) => {
  const witness = { listen: await freeAddress(), folder: resolve('records'), pairs: { one: {} } }
  const commands = [
    [['witness', ...config(witness)], 0],
    [['unit', '--socket', resolve('unit')], 0],
    [['status', await freeAddress(), '--watch'], 143],
  ] as const
  for (const [args, code] of commands) {
    t.match(await ended(startAsOne(t, args, signalWhileParsing)), { code }, args[0])
  }
})

t.test('probes answer during the import, and a signal ends it', options, async (t) => {
  const listen = await freeAddress()
  const module = writeModule(`console.log('importing'); await new Promise(() => {})`)
  const running = startAsOne(t, ['run', module, ...(await memberConfig({ probes: { listen } }))])
  await eventually(() => running.out.includes('importing'), 'it imports')
  const codes = await probe({ url: `http://${listen}` })
  t.same(codes, { healthz: 200, readyz: 503, primary: 503, standby: 503 })
  await signalAfter(running, 'importing', 'SIGINT')
  t.match(await ended(running), { code: 0, err: /^$/ })
})

t.test('a signal ends the wait for DNS', options, async (t) => {
  const silentDns = `import dns from 'node:dns'
    import { syncBuiltinESMExports } from 'node:module'
    dns.lookup = dns.promises.lookup = () => new Promise(() => console.log('resolving'))
    syncBuiltinESMExports()
    setInterval(() => {}, 1000)`
  const members = { a: 'a.invalid:7400', b: 'b.invalid:7400' }
  const settings = await memberConfig({ members, secret: 'fake-secret-for-tests-only' })
  const running = startAsOne(t, ['run', writeModule(''), ...settings], silentDns)
  await signalAfter(running, 'resolving')
  t.match(await ended(running), { code: 0, out: /^(resolving\n)+$/, err: /^$/ })
})

t.test('orphans are reaped, and a second signal ends a hung process', options, async (t) => {
  const module = writeModule(`import { spawn } from 'node:child_process'
    import { once } from 'node:events'
    const exits = [1, 2, 3].map((code) => once(spawn('sh', ['-c', 'sleep 0 & exit ' + code]), 'close'))
    // Lets zombies of both kinds gather before the event loop sees any.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)
    process.on('SIGTERM', () => { console.log('hanging'); for (;;); })
    console.log('exits', (await Promise.all(exits)).map(([code]) => code).join())
    await new Promise(() => setInterval(() => {}, 1000))`)
  const running = startAsOne(t, ['run', module, ...(await memberConfig())])
  await eventually(() => running.out.includes('exits'), 'its children have ended')
  t.equal(running.out, 'exits 1,2,3\n', 'its own children keep their exit status')
  const [pid] = childrenOf(running.child.pid)
  await eventually(() => childrenOf(pid).length === 0, 'no zombie is left')
  await signalAfter(running, 'exits')
  await signalAfter(running, 'hanging')
  t.match(await ended(running), { code: 143 })
})

t.test('a host is ready when its members are, and reaps their keepers', options, async (t) => {
  const listen = await freeAddress()
  const hosts = { h1: '127.0.0.11', h2: '127.0.0.12' }
  const layout = { name: 'one', partitions: 1, hosts, port: await freePorts(8, []) }
  const times = { windowMs: 500, startWindowMs: 500, warmup: false }
  const file = config({ ...layout, ...times, arbiter: 'none', probes: { listen } })
  const running = startAsOne(t, ['run', writeModule(''), ...file, '--host', 'h1'])
  const readyz = () => ask({ url: `http://${listen}` }, '/readyz').then(({ status }) => status)
  await eventually(() => running.out.includes('worker pids'), 'the worker starts')
  await eventually(readyz, 'it is ready', { accept: (status) => status === 200 })
  const [supervisor] = childrenOf(running.child.pid)
  const [worker = Number.NaN] = childrenOf(supervisor)
  const gone = [worker, ...childrenOf(worker)]
  process.kill(worker, 'SIGKILL')
  await eventually(() => running.err.includes('restarting'), 'the supervisor notices')
  t.equal(await readyz(), 503)
  await eventually(() => !childrenOf(supervisor).some((pid) => gone.includes(pid)), 'it reaps')
  await signalAfter(running, '')
  t.match(await ended(running), { code: 0 })
})
