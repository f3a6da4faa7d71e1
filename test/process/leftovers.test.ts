// suite: integration, timed
/**
 * Killing every process of a pair leaves no process and no memory behind. The only files left are
 * the units' sockets, which the next start replaces.
 *
 * Memory is tracked by the inodes of the memory files that the pair had open or mapped, so other
 * processes on the machine do not matter.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { eventually } from '../support/timing.js'
import { openWithUnits, UnitFolder } from './unit-folder.js'

if (process.platform !== 'linux') {
  t.comment('skipped: what a process has is read from /proc')
  process.exit(0)
}

const program = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))

function entries(folder: string): string[] {
  try {
    return readdirSync(folder)
  } catch {
    // Another user's, or gone meanwhile.
    return []
  }
}

/** The inodes of the memory files that process `pid` has open or mapped. */
function memoryFilesOf(pid: string): Set<string> {
  const found = new Set<string>()
  for (const fd of entries(`/proc/${pid}/fd`)) {
    const path = `/proc/${pid}/fd/${fd}`
    try {
      if (readlinkSync(path).startsWith('/memfd:')) found.add(String(statSync(path).ino))
    } catch {
      // Closed meanwhile.
    }
  }
  for (const line of textOf(`/proc/${pid}/maps`).split('\n')) {
    const [, , , , inode = '', path = ''] = line.split(/\s+/)
    if (path.startsWith('/memfd:')) found.add(inode)
  }
  return found
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

/** Those of `inodes` that some process still holds. */
function stillHeld(inodes: ReadonlySet<string>): string[] {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  const had = new Set(pids.flatMap((pid) => [...memoryFilesOf(pid)]))
  return [...inodes].filter((inode) => had.has(inode))
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
  } catch {
    return false
  }
  // A zombie process holds no resources.
  return !/^\d+ \(.*\) Z/.test(textOf(`/proc/${pid}/stat`))
}

t.test('everything is killed at once; the next start finds nothing in its way', async (t) => {
  const { driver, folder } = await openWithUnits(t)
  const sharedBefore = new Set(entries('/dev/shm'))
  for (const round of [1, 2]) {
    const { primary, standby } = await driver.startPair()
    await driver.feedThrough(50)
    const pids = [primary.pid, standby.pid, ...folder.units.map(({ pid }) => pid)]
    t.equal(new Set(pids).size, 4, `round ${round}: two servers and two units`)
    const memory = new Set(pids.flatMap((pid) => [...memoryFilesOf(String(pid))]))
    t.ok(memory.size >= 2, 'each unit shares memory with its server')
    const ours = new Set(stillHeld(memory))
    t.same(ours, memory, 'which is seen where it is')

    for (const pid of pids) process.kill(pid, 'SIGKILL')
    await Promise.all([primary.ended, standby.ended])
    await eventually(() => !pids.some(isAlive), 'all of them have ended')
    // The keepers outlive their servers briefly.
    await eventually(() => stillHeld(memory).length === 0, 'the keepers have ended')
    t.same(stillHeld(memory), [], 'their memory is gone with them')
    const shared = entries('/dev/shm').filter((name) => !sharedBefore.has(name))
    t.same(
      shared.filter((name) => /hotpair/i.test(name)),
      [],
      'nothing has a name in /dev/shm',
    )
    t.same(folder.units, [], 'no unit is left')
    t.equal(folder.sockets.length, 2, 'killed units leave their sockets')
    t.same(
      entries(join(folder.path, 'hotpair')).filter((name) => !name.endsWith('.sock')),
      [],
      'and no other file',
    )
    driver.forgetState()
  }

  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  t.equal(folder.sockets.length, 2, 'new ones stand in the place of the old')
  for (const node of [standby, primary]) {
    node.send({ type: 'close' })
    await node.ended
  }
  await eventually(() => folder.units.length === 0, 'the units have ended')
  t.same(folder.sockets, [], 'a clean exit leaves no socket')
  driver.assertStreamIntact()
})

t.test('a unit whose server was killed ends when its time is over', async (t) => {
  const folder = new UnitFolder()
  t.teardown(() => folder.end())
  const unitSocket = join(folder.path, 'hotpair', 'unit-a.sock')
  // Must cover the server's start on a slow machine.
  const args = [program, 'unit', '--socket', unitSocket, '--linger', '10000']
  const unit = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(unit, 'exit')
  await once(unit.stdout, 'data')
  const { driver } = await openWithUnits(t, { unitSocket })
  const server = await driver.startFirst()
  const memory = new Set([unit.pid, server.pid].flatMap((pid) => [...memoryFilesOf(String(pid))]))
  t.equal(memory.size, 1)
  server.child.kill('SIGKILL')
  t.same(await ended, [0, null])
  t.same(folder.sockets, [])
  t.same(stillHeld(memory), [])
})

t.test(
  "a server that is killed alone leaves its unit, and what both had is the unit's",
  async (t) => {
    const { driver, folder } = await openWithUnits(t)
    const { primary, standby } = await driver.startPair()
    await driver.feedThrough(20)
    const unit = folder.unitOf('a')
    const memory = memoryFilesOf(String(unit))
    primary.child.kill('SIGKILL')
    await driver.until(() => standby.role === 'primary', 'the standby takes over')
    t.same(stillHeld(memory), [...memory], 'the unit still reports what was sent')
    const again = driver.start('a')
    await driver.untilPaired(standby, again)
    t.equal(folder.unitOf('a'), unit)
    t.same(stillHeld(memory), [], 'the next server has its own shared memory')
    driver.assertStreamIntact()
  },
)
