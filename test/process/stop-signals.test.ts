// suite: integration, alone
/** A signal that a launcher forwards is not a second signal, but a later one is. */

import { existsSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { ProcessPair } from '../support/process-pair.js'
import { type Running, start } from '../support/processes.js'
import { aloneTiming, eventually, soon } from '../support/timing.js'

const module = fileURLToPath(new URL('../archive/programs/bookings.js', import.meta.url))
const preload = (name: string) => ({
  NODE_OPTIONS: `--import=${new URL(`programs/${name}.js`, import.meta.url)}`,
})

async function startMember(t: Test, env: NodeJS.ProcessEnv): Promise<ProcessPair> {
  const pair = await ProcessPair.create(t, module, { ...aloneTiming, service: {} })
  pair.start('a', { env })
  await eventually(() => pair.roleOf('a') === 'primary')
  return pair
}

async function startHost(t: Test, env?: NodeJS.ProcessEnv) {
  const pair = await ProcessPair.create(t, module)
  const hosts = { h1: '127.0.0.11', h2: '127.0.0.12' }
  const layout = { name: 'one', partitions: 1, hosts, port: await freePorts(8, []) }
  const settings = { ...layout, ...aloneTiming, warmup: false, arbiter: 'none', service: {} }
  const file = pair.write('partitions.json', JSON.stringify(settings))
  const host = start(t, ['run', module, '--json', '--config', file, '--host', 'h1'], env)
  await eventually(() => host.out.includes('"role":"primary"'))
  const worker: number = JSON.parse(host.out.split('\n')[0]).pids[0]
  return { host, worker }
}

/** Resolves with the signal that has ended the process. */
const signalUntilEnded = ({ child }: Running) =>
  eventually(() => !child.kill('SIGTERM') && (child.signalCode ?? `exit code ${child.exitCode}`))

t.test('a member and a witness stop cleanly at a forwarded signal', async (t) => {
  const env = preload('forwarded-signal')
  const pair = await startMember(t, env)
  await pair.startWitness('witness', { env })
  t.same(await pair.kill(['a', 'witness'], 'SIGTERM'), [0, 0])
})

t.test('a host of partitions stops cleanly at a forwarded signal', async (t) => {
  const { host } = await startHost(t, preload('forwarded-signal'))
  host.child.kill('SIGTERM')
  t.match(await soon(host.ended, 'it has ended'), { code: 0 })
})

t.test('a later signal ends a member whose stop blocks its event loop', async (t) => {
  const pair = await startMember(t, preload('blocked-stop'))
  t.equal(await signalUntilEnded(pair.running['a']), 'SIGTERM')
})

t.test('a later signal ends a host of partitions and its hung worker', async (t) => {
  const { host, worker } = await startHost(t)
  const status = `/proc/${worker}/status`
  const isAlive = () => existsSync(status) && !/^State:\s+Z/m.test(readFileSync(status, 'utf8'))
  t.teardown(() => void (isAlive() && process.kill(worker, 'SIGKILL')))
  process.kill(worker, 'SIGSTOP')
  t.equal(await signalUntilEnded(host), 'SIGTERM')
  await eventually(() => !isAlive(), 'the worker has ended', { retryErrors: true })
})
