/**
 * Two `hotpair run` processes with a service, storage and a record folder, and their arbiter. This
 * module starts, signals and observes them. It does not choose faults or judge calls.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { MemberId } from 'hotpair'
import type { ClientOptions } from 'hotpair/client'
import { type MemberStatus, OperatorClient } from 'hotpair/operator'
import { describeEvent } from '#lib/operator/text/events.js'
import { freePorts } from '../../../examples/demo/ports.js'
import type { Timeline } from '../../../examples/demo/timeline.js'
import { selfSigned } from '../../peer/authority.js'
import type { Namespaces } from '../../process/netns/namespaces.js'
import { type ArbiterKind, RealArbiter } from '../arbiters.js'

export type SyncMode = 'always' | 'interval'

export interface PairSettings {
  readonly storage: SyncMode
  readonly arbiter: ArbiterKind
  readonly windowMs: number
  readonly hangAfterMs: number | undefined
  /** Undefined means loopback. */
  readonly network: Namespaces | undefined
  readonly timeline: Timeline
}

/** The addresses of one member, as `host:port`. */
interface Addresses {
  readonly links: readonly string[]
  readonly service: string
  readonly operator: string
}

interface MemberProcess {
  readonly child: ChildProcess
  /** Resolves with the signal or `exit code N`. */
  readonly ended: Promise<string>
  /** Resolves when the member serves, and so handles SIGTERM, or has ended. */
  readonly opened: Promise<unknown>
  isEnding: boolean
}

export const memberIds: readonly MemberId[] = ['a', 'b']
export const peerOf = (member: MemberId): MemberId => (member === 'a' ? 'b' : 'a')

const program = fileURLToPath(new URL('../../../../dist/cli/main.js', import.meta.url))
const module = fileURLToPath(new URL('./app.js', import.meta.url))
const name = 'nemesis'
const secret = 'fake-secret-for-tests-only'
const token = 'fake-token-for-tests-only'
/** Small, so that faults also hit compactions and the start of a new log. */
const compactBytes = 262_144
const pollMs = 100
/** The same in each namespace. The links use 7400 and 7401. */
const namespacePorts = { service: 7410, operator: 7411, arbiter: 7500 }

export class ServicePair {
  /** Aborted, with the reason, when a member exits by itself. */
  readonly failure = new AbortController()
  /** Clean stops that did not end with exit code 0. */
  readonly problems: string[] = []
  /** When each `ERR_HOTPAIR_STORAGE_LOSS` arrived, from `performance.now()`. */
  readonly lossReports: number[] = []
  takeovers = 0
  readonly #home = mkdtempSync(join(tmpdir(), 'hp-nemesis-'))
  readonly #processes = new Map<MemberId, MemberProcess>()
  readonly #settings: PairSettings
  #addresses: Readonly<Record<MemberId, Addresses>>
  #arbiter: RealArbiter | undefined
  #ca: string | undefined
  /** The latest status of each member, in words. */
  #lastSeen = 'no status yet'

