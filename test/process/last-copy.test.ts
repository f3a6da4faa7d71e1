// suite: integration, alone
/** Real crashes, a nearly full heap and a lack of descriptors do not cost the state. */

import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { optionsOf, portsOfPair } from '../member/support.js'
import { temporaryFolder } from '../support/folder.js'
import { startProcess } from '../support/processes.js'
import { eventually } from '../support/timing.js'

const program = fileURLToPath(new URL('programs/fragile.js', import.meta.url))

/** Two member processes with a 64 MiB heap and 256 descriptors each. */
async function pairOf(t, changes = {}) {
  const ports = await portsOfPair()
  const env = { XDG_RUNTIME_DIR: temporaryFolder(t) }
  const members = {}
  const start = (id, heapMiB = 64) => {
    const times = { hangAfterMs: 60_000, ackTimeoutMs: 60_000 }
    const options = JSON.stringify(optionsOf(id, ports, undefined, { ...times, ...changes }))
    const line = [process.execPath, `--max-old-space-size=${heapMiB}`, program, options]
    const { child } = startProcess(
      t,
      ['sh', '-c', 'ulimit -c 0; ulimit -n 256; exec "$@"', 'sh', ...line],
      {
        env,
        stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      },
    )
    const member = { id, child, exit: once(child, 'exit') }
    child.on('message', (status) => Object.assign(member, status))
    members[id] = member
  }
  const find = (role) => Object.values(members).find((member) => member.role === role)
  const paired = async () => {
    // Near the heap limit, a rejoin spends many seconds of processor time on garbage collection.
    await eventually(() => find('primary') && find('standby'), 'a pair', { timeoutMs: 150_000 })
    return [find('primary'), find('standby')]
  }
  const restart = async ({ id, exit }, heapMiB?: number) => {
    await exit
    start(id, heapMiB)
    return paired()
  }
  start('a')
  start('b')
  return { paired, restart }
}

for (const [unit, inputs, signals] of [
  ['embedded', ['heap', 'exit', 'nativeExit', 'segv', 'trap'], ['SIGKILL', 'SIGABRT']],
  ['process', ['abort'], ['SIGKILL']],
]) {
  t.test(`unit '${unit}': a frame is skipped only if it crashed the process`, async (t) => {
    const { paired, restart } = await pairOf(t, { unit, onSuspect: 'skip' })
    for (const [before, input] of inputs.entries()) {
      const [primary, standby] = await paired()
      primary.child.send({ input })
      await restart(primary)
      t.match(standby, { role: 'primary', skipped: before + 1, count: 0 }, input)
    }
    for (const [before, signal] of signals.entries()) {
      const [primary, standby] = await paired()
      primary.child.send({ input: 'wait' })
      await once(primary.child.stdout, 'data')
      primary.child.kill(signal)
      await restart(primary)
      t.match(standby, { role: 'primary', skipped: inputs.length, count: before + 1 }, signal)
    }
  })
}

for (const [name, input, times, victim, unsent] of [
  ['a rejoin with most of the heap in use', 'grow', 85, 1, 0],
  ['a takeover and a rejoin with a large backlog', 'send', 85, 0, 170_000],
  ['a rejoin without a free descriptor', 'leak', 1, 1, 0],
]) {
  t.test(name, async (t) => {
    const { paired, restart } = await pairOf(t)
    const members = await paired()
    members[0].child.send({ input, times })
    await eventually(() => members[1].count === times, 'the inputs are replicated')
    members[victim].child.kill('SIGKILL')
    // Restored objects are larger, so a joining member needs the heap of docs/MEMORY.md#sizing.
    const [primary, standby] = await restart(members[victim], input === 'grow' ? 90 : undefined)
    t.equal(primary.id, members[1 - victim].id)
    t.match(standby, { count: times, unsent })
  })
}
