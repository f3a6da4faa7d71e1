// suite: full
/**
 * Routing clients to the primary with the keepalived and HAProxy configurations in examples/.
 *
 * Two hosts run a member each, and a third runs the clients and HAProxy. They share an Ethernet
 * with the addresses of the examples, so the configurations run unchanged.
 */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { eventually } from '../support/timing.js'
import { Namespaces, whyNoNamespaces } from './netns/namespaces.js'
import type { Surroundings } from './programs/served.js'

process.env['NODE_OPTIONS'] = ''

/** The interval between a client's requests. */
const pollMs = 20
/** A role change takes about two seconds, and a start on a busy machine about ten. */
const timeoutMs = 30_000

const example = (path: string) =>
  fileURLToPath(new URL(`../../../examples/${path}`, import.meta.url))
const program = fileURLToPath(new URL('./programs/served.js', import.meta.url))
const addresses = { a: '10.0.0.11/24', b: '10.0.0.12/24', c: '10.0.0.13/24' }
const appPort = 7000

/** Never skips in CI, where a missing tool is a failure. */
function skipWithout(...tools: readonly string[]): string | false {
  if (process.env['CI'] !== undefined) return false
  const missing = tools.find((tool) => spawnSync('which', [tool]).status !== 0)
  return whyNoNamespaces() ?? (missing === undefined ? false : `${missing} is not installed`)
}

type MemberName = 'a' | 'b'

/** The hosts and processes of one test, removed at its teardown. */
class Scene {
  readonly #t: Test
  readonly #network: Namespaces
  readonly #children: ChildProcess[] = []
  readonly #log: string[] = []
  readonly folder = mkdtempSync(join(tmpdir(), 'hp-around-'))

  private constructor(t: Test, network: Namespaces) {
    this.#t = t
    this.#network = network
    t.teardown(() => this.#end())
  }

  static async open(t: Test): Promise<Scene> {
    const scene = new Scene(t, await Namespaces.open(1, true))
    await scene.#network.layEthernet(addresses)
    return scene
  }

  startMember(member: MemberName): ChildProcess {
    const surroundings: Surroundings = {
      options: {
        ...{ pair: 'line-4', member, members: this.#network.members, arbiter: 'none' },
        secret: 'sixteen letters at least',
        // A member starved of CPU must not be taken for dead or hung.
        ...{ windowMs: 1_500, hangAfterMs: 3_000 },
      },
      operator: { listen: '0.0.0.0:7480', token: 'sixteen letters at least' },
      door: { host: '0.0.0.0', port: appPort },
    }
    return this.start(member, [process.execPath, program, JSON.stringify(surroundings)])
  }

  start(host: MemberName | 'c', command: readonly string[]): ChildProcess {
    const [ip = '', ...words] = this.#network.launch[host]
    const child = spawn(ip, [...words, ...command], { stdio: ['ignore', 'pipe', 'pipe'] })
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => this.#log.push(`${host}: ${text}`))
    }
    this.#children.push(child)
    return child
  }

  /** Polls `url` from host c until it returns `answer`. Resolves with the elapsed milliseconds. */
  until(url: string, answer: string): Promise<number> {
    const curl = ['curl', '--silent', '--max-time', '1', url]
    return this.untilOutput('c', curl, (text) => text.trim() === answer, `${url}: ${answer}`)
  }

  /** Repeats a command until its output matches. */
  async untilOutput(
    host: MemberName | 'c',
    command: readonly string[],
    matches: (text: string) => boolean,
    what: string,
  ): Promise<number> {
    const began = Date.now()
    const options = { accept: matches, intervalMs: pollMs, timeoutMs }
    await eventually(() => this.run(host, command), what, options).catch((error) => {
      this.#t.comment(this.#log.slice(-100).join(''))
      throw error
    })
    return Date.now() - began
  }

  /** Runs a command to completion and returns its standard output. */
  run(host: MemberName | 'c', command: readonly string[]): Promise<string> {
    const child = this.start(host, command)
    let text = ''
    child.stdout?.on('data', (piece: string) => {
      text += piece
    })
    return new Promise((resolve) => child.once('close', () => resolve(text)))
  }

  async #end(): Promise<void> {
    await this.#network.killAll()
    await Promise.all(this.#children.map(ended))
    this.#network.close()
    rmSync(this.folder, { recursive: true, force: true })
  }
}

function ended(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return Promise.resolve()
  return new Promise((resolve) => child.once('exit', () => resolve()))
}

/** The health check that succeeds on a standby. */
const standby = { a: 'http://10.0.0.11:7480/standby', b: 'http://10.0.0.12:7480/standby' }

/** Checks that clients of `url` reach the primary after a crash and after a switchover. */
async function followsThePrimary(t: Test, scene: Scene, url: string): Promise<void> {
  const first = scene.startMember('a')
  await scene.until(url, 'a')
  const second = scene.startMember('b')
  await scene.until(standby.b, 'standby')
  first.kill('SIGKILL')
  t.comment(`${await scene.until(url, 'b')} ms after a crash`)
  scene.startMember('a')
  await scene.until(standby.a, 'standby')
  second.kill('SIGUSR2')
  t.comment(`${await scene.until(url, 'a')} ms after a switchover was asked for`)
  await scene.until(standby.b, 'standby')
}

t.test(
  'keepalived moves an address to the primary',
  { skip: skipWithout('keepalived', 'curl') },
  async (t) => {
    const scene = await Scene.open(t)
    for (const host of ['a', 'b'] as const) {
      const own = (name: string) => join(scene.folder, `${host}.${name}`)
      const files = [
        '-f',
        example('keepalived/keepalived.conf'),
        '-p',
        own('pid'),
        '-r',
        own('vrrp'),
      ]
      scene.start(host, ['keepalived', '--vrrp', '--dont-fork', '--log-console', ...files])
    }
    await followsThePrimary(t, scene, 'http://10.0.0.10:7000')
    t.match(await scene.run('a', ['ip', 'address']), /10\.0\.0\.10\/24/)
    // keepalived announces that it gives up the address before it removes it.
    const isWithout = (text: string) => !text.includes('10.0.0.10/24')
    await scene.untilOutput('b', ['ip', 'address'], isWithout, 'only one has it')
  },
)

t.test(
  'HAProxy routes clients to the primary',
  { skip: skipWithout('haproxy', 'curl') },
  async (t) => {
    const scene = await Scene.open(t)
    scene.start('c', ['haproxy', '-db', '-f', example('haproxy/haproxy.cfg')])
    await followsThePrimary(t, scene, 'http://10.0.0.13:7000')
    t.pass('through a crash and a switchover')
  },
)

t.test(
  'HAProxy keeps its clients after one failed check',
  { skip: skipWithout('haproxy', 'curl') },
  async (t) => {
    const scene = await Scene.open(t)
    const backend = fileURLToPath(new URL('./programs/flaky-backend.js', import.meta.url))
    scene.start('a', [process.execPath, backend])
    scene.start('c', ['haproxy', '-db', '-f', example('haproxy/haproxy.cfg')])
    const curl = ['curl', '--silent', '--max-time', '10', 'http://10.0.0.13:7000']
    await t.resolves(
      scene.untilOutput('c', curl, (text) => text === 'still connected', 'an answer'),
    )
  },
)