  constructor(settings: PairSettings) {
    this.#settings = settings
    process.once('exit', () => this.#killAll())
  }

  get arbiter(): RealArbiter | undefined {
    return this.#arbiter
  }

  /** Writes the settings files, and starts the arbiter and both members. */
  async open(): Promise<void> {
    const { network, arbiter: kind, storage: sync, windowMs, hangAfterMs } = this.#settings
    this.#addresses = { a: await addressesOf('a', network), b: await addressesOf('b', network) }
    const place = network
      ? { host: network.arbiter, port: namespacePorts.arbiter, launch: network.launch.c }
      : { host: '127.0.0.1', port: await freePorts(2, []), launch: [] }
    this.#arbiter = await RealArbiter.open({ kind, pair: name, secret, ...place })
    // Beyond loopback, a service requires TLS.
    const tls =
      network &&
      selfSigned(
        this.#home,
        memberIds.map((id) => network.hostOf(id)),
      )
    this.#ca = tls && readFileSync(tls.cert, 'utf8')
    const { a, b } = this.#addresses
    for (const member of memberIds) {
      const { service, operator } = this.#addresses[member]
      const disk = this.#diskOf(member)
      const settings = {
        ...{ pair: name, member, members: { a: a.links, b: b.links }, secret },
        ...{ arbiter: this.#arbiter.option, windowMs, startWindowMs: windowMs, hangAfterMs },
        folder: join(disk, 'record'),
        storage: { folder: join(disk, 'storage'), sync, compactBytes },
        service: { listen: service, token, tls },
        operator: { listen: operator, token, peer: this.#urlOf(peerOf(member)) },
      }
      writeFileSync(`${disk}.json`, JSON.stringify(settings))
    }
    await Promise.all(memberIds.map((member) => this.start(member)))
  }

  /** The options of a client that knows these members. */
  accessTo(members: readonly MemberId[]): ClientOptions {
    const endpoints = members.map((member) => this.#addresses[member].service)
    return { endpoints, token, tls: this.#ca !== undefined && { ca: this.#ca } }
  }

  /** Resolves once the member serves. */
  async start(member: MemberId): Promise<void> {
    const { network, timeline } = this.#settings
    const disk = this.#diskOf(member)
    mkdirSync(disk, { recursive: true, mode: 0o700 })
    const run = [process.execPath, program, 'run', module, '--json', '--config', `${disk}.json`]
    const [command = '', ...args] = [...(network?.launch[member] ?? []), ...run]
    const env = { ...process.env, XDG_RUNTIME_DIR: this.#home }
    const child = spawn(command, args, { env, stdio: ['ignore', 'pipe', 'pipe'] })
    const ended = new Promise<string>((resolve) => {
      child.once('error', ({ message }) => resolve(message))
      child.once('exit', (code, signal) => resolve(signal ?? `exit code ${code}`))
    })
    const serves = new Promise<void>((resolve) => {
      createInterface(child.stdout).on('line', (text) => {
        if (this.#onLine(member, text) === 'service') resolve()
      })
    })
    createInterface(child.stderr).on('line', (text) => timeline.log(member, `stderr: ${text}`))
    const started = { child, ended, opened: Promise.race([serves, ended]), isEnding: false }
    this.#processes.set(member, started)
    timeline.log('main', `started ${member}`)
    void ended.then((how) => {
      if (!started.isEnding) this.failure.abort(new Error(`${member} exited by itself: ${how}`))
    })
    await started.opened
  }

  /** Sends the signal and waits for the exit. After SIGTERM, the exit code must be 0. */
  async end(member: MemberId, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const running = this.#processes.get(member)
    if (running === undefined) return
    running.isEnding = true
    this.signal(member, signal)
    const how = await running.ended
    this.#settings.timeline.log('main', `${member} has ended: ${how}`)
    if (signal === 'SIGTERM' && how !== 'exit code 0') {
      this.problems.push(`the clean stop of ${member} ended with ${how}`)
    }
  }

  /** Does nothing while the member is down. */
  signal(member: MemberId, signal: NodeJS.Signals): void {
    if (!this.#processes.get(member)?.child.kill(signal)) return
    this.#settings.timeline.log('main', `${signal} to ${member}`)
  }

  /** Deletes the storage and the record of a member that is down. */
  async wipe(member: MemberId): Promise<void> {
    // A compaction process may outlive a killed member for a moment.
    await rm(this.#diskOf(member), { recursive: true, maxRetries: 5 })
    this.#settings.timeline.log('main', `wiped the disk of ${member}`)
  }

  operatorOf(member: MemberId): OperatorClient {
    return new OperatorClient(new URL(this.#urlOf(member)), token)
  }

  /** Waits until both members agree that they are in sync, and returns the primary. */
  async untilInSync(signal: AbortSignal): Promise<MemberId> {
    for (;;) {
      const statuses = await Promise.all(memberIds.map((member) => this.#statusOf(member)))
      this.#lastSeen = statuses.map((each, at) => `${memberIds[at]} ${inWords(each)}`).join('; ')
      const primary = statuses.find((each) => each?.role === 'primary' && each.mode === 'paired')
      const standby = statuses.find((each) => each?.role === 'standby')
      const isReady = statuses.every((each) => each?.readiness.isReady)
      if (primary && standby && isReady) return primary.member
      await sleep(pollMs, undefined, { signal })
    }
  }

  describe(): string {
    return this.#lastSeen
  }

  /** Kills every process and deletes all files. */
  async close(): Promise<void> {
    this.#killAll()
    await Promise.all([...this.#processes.values()].map(({ ended }) => ended))
    await this.#arbiter?.close()
    await rm(this.#home, { recursive: true, force: true, maxRetries: 5 })
  }

  #killAll(): void {
    for (const running of this.#processes.values()) {
      running.isEnding = true
      running.child.kill('SIGKILL')
    }
  }

  #statusOf(member: MemberId): Promise<MemberStatus | undefined> {
    return this.operatorOf(member)
      .memberStatus()
      .catch(() => undefined)
  }

  #diskOf(member: MemberId): string {
    return join(this.#home, member)
  }

  #urlOf(member: MemberId): string {
    return `http://${this.#addresses[member].operator}`
  }

  /** Counts and prints one line of `hotpair run --json`, and returns its type. */
  #onLine(member: MemberId, text: string): string | undefined {
    // A kill may cut the last line short.
    if (!text.endsWith('}')) return undefined
    const line = JSON.parse(text)
    if (['limit', 'status-page', 'service'].includes(line.type)) return line.type
    if (line.type === 'takeover') this.takeovers++
    if (line.error?.code === 'ERR_HOTPAIR_STORAGE_LOSS') this.lossReports.push(performance.now())
    this.#settings.timeline.log(member, `${line.type}: ${describeEvent(line)}`, line.at)
    return line.type
  }
}

function inWords(status: MemberStatus | undefined): string {
  if (status === undefined) return 'does not answer'
  return `is ${status.role} in epoch ${status.epoch} (${status.readiness.because})`
}

async function addressesOf(member: MemberId, network: Namespaces | undefined): Promise<Addresses> {
  if (network !== undefined) {
    const at = (port: number) => `${network.hostOf(member)}:${port}`
    const { service, operator } = namespacePorts
    return { links: network.members[member], service: at(service), operator: at(operator) }
  }
  const first = await freePorts(4, [])
  const at = (offset: number) => `127.0.0.1:${first + offset}`
  return { links: [at(0)], service: at(2), operator: at(3) }
}
