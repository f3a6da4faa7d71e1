// suite: integration, alone
/** The `hotpair` executable and `hotpair unit`: output, exit codes, and a unit started first. */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface, type Interface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { openMember } from 'hotpair'
import t, { type Test } from 'tap'
import { portsOfPair } from '../member/support.js'
import { temporaryFolder } from '../support/folder.js'
import { aloneTiming, deadlineMs } from '../support/timing.js'
import { Driver } from './driver.js'

const program = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))

function hotpair(...args: string[]): { code: number | null; out: string; err: string } {
  const options = { encoding: 'utf8', timeout: deadlineMs } as const
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, ...args], options)
  return { code: status, out: stdout, err: stderr }
}

interface Running {
  readonly child: ChildProcess
  /** Its standard output, by line. */
  readonly lines: AsyncIterator<string>
}

function start(t: Test, ...args: string[]): Running {
  const stdio = ['ignore', 'pipe', 'inherit'] as const
  const child = spawn(process.execPath, [program, ...args], { stdio: [...stdio] })
  t.teardown(() => child.kill('SIGKILL'))
  const reader: Interface = createInterface({ input: child.stdout })
  return { child, lines: reader[Symbol.asyncIterator]() }
}

/** The unit's first log line with `phase`. */
async function untilPhase({ lines }: Running, phase: string): Promise<Record<string, unknown>> {
  for (;;) {
    const { value, done } = await lines.next()
    if (done) throw new Error(`it ended before it was ${phase}`)
    const report = JSON.parse(value)
    if (report.phase === phase) return report
  }
}

/** The pids of the units that servers have started. */
function temporaryUnits(socket: string): string[] {
  return readdirSync('/proc').filter((pid) => {
    try {
      const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
      return words.includes(socket) && words.includes('--once')
    } catch {
      return false
    }
  })
}

t.test('the command prints help and the version', async (t) => {
  t.match(hotpair('--help'), { code: 0, out: /^ {2}unit /m, err: '' })
  t.match(hotpair('unit', '--help'), { code: 0, out: /--config FILE.*exit codes/s, err: '' })
  const manifest = readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')
  t.equal(hotpair('--version').out.trim(), JSON.parse(manifest).version)
})

t.test('invalid arguments are named, with exit code 2', async (t) => {
  t.match(hotpair(), { code: 2, out: '', err: /missing command/ })
  t.match(hotpair('unite'), { code: 2, out: '', err: /unknown command 'unite'/ })
  t.match(hotpair('unit', '--nope').err, /^hotpair: .*\nSee 'hotpair unit --help'.\n$/)
  t.match(hotpair('unit', '--sokcet', '/run/x'), { code: 2, out: '', err: /'--sokcet'/ })
  const path = join(temporaryFolder(t), 'unit.json')
  writeFileSync(path, JSON.stringify({ socket: '/run/x', linger: 5 }))
  const err = /in .*unit\.json: linger is not an option/
  t.match(hotpair('unit', '--config', path), { code: 2, out: '', err })
})

t.test('a system error gives exit code 1', async (t) => {
  const path = join(temporaryFolder(t), 'missing', 'folder', 'unit.sock')
  t.match(hotpair('unit', '--socket', path), { code: 1, out: '', err: /folder of the socket/ })
})

t.test('a second unit on the same socket is refused, and the first goes on', async (t) => {
  const path = join(temporaryFolder(t), 'unit.sock')
  const first = start(t, 'unit', '--socket', path)
  await untilPhase(first, 'waiting')
  const err = /another process listens on the socket/
  t.match(hotpair('unit', '--socket', path), { code: 1, out: '', err })
  t.ok(existsSync(path), 'the socket is still that of the first')
  first.child.kill('SIGTERM')
  t.same(await once(first.child, 'exit'), [0, null])
  t.notOk(existsSync(path), 'it takes its socket with it')
})

