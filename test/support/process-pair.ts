/** Two `hotpair run` processes and their witnesses, in a temporary folder, until the test ends. */

import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import type { MemberId } from 'hotpair'
import { type MemberStatus, OperatorClient } from 'hotpair/operator'
import { freePorts } from '../../examples/demo/ports.js'
import { temporaryFolder } from './folder.js'
import { cli, type Running, type Scope, startProcess } from './processes.js'
import { eventually, type PollOptions, soon, timing } from './timing.js'

export const ids: readonly MemberId[] = ['a', 'b']
export const peerOf = (id: MemberId): MemberId => (id === 'a' ? 'b' : 'a')
export const secret = 'fake-secret-for-tests-only'

/**
 * The settings file of both members. The harness adds each member's addresses to `service` and
 * `operator`, and resolves `folder` and `storage.folder` in that member's `diskOf`.
 */
type Settings = Record<string, unknown>
/** A line of `hotpair run --json`, with the member that printed it. */
export type Line = { readonly type: string; readonly id: MemberId } & Record<string, unknown>
type Addresses = Record<MemberId, string>

interface StartOptions {
  readonly env?: NodeJS.ProcessEnv
  readonly flags?: readonly string[]
  /** The command line of another release. */
  readonly program?: string
  /** A command that runs its arguments, such as `ip netns exec NAME`. */
  readonly launcher?: readonly string[]
}

export class ProcessPair {
  /** Changes to these apply from a member's next start. */
  module: string
  settings: Settings
  members: Addresses
  listen: Addresses
  http: Addresses
  operator: Addresses
  readonly folder: string
  /** The latest process of each member and witness. */
  readonly running: Record<string, Running> = {}
  /** The lines of all member processes so far. */
  readonly log: Line[] = []
  onLine: (line: Line) => void = () => {}
  readonly #roles = new Map<Running, unknown>()
  readonly #t: Scope

  private constructor(t: Scope, module: string, settings: Settings, port: number) {
    this.#t = t
    this.folder = temporaryFolder(t)
    this.module = module
    this.settings = { pair: 'test', arbiter: 'none', warmup: false, ...timing, ...settings }
    const at = (first: number) => ({ a: `127.0.0.1:${first}`, b: `127.0.0.1:${first + 5}` })
    this.members = at(port)
    this.listen = at(port + 2)
    this.http = at(port + 3)
    this.operator = at(port + 4)
  }

  /** Starts nothing. */
  static async create(t: Scope, module: string, settings: Settings = {}): Promise<ProcessPair> {
    return new ProcessPair(t, module, settings, await freePorts(10, []))
  }

  /** Replaces a file atomically, because a starting process may be reading it. Returns its path. */
  write(name: string, text: string): string {
    const path = join(this.folder, name)
    writeFileSync(`${path}.new`, text)
    renameSync(`${path}.new`, path)
    return path
  }

  diskOf(id: MemberId): string {
    return join(this.folder, id)
  }

  /** Writes the member's current settings, and returns the path of the file. */
  configOf(id: MemberId): string {
    const { folder, storage, service, operator } = this.settings
    const [disk, peer] = [this.diskOf(id), `http://${this.operator[peerOf(id)]}`]
    mkdirSync(disk, { recursive: true, mode: 0o700 })
    const own = {
      member: id,
      members: this.members,
      folder: folder && join(disk, folder),
      storage: storage && { ...storage, folder: join(disk, storage.folder ?? 'storage') },
      service: service && { listen: this.listen[id], http: this.http[id], ...service },
      operator: operator && { listen: this.operator[id], peer, ...operator },
    }
    return this.write(`${id}.json`, JSON.stringify({ ...this.settings, ...own }))
  }

  start(id: MemberId, options: StartOptions = {}): Running {
    const args = ['run', this.module, '--json', '--config', this.configOf(id)]
    const running = this.#spawn(id, args, options)
    createInterface(running.child.stdout).on('line', (text) => {
      // A kill may cut the last line short.
      if (!text.endsWith('}')) return
      const line: Line = { ...JSON.parse(text), id }
      if (line.type === 'role') this.#roles.set(running, line['role'])
      this.log.push(line)
      this.onLine(line)
    })
    return running
  }

