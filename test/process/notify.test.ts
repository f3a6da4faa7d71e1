// suite: integration, alone
import { once } from 'node:events'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { type Member, openMember } from 'hotpair'
import { type NotifyOptions, notifyRoles } from 'hotpair/operator'
import t, { type Test } from 'tap'
import { lockPathOf } from '#lib/operator/notify/lock.js'
import {
  codeOf,
  collect,
  echo,
  nextEvent,
  openPair,
  optionsOf,
  portsOfPair,
} from '../member/support.js'
import { temporaryFolder } from '../support/folder.js'
import { startProgram } from '../support/processes.js'
import { aloneTiming, eventually, soon } from '../support/timing.js'
import type { Surroundings } from './programs/served.js'

/** A folder with the program `body`, a shell script that finds the folder in $HERE. */
function programIn(
  t: Test,
  body: string,
): { readonly path: string; lines(name?: string): string[] } {
  const folder = temporaryFolder(t)
  const path = join(folder, 'on-role')
  writeFileSync(path, `#!/bin/sh\nHERE='${folder}'\n${body}\n`, { mode: 0o755 })
  return {
    path,
    // Whole ones: a shell makes the file first and writes the line a little later.
    lines(name = 'log') {
      const file = join(folder, name)
      return existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : []
    },
  }
}

function notify<State>(t: Test, member: Member<State>, options: NotifyOptions): void {
  const notifying = notifyRoles(member, options)
  t.teardown(() => notifying.close())
}

/** One that has ended, and was not buried yet, has no command any more. */
function isAlive(pid: string | undefined): boolean {
  const path = `/proc/${pid}/cmdline`
  return existsSync(path) && readFileSync(path, 'utf8') !== ''
}

t.test('the hook gets each change as arguments and environment variables', async (t) => {
  const program = programIn(
    t,
    `echo "$* from $HOTPAIR_FROM" >> $HERE/log
shift
in_environment="$HOTPAIR_PAIR $HOTPAIR_MEMBER $HOTPAIR_ROLE $HOTPAIR_CAUSE $HOTPAIR_EPOCH"
[ "$in_environment" = "$*" ] || echo "differs: $in_environment" >> $HERE/log`,
  )
  const member = await openMember(optionsOf('a', await portsOfPair(), echo([]), aloneTiming))
  const notifying = notifyRoles(member, { command: [program.path, 'first word'] })
  await soon(member.until('primary'), 'it is primary')
  const { epoch } = member
  await eventually(() => program.lines().length > 0, 'the program is run')
  await member.close()
  await soon(notifying.close(), 'the last run is over')
  t.same(program.lines(), [
    `first word test a primary first-up ${epoch} from starting`,
    `first word test a stopped closed ${epoch} from primary`,
  ])
})

t.test('runs never overlap, the newest change is kept, and the pair does not wait', async (t) => {
  const program = programIn(
    t,
    `echo "begin $3" >> $HERE/log
echo $PPID >> $HERE/parents
while [ ! -e $HERE/go ]; do sleep 0.05; done
echo "end $3" >> $HERE/log`,
  )
  const { first, second } = await openPair(t, echo)
  notify(t, first, { command: [program.path], deadlineMs: 60_000 })
  await soon(first.switchover(), 'the first change')
  await eventually(() => program.lines().length === 1, 'the program is run')
  for (const primary of [second, first, second]) {
    await soon(primary.until('paired'), 'the pair is whole')
    await soon(primary.switchover(), 'roles change while the program stands still')
  }
  t.same(program.lines(), ['begin standby'], 'no second run was started')
  writeFileSync(join(program.path, '../go'), '')
  await eventually(() => program.lines().length === 4, 'the newest change is reported')
  t.same(program.lines(), ['begin standby', 'end standby', 'begin primary', 'end primary'])
  const [parent] = program.lines('parents')
  t.not(parent, `${process.pid}`, "the member's process did not start it")
})

