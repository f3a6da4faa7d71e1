// suite: integration, alone
/**
 * A process that contains a pair can be ended at every stage of the pair's life.
 *
 * Each combination of stage and ending runs in a child process, which must exit in time, with the
 * expected code or signal and standard error. A native thread that outlives its environment would
 * show as a hang, an abort or a wrong code.
 */

import { execFile, spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { freePorts } from '../../examples/demo/ports.js'

// The children mostly wait for timeouts, so several run at once.
t.jobs = 4

const program = fileURLToPath(new URL('./programs/ending.js', import.meta.url))
const alone = fileURLToPath(new URL('./programs/alone.js', import.meta.url))
/** Each stage with the roles of a and b in it, so that it is known to be that stage. */
const stages = {
  open: 'starting',
  paired: 'primary, standby',
  load: 'primary, loading',
  takeover: 'stopped, primary',
  // The primary is waiting for an answer of its standby's event loop.
  close: 'primary, stopped',
} as const
/** Ends a child that hangs. */
const guardMs = 60_000

interface End {
  readonly how: string
  readonly said: string
  readonly complaint: string
}

/** Runs the program, does `act` when it is ready, and waits for its end. */
async function run(stage: string, ending: string, act: (pid: number) => void): Promise<End> {
  const port = await freePorts(4, [])
  const child = spawn(process.execPath, [program, stage, ending, `${port}`], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, NODE_OPTIONS: '' },
  })
  let said = ''
  let complaint = ''
  let readyAt = 0
  const guard = () => {
    complaint += `killed by the test: it did not end in time (${said || 'not ready'})`
    child.kill('SIGKILL')
  }
  let timer = setTimeout(guard, guardMs)
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    said += text
    if (readyAt > 0 || !said.includes('ready')) return
    readyAt = Date.now()
    clearTimeout(timer)
    timer = setTimeout(guard, guardMs)
    act(child.pid ?? 0)
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    complaint += text
  })
  const how = await new Promise<string>((resolve) => {
    child.once('close', (code, signal) => resolve(signal ?? `code ${code}`))
  })
  clearTimeout(timer)
  return { how, said, complaint }
}

/** Runs the program of one member to its end. */
async function runAlone(name: string): Promise<{ how: string; said: string[]; complaint: string }> {
  const port = `${await freePorts(4, [])}`
  const env = { ...process.env, NODE_OPTIONS: '' }
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [alone, name, port],
      { env, timeout: guardMs },
      (error, out, err) => {
        const how = error?.signal ?? `code ${error?.code ?? 0}`
        resolve({ how, said: out.trim().split('\n'), complaint: err })
      },
    )
  })
}

const nothing = () => {}
const endings = [
  { ending: 'exit', how: 'code 7', act: nothing, complains: /^$/ },
  {
    ending: 'throw',
    how: 'code 1',
    act: nothing,
    complains: /\nError: thrown on purpose\n/,
  },
  { ending: 'worker-terminate', how: 'code 0', act: nothing, complains: /^$/ },
  { ending: 'worker-exit', how: 'code 7', act: nothing, complains: /^$/ },
  {
    ending: 'sigterm',
    how: 'SIGTERM',
    act: (pid: number) => void process.kill(pid, 'SIGTERM'),
    complains: /^$/,
  },
] as const

for (const [stage, roles] of Object.entries(stages)) {
  for (const { ending, how, act, complains } of endings) {
    const name = `at '${stage}', ended by '${ending}', a process ends as it should`
    t.test(name, { buffered: true }, async (t) => {
      const end = await run(stage, ending, act)
      t.match(end.said, `ready: ${roles}\n`)
      t.equal(end.how, how)
      t.match(end.complaint, complains)
      t.notMatch(end.complaint, /fatal|abort|assert|core dumped|killed by the test/i)
    })
  }
}

t.test('a process whose members are closed ends by itself', async (t) => {
  const end = await run('closed', 'none', nothing)
  t.equal(end.how, 'code 0')
  t.equal(end.complaint, '')
})

t.test('a listener that throws is an uncaught error, and the member goes on', async (t) => {
  const { how, said, complaint } = await runAlone('listener-throws')
  t.same(said, [
    'heard primary',
    'uncaught at primary',
    'accepted',
    'ERR_HOTPAIR_LAST_COPY',
    'heard stopped',
    'uncaught at stopped',
  ])
  t.same([how, complaint], ['code 0', ''])
})

t.test('a process in which a member could not be opened ends by itself', async (t) => {
  const taken = await runAlone('port-is-taken')
  t.same(taken, { how: 'code 0', said: ['ERR_HOTPAIR_ADDRESS_IN_USE'], complaint: '' })
  const unknown = await runAlone('name-is-unknown')
  t.same(unknown, { how: 'code 0', said: ['ERR_HOTPAIR_ADDRESS'], complaint: '' })
})