  /** Resolves when the members are paired and, if they have operator servers, ready. */
  async startBoth(options?: StartOptions): Promise<void> {
    for (const id of ids) this.start(id, options)
    await this.untilPaired()
    if (this.settings['operator']) for (const id of ids) await this.untilReady(id)
  }

  /** Starts a witness again, or a new one, which each member uses from its next start. */
  async startWitness(name = 'witness', options: StartOptions = {}): Promise<void> {
    const folder = join(this.folder, name)
    if (!this.running[name]) {
      const address = `127.0.0.1:${await freePorts(1, [])}`
      const pairs = { [this.settings['pair']]: { secret } }
      this.write(`${name}.json`, JSON.stringify({ listen: address, folder, pairs }))
      Object.assign(this.settings, { secret, arbiter: { witness: { address, timeoutMs: 5_000 } } })
    }
    const running = this.#spawn(name, ['witness', '--config', `${folder}.json`], options)
    await eventually(() => running.out.includes('listening'), `${name} listens`)
  }

  /** Signals these processes at once, and resolves with their exit codes. */
  kill(names: string | readonly string[] = ids, signal: NodeJS.Signals = 'SIGKILL') {
    const all = [names].flat().map((name) => this.running[name])
    for (const { child } of all) child.kill(signal)
    return soon(Promise.all(all.map(async ({ ended }) => (await ended).code)), `${names} ended`)
  }

  /** A clean stop, which must succeed. */
  async stop(name: string): Promise<void> {
    const [code] = await this.kill(name, 'SIGTERM')
    if (code !== 0) throw new Error(`the clean stop of ${name} ended with exit code ${code}`)
  }

  async restart(id: MemberId, options?: StartOptions): Promise<void> {
    await this.stop(id)
    this.start(id, options)
    await this.untilReady(id)
  }

  /** Restarts the standby and then the primary, as an orchestrator does. */
  async roll(): Promise<void> {
    const { primary, standby } = await this.roles()
    for (const id of [standby, primary]) await this.restart(id)
  }

  /** Paces a load loop. It slows down while a member loads its code, when traffic tests nothing. */
  pause(ms: number): Promise<void> {
    return sleep(ids.some((id) => this.running[id]?.out === '') ? Math.max(250, 4 * ms) : ms)
  }

  lines(type: string, from = 0): Line[] {
    return this.log.filter((line, at) => at >= from && line.type === type)
  }

  get faultCodes(): string[] {
    return this.lines('fault').map(({ error }) => error.code)
  }

  /** The role that the member's latest process has printed. */
  roleOf(id: MemberId): unknown {
    return this.#roles.get(this.running[id])
  }

  async untilPaired(options?: PollOptions<unknown>) {
    const leads = (id) => this.roleOf(id) === 'primary' && this.roleOf(peerOf(id)) === 'standby'
    const primary = await eventually(() => ids.find(leads), 'the members are paired', options)
    return { primary, standby: peerOf(primary) }
  }

  /** This and the following methods need an `operator` section. */
  client(id: MemberId): OperatorClient {
    const { token } = this.settings['operator']
    return new OperatorClient(new URL(`http://${this.operator[id]}`), token)
  }

  /** The HTTP status of a health check, or 0 without a response. */
  probe(id: MemberId, path: string): Promise<number> {
    return fetch(`http://${this.operator[id]}${path}`).then(
      (response) => response.text().then(() => response.status),
      () => 0,
    )
  }

  async roles() {
    const primary = (await this.probe('a', '/primary')) === 200 ? 'a' : 'b'
    return { primary, standby: peerOf(primary) }
  }

  async untilReady(id: MemberId): Promise<void> {
    const isReady = async () => (await this.probe(id, '/readyz')) === 200
    await eventually(isReady, `${id} is ready`, { intervalMs: 100 })
  }

  untilStatus(id: MemberId, accept: (status: MemberStatus) => unknown): Promise<MemberStatus> {
    const options = { accept, retryErrors: true, intervalMs: 100 }
    return eventually(() => this.client(id).memberStatus(), `${id}: ${accept}`, options)
  }

  #spawn(name: string, args: readonly string[], options: StartOptions): Running {
    const { launcher = [], program = cli, flags = [] } = options
    const command = [...launcher, process.execPath, program, ...args, ...flags]
    const env = { XDG_RUNTIME_DIR: this.folder, ...options.env }
    this.running[name] = startProcess(this.#t, command, { env })
    return this.running[name]
  }
}
