// suite: full
/**
 * The settings that `hotpair doctor` recommends cause no false alarm on a link with a delay of 5 ±
 * 3 ms and 1% packet loss.
 *
 * With CI_LONG=1, the doctor measures for ten minutes, which gives shorter settings, and the pair
 * runs as long.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { OperatorClient } from 'hotpair/operator'
import t, { type Test } from 'tap'
import { doctorText } from '#lib/cli/commands/doctor.js'
import type { Diagnosis } from '#lib/cli/commands/doctor-analysis.js'
import type { HeartbeatTiming } from '#lib/ports/heartbeat.js'
import { start } from '../support/processes.js'
import { eventually } from '../support/timing.js'
import { Namespaces, whyNoNamespaces } from './netns/namespaces.js'
import type { Surroundings } from './programs/served.js'

process.env['NODE_OPTIONS'] = ''
const isLong = process.env['CI_LONG'] === '1'
const [measureSeconds, runSeconds] = isLong ? [600, 600] : [8, 12]
t.setTimeout((measureSeconds + runSeconds + 120) * 1_000)

const program = fileURLToPath(new URL('./programs/served.js', import.meta.url))
const token = 'sixteen letters at least'
const both = ['a', 'b'] as const

/** A pair on its own hosts with one link between them, and an operator client for each member. */
class Hosts {
  readonly #network: Namespaces
  readonly clients: Readonly<Record<'a' | 'b', OperatorClient>>
  #children: readonly ChildProcess[] = []

  constructor(network: Namespaces) {
    this.#network = network
    const clientOf = (member: 'a' | 'b') =>
      new OperatorClient(new URL(`http://${network.hostOf(member)}:7480`), token)
    this.clients = { a: clientOf('a'), b: clientOf('b') }
  }

  /** Resolves when both members are ready. */
  async open(settings: Partial<HeartbeatTiming>): Promise<void> {
    const [a = '', b = ''] = both.map((member) => this.#network.members[member][0])
    const rest = { pair: 'far', members: { a, b }, arbiter: 'none', secret: token } as const
    this.#children = both.map((member) => {
      const given: Surroundings = {
        options: { ...rest, ...settings, member },
        operator: { listen: '0.0.0.0:7480', token },
      }
      const [ip = '', ...words] = this.#network.launch[member]
      const command = [process.execPath, program, JSON.stringify(given)]
      return spawn(ip, [...words, ...command], { stdio: ['ignore', 'ignore', 'inherit'] })
    })
    for (const member of both) {
      const isReady = () =>
        this.clients[member].memberStatus().then(({ readiness }) => readiness.isReady)
      await eventually(isReady, `${member} is ready`, { retryErrors: true })
    }
  }

  async close(): Promise<void> {
    const ends = this.#children.map((child) => once(child, 'exit'))
    for (const child of this.#children) child.kill('SIGTERM')
    await Promise.all(ends)
  }

  /** Runs `hotpair doctor` for `seconds` and returns its diagnosis. */
  async examine(t: Test, seconds: number): Promise<Diagnosis> {
    const urls = both.map((member) => this.clients[member].url.host)
    const args = ['doctor', ...urls, '--seconds', `${seconds}`, '--json']
    const { code, out, err } = await start(t, args, { HOTPAIR_TOKEN: token }).ended
    const diagnosis: Diagnosis = JSON.parse(out)
    t.match([code, err], [diagnosis.isWell ? 0 : 1, ''])
    return diagnosis
  }
}

const skip = whyNoNamespaces() ?? false

t.test(`no false alarm for ${runSeconds} s`, { skip }, async (t) => {
  const network = await Namespaces.open(1)
  t.teardown(async () => {
    await network.killAll()
    network.close()
  })
  await network.set(['link0'], 'both', { delayMs: 2, jitterMs: 6, loss: 0.01 })
  const hosts = new Hosts(network)
  await hosts.open({})
  const first = await hosts.examine(t, measureSeconds)
  await hosts.close()
  const { present, advice } = first
  if (advice === undefined) throw new Error('the doctor recommends no settings')
  t.comment(doctorText(first))
  t.ok(advice.windowMs < present.windowMs, 'the advice is shorter than the configured window')

  await hosts.open(advice)
  const before = await Promise.all(both.map((member) => hosts.clients[member].memberStatus()))
  await sleep(runSeconds * 1_000)
  const after = before.map(({ member, lastEvent }) => hosts.clients[member].events(lastEvent))
  t.same(await Promise.all(after), [[], []], 'neither member reports an event')
  await hosts.close()
})