t.test('a unit that was there first serves successive servers', async (t) => {
  const home = temporaryFolder(t)
  process.env['XDG_RUNTIME_DIR'] = home
  const config = join(home, 'unit.json')
  writeFileSync(config, JSON.stringify({ pair: 'test', member: 'a' }))
  const unit = start(t, 'unit', '--config', config)
  await untilPhase(unit, 'waiting')
  const driver = await Driver.open(t, { unit: 'process', ...aloneTiming })
  const first = driver.start('a')
  t.match(await untilPhase(unit, 'serving'), { serverPid: first.pid, taken: 1, died: 0 })
  await driver.until(() => first.role === 'primary', 'it is primary')
  first.send({ type: 'close' })
  await first.ended
  t.match(await untilPhase(unit, 'waiting'), { taken: 1, died: 0 }, 'it waits for the next')
  const second = driver.start('a')
  t.match(await untilPhase(unit, 'serving'), { serverPid: second.pid, taken: 2, died: 0 })
  second.child.kill('SIGKILL')
  t.match(await untilPhase(unit, 'gone'), { serverPid: second.pid, taken: 2, died: 1 })
  unit.child.kill('SIGINT')
  t.same(await once(unit.child, 'exit'), [0, null])
})

t.test('a permanent unit replaces one that a server has started', async (t) => {
  const unitSocket = join(temporaryFolder(t), 'unit.sock')
  const driver = await Driver.open(t, { unit: 'process', unitSocket, ...aloneTiming })
  const server = driver.start('a')
  await driver.until(() => server.role === 'primary', 'it is primary')
  const former = temporaryUnits(unitSocket)
  const unit = start(t, 'unit', '--socket', unitSocket)
  await untilPhase(unit, 'waiting')
  const others = new Set<string>()
  const watch = setInterval(() => {
    for (const pid of temporaryUnits(unitSocket)) others.add(pid)
  }, 10)
  t.teardown(() => clearInterval(watch))
  t.match(await untilPhase(unit, 'serving'), { serverPid: server.pid, refused: 0 })
  for (const pid of former) others.delete(pid)
  t.same([...others], [], 'the server has started none beside it')
  t.equal(server.all('role').length, 1, 'no role has changed')
  server.send({ type: 'close' })
  await server.ended
  t.equal(unit.child.exitCode, null, 'it stays')
})

const needsRoot = process.getuid?.() !== 0 && 'a mount needs root'

t.test(
  'one at the same path of another container is left alone',
  { skip: needsRoot },
  async (t) => {
    const home = temporaryFolder(t)
    const unitSocket = join(home, 'unit.sock')
    const words = [process.execPath, program, 'unit', '--socket', unitSocket, '--once']
    const script = 'mount -t tmpfs -o mode=700 none "$0" && exec "$@"'
    const foreign = spawn('unshare', ['--mount', 'sh', '-c', script, home, ...words], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    t.teardown(() => foreign.kill('SIGKILL'))
    await once(foreign.stdout, 'data')
    await untilPhase(start(t, 'unit', '--socket', unitSocket), 'waiting')
    const err = /another process listens on the socket/
    t.match(hotpair('unit', '--socket', unitSocket), { code: 1, out: '', err })
    // Its exit would be reported a little later.
    await sleep(300)
    t.same([foreign.exitCode, foreign.signalCode], [null, null])
  },
)

t.test('a unit whose socket was removed ends, unless it has a server', async (t) => {
  const home = temporaryFolder(t)
  const unitSocket = join(home, 'folder', 'unit.sock')
  const unit = start(t, 'unit', '--socket', unitSocket)
  await untilPhase(unit, 'waiting')
  const driver = await Driver.open(t, { unit: 'process', unitSocket, ...aloneTiming })
  const first = driver.start('a')
  await driver.until(() => first.role === 'primary', 'it is primary')
  rmSync(join(home, 'folder'), { recursive: true })
  await sleep(1_500)
  t.equal(unit.child.exitCode, null, 'it sends heartbeats for its server')
  first.child.kill('SIGKILL')
  t.same(await once(unit.child, 'exit'), [1, null])
  const second = driver.start('a')
  await driver.until(() => second.role === 'primary', 'the ports are free for the next')
})

t.test('a server whose unit cannot listen says why, without waiting for it', async (t) => {
  const unitSocket = join(temporaryFolder(t), 'missing', 'folder', 'unit.sock')
  const { a, b } = await portsOfPair()
  const begun = Date.now()
  await t.rejects(
    openMember({
      pair: 'test',
      member: 'a',
      members: { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}` },
      arbiter: 'none',
      unit: 'process',
      unitSocket,
      app: { init: () => ({}), process: () => {}, deliver: () => {} },
    }),
    {
      code: 'ERR_HOTPAIR_UNIT',
      message: /a new unit was started but exited: .*folder of the socket/,
    },
  )
  t.comment(`refused after ${Date.now() - begun} ms`)
})