t.test('the deadline kills the process group, and later changes still run', async (t) => {
  const program = programIn(
    t,
    `sleep 1000 &
echo $! >> $HERE/children
[ $3 = primary ] || wait`,
  )
  const { first, second } = await openPair(t, echo)
  // Until then it must have started its child, on a machine that lets it stand still for a second.
  notify(t, first, { command: [program.path], deadlineMs: 2_000 })
  const fault = nextEvent(first, 'fault')
  await soon(first.switchover(), 'a change')
  const { error } = await fault
  t.equal(error.code, 'ERR_HOTPAIR_NOTIFY')
  t.equal(
    error.message,
    `${program.path} for the role standby was killed at its deadline of 2000 ms`,
  )
  await eventually(() => !isAlive(program.lines('children')[0]), 'its child is ended too')
  await soon(second.until('paired'), 'the pair is whole')
  await soon(second.switchover(), 'another change')
  await eventually(() => program.lines('children').length === 2, 'the program is run again')
  await eventually(() => !isAlive(program.lines('children')[1]), 'one that ends leaves nobody')
})

t.test('a failure is reported with the standard error of the hook', async (t) => {
  const program = programIn(t, 'echo "no such device" >&2; exit 3')
  const member = await openMember(optionsOf('a', await portsOfPair(), echo([]), aloneTiming))
  const faults = collect(member, 'fault')
  const notifying = notifyRoles(member, { command: [program.path] })
  await soon(member.until('primary'), 'it is primary')
  await eventually(() => faults.length === 1, 'a fault')
  t.equal(
    faults[0]?.error.message,
    `${program.path} for the role primary exited with code 3: no such device`,
  )
  rmSync(program.path)
  await member.close()
  await soon(notifying.close(), 'it has tried')
  t.match(faults[1]?.error.message, /for the role stopped could not be started: .*ENOENT/)
  t.equal(faults[1]?.error.code, 'ERR_HOTPAIR_NOTIFY')
})

t.test('a killed runner is replaced and repeats the newest change', async (t) => {
  const program = programIn(t, 'echo "$3" >> $HERE/log; echo $PPID >> $HERE/parents')
  const member = await openMember(optionsOf('a', await portsOfPair(), echo([]), aloneTiming))
  t.teardown(() => member.close())
  notify(t, member, { command: [program.path] })
  await eventually(() => program.lines('parents').length === 1, 'the program is run')
  const fault = nextEvent(member, 'fault')
  process.kill(Number(program.lines('parents')[0]), 'SIGKILL')
  t.match((await fault).error.message, /exited \(SIGKILL\); restarting it now/)
  await eventually(() => program.lines('parents').length === 2, 'the program is run again')
  t.same(program.lines(), ['primary', 'primary'])
  t.not(program.lines('parents')[1], program.lines('parents')[0])
})

const served = fileURLToPath(new URL('./programs/served.js', import.meta.url))

for (const [signal, cause] of [
  ['SIGKILL', 'died'],
  ['SIGTERM', 'closed'],
] as const) {
  t.test(`a process ended by ${signal} is reported as ${cause}`, async (t) => {
    const program = programIn(t, 'echo "$3 $4" >> $HERE/log')
    const ports = await portsOfPair()
    const { app: _, ...options } = optionsOf('a', ports, echo([]), aloneTiming)
    const surroundings: Surroundings = { options, notify: { command: [program.path] } }
    const { child } = startProgram(t, served, [JSON.stringify(surroundings)])
    const ended = new Promise((resolve) => child.once('exit', resolve))
    await eventually(() => program.lines().length === 1, 'it is primary, and the program is run')
    child.kill(signal)
    await soon(ended, 'the process ends')
    await eventually(() => program.lines().length === 2, 'its end is reported')
    t.same(program.lines(), ['primary first-up', `stopped ${cause}`])
  })
}

for (const first of ['runner', 'hook', 'child']) {
  t.test(`a hook that is ended with its service runs again, ${first} first`, async (t) => {
    // It looks for `go` before it names its processes, or it could finish before the signal.
    const program = programIn(
      t,
      `echo "$3 $4" >> $HERE/log
if [ $3 = stopped ] && [ ! -e $HERE/go ]; then
  if [ ${first} = child ]; then
    sh -c "echo $PPID \\$$ >> $HERE/processes; exec sleep 1000"
    exit
  fi
  echo "$PPID $$" >> $HERE/processes
  exec sleep 1000
fi
echo "end $3 $4" >> $HERE/log`,
    )
    const { app: _, ...options } = optionsOf('a', await portsOfPair(), echo([]), aloneTiming)
    const surroundings: Surroundings = {
      options,
      notify: { command: [program.path], deadlineMs: 60_000 },
    }
    const { child } = startProgram(t, served, [JSON.stringify(surroundings)])
    await eventually(() => program.lines().length === 2, 'it is primary, and the program is run')
    child.kill('SIGKILL')
    await eventually(() => program.lines('processes').length === 1, 'its end is being reported')
    writeFileSync(join(program.path, '../go'), '')
    // As systemd does with what is left of a service whose main process has ended.
    const pids = program.lines('processes').flatMap((line) => line.split(' ').map(Number))
    for (const pid of first === 'runner' ? pids : pids.reverse()) process.kill(pid, 'SIGTERM')
    await eventually(() => program.lines().length === 5, 'it is reported again')
    t.same(program.lines().slice(2), ['stopped died', 'stopped died', 'end stopped died'])
  })
}

