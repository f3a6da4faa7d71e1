/** Probes of the events and reports that appear only when something fails. */

import { readdirSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { sharedState } from 'hotpair'
import { nextEvent, startAlone } from '../member/support.js'
import { start } from '../support/processes.js'
import { eventually, shortTiming, soon } from '../support/timing.js'
import { commonOptions, facts, openRecorded, recordShape, untilFact } from './facts.js'
import { freeMembers, jsonLines, writeJson } from './support.js'

const echo = { init: () => ({}), process: (_, { data }, ctx) => ctx.send(data), deliver() {} }

async function runPrimary(t, options) {
  const module = fileURLToPath(new URL('./failing-app.js', import.meta.url))
  const file = writeJson(`${options.pair}.json`, { ...commonOptions, ...options, member: 'a' })
  const run = start(t, ['run', module, '--json', '--config', file])
  await eventually(() => run.err.includes('fed'), 'the primary has accepted its inputs')
  return run
}

export async function hungPrimary(t) {
  const options = { pair: 'hang', members: await freeMembers(), onSuspect: 'skip', ...shortTiming }
  const primary = await runPrimary(t, options)
  const wasReceived = ({ number }, { signal }) => {
    facts.add(`wasReceived: ${typeof number} ${signal instanceof AbortSignal}`)
    return false
  }
  const app = { ...echo, wasReceived }
  const standby = await openRecorded(t, {
    ...options,
    member: 'b',
    inDoubt: { default: 'ask' },
    app,
  })
  await eventually(() => standby.status().readiness.isReady, 'the standby is ready')
  primary.child.kill('SIGUSR2')
  await nextEvent(standby, 'takeover')
  await untilFact('wasReceived: number true')
  await untilFact('event skipped: object')
  recordShape('status', standby.status())
  for (const line of jsonLines(primary.out)) recordShape(`hotpair run ${line.type}`, line)
}

/**
 * Sends SIGSTOP and waits until it has taken effect. On a busy machine the heartbeat thread keeps
 * running until the main thread is scheduled, and a member that hears it waits for that primary.
 */
async function suspend(child) {
  child.kill('SIGSTOP')
  const tasks = `/proc/${child.pid}/task`
  const isStopped = (task) => /\) T /.test(readFileSync(`${tasks}/${task}/stat`, 'utf8'))
  await eventually(() => readdirSync(tasks).every(isStopped), 'every thread has stopped')
}

export async function splitBrain(t) {
  const options = { pair: 'split', members: await freeMembers(), ...shortTiming }
  const winner = await runPrimary(t, options)
  await suspend(winner.child)
  const loser = await openRecorded(t, { ...options, member: 'b', app: echo })
  await soon(loser.until('primary'), 'both are primary')
  await loser.receive(Buffer.from('x'), { source: 's', seq: 1 })
  winner.child.kill('SIGCONT')
  const { path } = await nextEvent(loser, 'orphaned')
  for (const line of jsonLines(readFileSync(path, 'utf8'))) recordShape(`orphan ${line.type}`, line)
  await loser.close()
  winner.child.kill()
  facts.add(`hotpair run: exit ${(await winner.ended).code}`)
}

export async function mismatchedMembers(t) {
  const options = { members: await freeMembers(), app: echo }
  const primary = await openRecorded(t, { ...options, member: 'a' })
  await startAlone(primary)
  const join = (more) => openRecorded(t, { ...options, member: 'b', ...more })

  const diverging = await join({
    app: { ...echo, process: (_, __, ctx) => ctx.send(Buffer.of(0)) },
  })
  await soon(diverging.until('standby'), 'b is standby')
  await Promise.all([nextEvent(diverging, 'resync'), primary.receive(Buffer.from('x'))])
  await diverging.close()

  const migrate = (state, from) => facts.add(`migrate from ${typeof from}`) && state
  const upgraded = await join({ appVersion: '2', app: { ...echo, migrate } })
  await soon(upgraded.until('standby'), 'version 2 is standby')
  recordShape('status', upgraded.status())
  await upgraded.close()

  const misconfigured = await join({ inFlight: 3 })
  await untilFact('event refused: object')
  await misconfigured.close()

  const observer = await join({ observe: true })
  await eventually(() => observer.read(() => true), 'the observer has the state')
  await primary.close()
  await untilFact('event observed: object')
}

export async function killedUnit(t) {
  const unitSocket = resolve('unit.sock')
  const unit = start(t, ['unit', '--socket', unitSocket, '--once', '--linger', '30000'])
  await eventually(() => unit.out.includes('\n'), 'the unit listens')
  recordShape('hotpair unit', jsonLines(unit.out)[0])
  const state = sharedState({ count: 'u32', sum: 'f64', list: { f32: 4 }, name: { bytes: 8 } })
  const app = { state, process() {}, deliver() {} }
  const members = await freeMembers()
  const member = await openRecorded(t, {
    member: 'a',
    members,
    unit: 'process',
    unitSocket,
    onHang: 'kill',
    app,
  })
  await startAlone(member)
  recordShape('status', member.status())
  unit.child.kill('SIGKILL')
  await nextEvent(member, 'unit')
}
