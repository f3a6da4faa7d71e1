/** The pair of a run with `--service`, with its arbiter and network. Logs to the timeline. */

import { readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { MemberId } from 'hotpair'
import type { ClientOptions } from 'hotpair/client'
import type { MemberStatus, OperatorClient } from 'hotpair/operator'
import { describeEvent } from '#lib/operator/text/events.js'
import { freePorts } from '../../../examples/demo/ports.js'
import type { Timeline } from '../../../examples/demo/timeline.js'
import { selfSigned } from '../../peer/authority.js'
import type { Namespaces } from '../../process/netns/namespaces.js'
import { ids, type Line, ProcessPair, secret } from '../../support/process-pair.js'
import type { Running } from '../../support/processes.js'
import { eventually, windowOf } from '../../support/timing.js'
import { type ArbiterKind, RealArbiter } from '../arbiters.js'
import { Volume } from './volume.js'

export type SyncMode = 'always' | 'interval'

export interface PairSettings {
  readonly storage: SyncMode
  readonly isStrict?: boolean
  readonly hasTables?: boolean
  readonly copies?: 2
  /** Each party has a `Volume`, and a kill cuts its power. */
  readonly cutsPower?: boolean
  readonly arbiter: ArbiterKind
  readonly windowMs: number
  readonly hangAfterMs: number | undefined
  /** Undefined means loopback. */
  readonly network: Namespaces | undefined
  readonly timeline: Timeline
}

const name = 'nemesis'
const token = 'fake-token-for-tests-only'
/** Small, so that faults also hit compactions and the start of a new log. */
const compactBytes = 262_144

export class Cluster {
  /** Aborted, with the reason, when a member exits by itself. */
  readonly failure = new AbortController()
  /** Clean stops that did not end with exit code 0, and broken invariants. */
  readonly problems: string[] = []
  /** When each `ERR_HOTPAIR_STORAGE_LOSS` arrived, from `performance.now()`. */
  readonly lossReports: number[] = []
  takeovers = 0
  arbiter: RealArbiter | undefined
  readonly #settings: PairSettings
  readonly #teardowns: (() => unknown)[] = []
  /** The processes that are meant to be running. */
  readonly #expected = new Set<Running>()
  readonly #volumes: Partial<Record<MemberId | 'arbiter', Volume>> = {}
  #pair: ProcessPair
  #ca: string | undefined
  /** The latest status of each member, in words. */
  #lastSeen = 'no status yet'

  constructor(settings: PairSettings) {
    this.#settings = settings
  }

  /** Starts the arbiter and both members. */
  async open(): Promise<void> {
    const { network, arbiter: kind, storage: sync, windowMs, hangAfterMs } = this.#settings
    const place = network
      ? { host: network.arbiter, port: 7500, launch: network.launch.c }
      : { host: '127.0.0.1', port: await freePorts(2, []), launch: [] }
    const volumes = this.#volumes
    for (const party of this.#settings.cutsPower ? [...ids, 'arbiter'] : [])
      volumes[party] = await Volume.open()
    const volume = volumes.arbiter
    this.arbiter = await RealArbiter.open({ kind, pair: name, secret, volume, ...place })
    // The timeline already has the members' events.
    const scope = {
      teardown: (end) => this.#teardowns.unshift(end),
      passing: () => true,
      comment() {},
      fail: (problem) => void this.problems.push(problem),
    }
    const { isStrict, hasTables, copies } = this.#settings
    const app = hasTables ? 'tables-app' : isStrict ? 'strict-app' : 'app'
    const module = fileURLToPath(new URL(`./${app}.js`, import.meta.url))
    const pair = await ProcessPair.create(scope, module, {
      ...{ pair: name, secret, arbiter: this.arbiter.option, folder: 'record', warmup: true },
      ...{ ...windowOf(windowMs), hangAfterMs },
      storage: { sync, copies, compactBytes },
      service: { token, http: undefined },
      operator: { token },
    })
    this.#pair = pair
    if (volume) pair.diskOf = (id) => join(volumes[id].path, 'disk')
    pair.onLine = (line) => this.#onLine(line)
    if (network) {
      const [a, b] = ids.map((id) => network.hostOf(id))
      const at = (port: number) => ({ a: `${a}:${port}`, b: `${b}:${port}` })
      Object.assign(pair, { members: network.members, listen: at(7410), operator: at(7411) })
      // Beyond loopback, a service requires TLS.
      const tls = selfSigned(pair.folder, [a, b])
      pair.settings.service.tls = tls
      this.#ca = readFileSync(tls.cert, 'utf8')
    }
    await Promise.all(ids.map((member) => this.start(member)))
  }

  /** The options of a client that knows these members. */
  accessTo(members: readonly MemberId[]): ClientOptions {
    const endpoints = members.map((member) => this.#pair.listen[member])
    return { endpoints, token, tls: this.#ca !== undefined && { ca: this.#ca } }
  }

  /** Resolves once the member serves, and so handles SIGTERM. */
  async start(member: MemberId): Promise<void> {
    const { network, timeline } = this.#settings
    const running = this.#pair.start(member, { launcher: network?.launch[member] })
    const { child } = running
    this.#expected.add(running)
    createInterface(child.stderr).on('line', (text) => timeline.log(member, `stderr: ${text}`))
    timeline.log('main', `started ${member}`)
    child.once('exit', (code, signal) => {
      const text = `${member} has ended: ${signal ?? `exit code ${code}`}`
      timeline.log('main', text)
      if (this.#expected.delete(running)) this.failure.abort(new Error(`${text}, unexpectedly`))
    })
    const isOver = () => running.out.includes('"type":"service"') || !this.#expected.has(running)
    await eventually(isOver, `${member} serves`, { intervalMs: 5 })
  }

  /** Sends the signal and waits for the exit. After SIGTERM, the exit code must be 0. */
  async end(member: MemberId, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.#expected.delete(this.#pair.running[member])
    this.#settings.timeline.log('main', `${signal} to ${member}`)
    const [code] = await this.#pair.kill(member, signal)
    if (signal === 'SIGKILL') await this.#volumes[member]?.cutPower()
    if (signal === 'SIGTERM' && code !== 0)
      this.problems.push(`the clean stop of ${member} ended with exit code ${code}`)
  }

  /** Does nothing while the member is down. */
  signal(member: MemberId, signal: NodeJS.Signals): void {
    if (!this.#pair.running[member].child.kill(signal)) return
    this.#settings.timeline.log('main', `${signal} to ${member}`)
  }

  /** Deletes the storage and the record of a member that is down. */
  async wipe(member: MemberId): Promise<void> {
    // A compaction process may outlive a killed member for a moment.
    await rm(this.#pair.diskOf(member), { recursive: true, maxRetries: 5 })
    this.#settings.timeline.log('main', `wiped the disk of ${member}`)
  }

  /** The folder with the member's storage and record. */
  diskOf(member: MemberId): string {
    return this.#pair.diskOf(member)
  }

  operatorOf(member: MemberId): OperatorClient {
    return this.#pair.client(member)
  }

  /** Waits until both members agree that they are in sync, and returns the primary. */
  untilInSync(signal: AbortSignal): Promise<MemberId> {
    const statusOf = (member: MemberId) => this.operatorOf(member).memberStatus()
    const findPrimary = async () => {
      const statuses = await Promise.all(ids.map((id) => statusOf(id).catch(() => undefined)))
      this.#lastSeen = statuses.map((each, at) => `${ids[at]} ${inWords(each)}`).join('; ')
      const primary = statuses.find((each) => each?.role === 'primary' && each.mode === 'paired')
      const standby = statuses.find((each) => each?.role === 'standby')
      const isReady = statuses.every((each) => each?.readiness.isReady)
      return standby && isReady && primary?.member
    }
    return eventually(findPrimary, 'the pair is in sync', { intervalMs: 100, signal })
  }

  describe(): string {
    return this.#lastSeen
  }

  /** Kills every process and deletes all files. */
  async close(): Promise<void> {
    this.#expected.clear()
    for (const teardown of this.#teardowns) await teardown()
    await this.arbiter?.close()
    for (const volume of Object.values(this.#volumes)) await volume.close()
  }

  #onLine(line: Line): void {
    if (['limit', 'status-page', 'service'].includes(line.type)) return
    if (line.type === 'takeover') this.takeovers++
    if (line.error?.code === 'ERR_HOTPAIR_STORAGE_LOSS') this.lossReports.push(performance.now())
    this.#settings.timeline.log(line.id, `${line.type}: ${describeEvent(line)}`, line.at)
  }
}

function inWords(status: MemberStatus | undefined): string {
  if (status === undefined) return 'does not answer'
  return `is ${status.role} in epoch ${status.epoch} (${status.readiness.because})`
}
