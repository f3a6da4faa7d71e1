/**
 * What follows the role of a member, as the files in examples/ have it: keepalived, which takes an
 * address to the primary, and HAProxy, which takes clients there.
 *
 * Two hosts with a member each and a third one with the clients and HAProxy, on one Ethernet with
 * the addresses of the examples, so that these are run as they are.
 */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { Namespaces, whyNoNamespaces } from './netns/namespaces.js'
import type { Surroundings } from './programs/served.js'

process.env['NODE_OPTIONS'] = ''
t.setTimeout(300_000)

/** Between two questions of a client. */
const lookMs = 20
/** A guard: a change takes some two seconds, a start on a full machine ten. */
const patienceMs = 30_000

const example = (path: string) =>
  fileURLToPath(new URL(`../../../examples/${path}`, import.meta.url))
const program = fileURLToPath(new URL('./programs/served.js', import.meta.url))
const addresses = { a: '10.0.0.11/24', b: '10.0.0.12/24', c: '10.0.0.13/24' }
const doorPort = 7000

/** In CI everything is installed: what is missing there is a failure. */
function skipWithout(...tools: readonly string[]): string | false {
  if (process.env['CI'] !== undefined) return false
  const missing = tools.find((tool) => spawnSync('which', [tool]).status !== 0)
  return whyNoNamespaces() ?? (missing === undefined ? false : `${missing} is not installed`)
}

type MemberName = 'a' | 'b'

/** One run of a pair with what surrounds it; everything is ended with the test. */
class Scene {
  readonly #t: Test
  readonly #network: Namespaces
  readonly #children: ChildProcess[] = []
  readonly #said: string[] = []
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
        // One that waits for a processor must look neither dead nor hung.
        ...{ windowMs: 1_500, hangAfterMs: 3_000 },
      },
      operator: { listen: '0.0.0.0:7480', token: 'sixteen letters at least' },
      door: { host: '0.0.0.0', port: doorPort },
    }
    return this.start(member, [process.execPath, program, JSON.stringify(surroundings)])
  }

  start(host: MemberName | 'c', command: readonly string[]): ChildProcess {
    const [ip = '', ...words] = this.#network.launch[host]
    const child = spawn(ip, [...words, ...command], { stdio: ['ignore', 'pipe', 'pipe'] })
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => this.#said.push(`${host}: ${text}`))
    }
    this.#children.push(child)
    return child
  }

  /** Asks from c, again and again, until the answer fits; resolves with how long it took. */
  until(url: string, answer: string): Promise<number> {
    const curl = ['curl', '--silent', '--max-time', '1', url]
    return this.untilSaid('c', curl, (text) => text.trim() === answer, `${url}: ${answer}`)
  }

  /** Runs a command again and again until what it says fits. */
  async untilSaid(
    host: MemberName | 'c',
    command: readonly string[],
    fits: (text: string) => boolean,
    what: string,
  ): Promise<number> {
    const began = Date.now()
    for (;;) {
      const heard = await this.say(host, command)
      const ms = Date.now() - began
      if (fits(heard)) return ms
      await sleep(lookMs)
      if (ms < patienceMs) continue
      this.#t.comment(this.#said.slice(-100).join(''))
      throw new Error(`not within ${ms} ms: ${what}; but '${heard}'`)
    }
  }

  /** What a command says that ends by itself. */
  say(host: MemberName | 'c', command: readonly string[]): Promise<string> {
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

/** Where a member says its role to whoever asks. */
const standby = { a: 'http://10.0.0.11:7480/standby', b: 'http://10.0.0.12:7480/standby' }

/** Through a death and a switchover clients that ask at `url` come to whoever rules. */
async function followsThePrimary(t: Test, scene: Scene, url: string): Promise<void> {
  const first = scene.startMember('a')
  await scene.until(url, 'a')
  const second = scene.startMember('b')
  await scene.until(standby.b, 'standby')
  first.kill('SIGKILL')
  t.comment(`${await scene.until(url, 'b')} ms after a death`)
  scene.startMember('a')
  await scene.until(standby.a, 'standby')
  second.kill('SIGUSR2')
  t.comment(`${await scene.until(url, 'a')} ms after a switchover was asked for`)
  await scene.until(standby.b, 'standby')
}

t.test(
  'keepalived takes an address to the primary',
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
    t.match(await scene.say('a', ['ip', 'address']), /10\.0\.0\.10\/24/)
    // The former holder says first that it leaves, and takes the address away behind that.
    const isWithout = (text: string) => !text.includes('10.0.0.10/24')
    await scene.untilSaid('b', ['ip', 'address'], isWithout, 'only one has it')
  },
)

t.test(
  'HAProxy takes clients to the primary',
  { skip: skipWithout('haproxy', 'curl') },
  async (t) => {
    const scene = await Scene.open(t)
    scene.start('c', ['haproxy', '-db', '-f', example('haproxy/haproxy.cfg')])
    await followsThePrimary(t, scene, 'http://10.0.0.13:7000')
    t.pass('through a death and a switchover')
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
    await t.resolves(scene.untilSaid('c', curl, (text) => text === 'still connected', 'an answer'))
  },
)
