// suite: integration, alone
/** The address-space keeper: what it may do, and that it ends with its owner however that ends. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { Worker } from 'node:worker_threads'
import t, { type Test } from 'tap'
import { Keeper } from '#lib/member/keeper.js'
import { eventually } from '../support/timing.js'

const program = fileURLToPath(new URL('./keeper-child.js', import.meta.url))

function field(pid: number, name: string): string | undefined {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8')
    return new RegExp(`^${name}:\\s*(\\S+)`, 'm').exec(status)?.[1]
  } catch {
    return undefined
  }
}

const isReaped = (pid: number) => !existsSync(`/proc/${pid}`)
/** Reaping an orphan is up to the system's init process. */
const hasExited = (pid: number) => ['Z', 'X', undefined].includes(field(pid, 'State'))

function pidOf({ status }: Keeper): number {
  if (status.pid === undefined) throw new Error(`no keeper: ${status.reason}`)
  return status.pid
}

async function startOwner(t: Test) {
  // For any core dump.
  const cwd = mkdtempSync(join(tmpdir(), 'hp-keeper-'))
  t.teardown(() => rmSync(cwd, { recursive: true, force: true }))
  const child = spawn(process.execPath, ['--max-old-space-size=32', program], {
    cwd,
    // These processes end without a teardown, so their heap would count as leaked.
    env: { ...process.env, ASAN_OPTIONS: `${process.env['ASAN_OPTIONS'] ?? ''}:detect_leaks=0` },
    detached: true,
    stdio: ['pipe', 'pipe', 'ignore'],
  })
  t.teardown(() => child.kill('SIGKILL'))
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const nextPid = async () => Number((await lines.next()).value)
  const order = (line: string) => child.stdin.write(`${line}\n`)
  return { child, order, nextPid, keeperPid: await nextPid() }
}

t.test('the keeper has no descriptors, signals or usable privileges', async (t) => {
  const keeper = Keeper.acquire()
  t.teardown(() => keeper.release())
  const pid = pidOf(keeper)
  t.strictSame(readdirSync(`/proc/${pid}/fd`), [])
  t.equal(readlinkSync(`/proc/${pid}/cwd`), '/')
  t.equal(field(pid, 'Name'), 'hotpair-keeper')
  t.equal(field(pid, 'SigBlk'), 'fffffffffffbfeff', 'all but SIGKILL and SIGSTOP')
  t.strictSame([field(pid, 'Seccomp'), field(pid, 'NoNewPrivs')], ['2', '1'])
})

t.test('users share one keeper, and the last release reaps it even if it is stopped', async (t) => {
  const [first, second] = [Keeper.acquire(), Keeper.acquire()]
  const pid = pidOf(first)
  first.release()
  t.equal(pidOf(second), pid)
  process.kill(pid, 'SIGSTOP')
  await eventually(() => field(pid, 'State') === 'T', 'the keeper is stopped')
  second.release()
  t.ok(isReaped(pid))
})

t.test('a killed keeper is reaped and replaced, but not forever', async (t) => {
  const keeper = Keeper.acquire()
  t.teardown(() => keeper.release())
  for (let kills = 0; kills < 4; kills += 1) {
    const pid = pidOf(keeper)
    process.kill(pid, 'SIGKILL')
    await eventually(() => isReaped(pid), 'the keeper is reaped')
  }
  t.strictSame(keeper.status, { state: 'unavailable', pid: undefined, reason: 'it was killed' })
})

t.test('the keeper ends with the worker thread that started it', async (t) => {
  const worker = new Worker(program, { stdin: true, stdout: true })
  const pid = Number(String(await once(worker.stdout, 'data')))
  t.equal(field(pid, 'Name'), 'hotpair-keeper')
  await worker.terminate()
  t.ok(isReaped(pid))
})

for (const end of ['SIGKILL', 'SIGABRT', 'throw', 'exit', 'exhaustHeap']) {
  t.test(`the keeper exits after its owner has ended by ${end}`, async (t) => {
    const { child, order, keeperPid } = await startOwner(t)
    t.equal(field(keeperPid, 'Name'), 'hotpair-keeper')
    if (end === 'SIGKILL' || end === 'SIGABRT') child.kill(end)
    else order(end)
    await once(child, 'exit')
    await t.resolves(eventually(() => hasExited(keeperPid), 'the keeper has exited'))
  })
}

t.test('a kill of the process group closes the sockets while the memory is kept', async (t) => {
  const { child, order, keeperPid } = await startOwner(t)
  const server = createServer().listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')
  order(`connect ${(server.address() as AddressInfo).port}`)
  const [socket] = await once(server, 'connection')
  // Stopped, the keeper cannot exit before it is examined.
  process.kill(keeperPid, 'SIGSTOP')
  await eventually(() => field(keeperPid, 'State') === 'T', 'the keeper is stopped')
  process.kill(-Number(child.pid), 'SIGKILL')
  await once(socket.resume(), 'close')
  t.ok(Number(field(keeperPid, 'VmRSS')) > 64 * 1_024)
  process.kill(keeperPid, 'SIGCONT')
  await eventually(() => hasExited(keeperPid), 'the keeper has exited')
})

const skip = process.getuid?.() !== 0 && 'only root can change its user'
t.test('the keeper is replaced when its owner gives up root', { skip }, async (t) => {
  const { order, nextPid, keeperPid } = await startOwner(t)
  order('setuid 65534')
  await eventually(() => isReaped(keeperPid), 'the former keeper is reaped')
  order('pid')
  t.equal(field(await nextPid(), 'Uid'), '65534')
})