/** Waits until the hook's lock has this many sockets: one for each holder and each waiter. */
function untilLockSockets(path: string, count: number): Promise<boolean> {
  const name = basename(lockPathOf('test', 'a', [path]))
  return eventually(() => readFileSync('/proc/net/unix', 'utf8').split(name).length > count)
}

t.test('after a quick restart, the runs of both runners stay in order', async (t) => {
  const program = programIn(
    t,
    `echo "begin $3 $4" >> $HERE/log
while [ ! -e $HERE/go ]; do sleep 0.05; done
echo "end $3 $4" >> $HERE/log`,
  )
  const ports = await portsOfPair()
  const { app: _, ...options } = optionsOf('a', ports, echo([]), aloneTiming)
  const surroundings: Surroundings = {
    options,
    notify: { command: [program.path], deadlineMs: 60_000 },
  }
  const begin = async () => {
    const { child } = startProgram(t, served, [JSON.stringify(surroundings)])
    await soon(once(child.stdout, 'data'), 'it is primary')
    return child
  }
  for (const sockets of [0, 2]) {
    const child = await begin()
    await untilLockSockets(program.path, sockets)
    await eventually(() => program.lines().length === 1, 'the program is run')
    child.kill('SIGKILL')
    await Promise.all([once(child, 'exit'), untilLockSockets(program.path, sockets + 1)])
  }
  const last = await begin()
  await untilLockSockets(program.path, 4)
  // What would be run beside the first would have begun by then.
  await sleep(300)
  t.same(program.lines(), ['begin primary first-up'])
  writeFileSync(join(program.path, '../go'), '')
  await eventually(() => program.lines().length === 4, 'the newest change is reported')
  last.kill('SIGTERM')
  await soon(once(last, 'exit'), 'it closes')
  t.same(program.lines(), [
    ...['begin primary first-up', 'end primary first-up'],
    ...['begin primary first-up', 'end primary first-up'],
    ...['begin stopped closed', 'end stopped closed'],
  ])
})

t.test('a death is reported even if the restarted member has no role yet', async (t) => {
  const program = programIn(
    t,
    `echo "$3 $4" >> $HERE/log
while [ ! -e $HERE/go ]; do sleep 0.05; done`,
  )
  const { app: _, ...options } = optionsOf('a', await portsOfPair(), echo([]), aloneTiming)
  const begin = (startWindowMs: number) => {
    const surroundings: Surroundings = {
      options: { ...options, startWindowMs },
      notify: { command: [program.path], deadlineMs: 60_000 },
    }
    const { child } = startProgram(t, served, [JSON.stringify(surroundings)])
    return child
  }
  const first = begin(3_000)
  await eventually(() => program.lines().length === 1, 'the program is run')
  first.kill('SIGKILL')
  await Promise.all([once(first, 'exit'), untilLockSockets(program.path, 1)])
  begin(600_000)
  await untilLockSockets(program.path, 2)
  writeFileSync(join(program.path, '../go'), '')
  await eventually(() => program.lines().length === 2, 'its death is reported')
  t.same(program.lines(), ['primary first-up', 'stopped died'])
})

t.test('invalid options are refused', async (t) => {
  const member = await openMember(optionsOf('a', await portsOfPair(), echo([]), aloneTiming))
  t.teardown(() => member.close())
  const refusal = async (options: object) => {
    // Wrong on purpose.
    return codeOf(new Promise(() => notifyRoles(member, options as NotifyOptions)))
  }
  for (const options of [
    {},
    { command: [] },
    { command: 'true' },
    { command: ['true'] },
    { command: ['/no/such/program'] },
    { command: ['/etc/passwd'] },
    { command: ['/bin/true'], deadlineMs: 0 },
    { command: ['/bin/true'], timeoutMs: 5 },
  ]) {
    t.equal(await refusal(options), 'ERR_HOTPAIR_CONFIG', JSON.stringify(options))
  }
})
