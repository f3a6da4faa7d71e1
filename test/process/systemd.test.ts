// suite: integration, alone
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { temporaryFolder } from '../support/folder.js'
import { aloneTiming } from '../support/timing.js'
import { Driver } from './driver.js'

const root = fileURLToPath(new URL('../../../', import.meta.url))
const program = join(root, 'dist/cli/main.js')

function isThere(command: string): boolean {
  return spawnSync(command, ['--version']).status === 0
}

const hasPython = isThere('python3')
const hasSystemd = isThere('systemd-analyze')
const noPython = hasPython ? false : 'python3 is not installed'
const noSystemd = hasSystemd ? false : 'systemd-analyze is not installed'

/** Prints a line when it is listening, then each datagram as a line of JSON. */
const ear = `
import json, socket, sys
name = sys.argv[1]
heard = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
heard.bind('\\0' + name[1:] if name[0] == '@' else name)
print(json.dumps('listens'), flush=True)
while True:
    print(json.dumps(heard.recv(4096).decode()), flush=True)
`

/** Plays the service manager under `name`; calls back when it has heard a text. */
async function listen(t: Test, name: string): Promise<(text: RegExp) => Promise<string[]>> {
  const child = spawn('python3', ['-c', ear, name], { stdio: ['ignore', 'pipe', 'inherit'] })
  t.teardown(() => child.kill('SIGKILL'))
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const hear = async (text: RegExp): Promise<string[]> => {
    const heard: string[] = []
    for (;;) {
      const { value, done } = await lines.next()
      if (done) throw new Error(`not heard: ${text}; but ${JSON.stringify(heard)}`)
      heard.push(JSON.parse(value))
      if (text.test(heard.at(-1) ?? '')) return heard
    }
  }
  await hear(/listens/)
  return hear
}

function startUnit(t: Test, socket: string, env: NodeJS.ProcessEnv): ChildProcess {
  const child = spawn(process.execPath, [program, 'unit', '--socket', socket, '--quiet'], {
    env: { ...process.env, ...env },
    stdio: 'inherit',
  })
  t.teardown(() => child.kill('SIGKILL'))
  return child
}

t.test('the unit reports readiness, watchdog pings and shutdown', { skip: noPython }, async (t) => {
  const home = temporaryFolder(t)
  for (const name of [join(home, 'notify'), `@hotpair-test-${process.pid}`]) {
    const hear = await listen(t, name)
    const env = { NOTIFY_SOCKET: name, WATCHDOG_USEC: '200000' }
    const unit = startUnit(t, join(home, 'unit.sock'), env)
    t.same(await hear(/./), ['READY=1\nSTATUS=waits for its server'], 'first that it is ready')
    t.same(await hear(/./), ['WATCHDOG=1'])
    t.same(await hear(/./), ['WATCHDOG=1'])
    unit.kill('SIGTERM')
    t.same(await once(unit, 'exit'), [0, null])
    t.same((await hear(/STOPPING/)).at(-1), 'STOPPING=1')
  }
})

t.test('the unit reports its server and when that dies', { skip: noPython }, async (t) => {
  const home = temporaryFolder(t)
  const hear = await listen(t, join(home, 'notify'))
  const unitSocket = join(home, 'unit.sock')
  startUnit(t, unitSocket, { NOTIFY_SOCKET: join(home, 'notify') })
  await hear(/READY=1/)
  const driver = await Driver.open(t, { unit: 'process', unitSocket, ...aloneTiming })
  const server = driver.start('a')
  t.match((await hear(/beats for/)).at(-1), `process ${server.pid}`)
  server.child.kill('SIGKILL')
  t.match((await hear(/is dead/)).at(-1), `process ${server.pid}`)
})

t.test('an invalid watchdog interval is refused', async (t) => {
  const env = { ...process.env, NOTIFY_SOCKET: '@hotpair-nobody', WATCHDOG_USEC: 'soon' }
  const args = [program, 'unit', '--socket', join(temporaryFolder(t), 'unit.sock')]
  const { status, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8' })
  t.equal(status, 2)
  t.match(stderr, /WATCHDOG_USEC must be a whole number/)
})

const noProc = process.platform === 'linux' ? false : 'there is no /proc'

t.test('a unit spawned by a service does not notify on its behalf', { skip: noProc }, async (t) => {
  const unitSocket = join(temporaryFolder(t), 'unit.sock')
  const variables = { NOTIFY_SOCKET: '@hotpair-nobody', WATCHDOG_USEC: '1000', WATCHDOG_PID: '1' }
  Object.assign(process.env, variables)
  t.teardown(() => {
    for (const name of Object.keys(variables)) delete process.env[name]
  })
  const driver = await Driver.open(t, { unit: 'process', unitSocket, ...aloneTiming })
  const server = driver.start('a')
  await driver.until(() => server.role === 'primary', 'it is primary')
  const unit = readdirSync('/proc').find((pid) => isUnit(pid, unitSocket))
  const environment = readFileSync(`/proc/${unit}/environ`, 'utf8')
  t.match(readFileSync(`/proc/${server.pid}/environ`, 'utf8'), /NOTIFY_SOCKET=@hotpair-nobody/)
  t.notMatch(environment, /NOTIFY_SOCKET|WATCHDOG/)
  server.send({ type: 'close' })
  await server.ended
})

function isUnit(pid: string, socket: string): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0').includes(socket)
  } catch {
    return false
  }
}

t.test('the unit files are valid', { skip: noSystemd }, async (t) => {
  const home = temporaryFolder(t)
  cpSync(join(root, 'examples/systemd'), home, { recursive: true })
  const names = readdirSync(home).filter((name) => name.endsWith('.service'))
  t.same(names.sort(), ['app.service', 'hotpair-unit@.service', 'hotpair-witness.service'])
  for (const name of names) {
    const text = readFileSync(join(home, name), 'utf8')
    // What a user's machine has, and this one perhaps elsewhere.
    t.match(text, /^ExecStart=\/usr\/bin\/node /m)
    writeFileSync(join(home, name), text.replace('/usr/bin/node', process.execPath))
  }
  const started = ['app.service', 'hotpair-unit@a.service', 'hotpair-witness.service']
  const paths = started.map((name) => join(home, name))
  const env = { ...process.env, SYSTEMD_UNIT_PATH: `${home}:` }
  const args = ['verify', '--man=no', ...paths]
  const { status, stderr } = spawnSync('systemd-analyze', args, { env, encoding: 'utf8' })
  const ours = stderr
    .split('\n')
    .filter((line) => /app\.service|hotpair-unit@|hotpair-witness/.test(line))
  t.same(ours, [], 'nothing is wrong with them')
  t.equal(status, 0, stderr)
})
