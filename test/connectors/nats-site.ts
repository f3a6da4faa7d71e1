/** One nats-server per test, a client that plays producer and operator, and members that use it. */

import { spawnSync } from 'node:child_process'
import { cpSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { jetstream, jetstreamManager } from '@nats-io/jetstream'
import { connect, headers } from '@nats-io/transport-node'
import { openMember } from 'hotpair'
import { nats } from 'hotpair/nats'
import t from 'tap'
import { startNats } from '../../examples/brokers/servers.js'
import { optionsOf, portsOfPair } from '../member/support.js'
import { deadlineMs, eventually, soon } from '../support/timing.js'
import { app, outputsFor } from './nats-app.js'

const newer = process.env['HOTPAIR_TEST_NATS']
if (newer) process.env['PATH'] = `${newer}:${process.env['PATH']}`
const env = { PATH: `${process.env['PATH']}:/usr/sbin` }
const version = spawnSync(join(newer ?? '', 'nats-server'), ['-v'], { env })
const skip = version.error ? 'apt-get install nats-server' : false
/** Of nats-server 2. `test:full` repeats these tests with a newer server. */
export const minorVersion = Number(/v2\.(\d+)/.exec(String(version.stdout))?.[1])

t.jobs = 4

export const test = (name, run) => t.test(name, { buffered: true, skip }, run)

export const ids = ['a', 'b']
export const input = { stream: 'IN', subjects: ['in.>'] }
export const out = 'out_default'

export class Site {
  /** The texts of the input messages so far. */
  sent = []
  /** The errors of all `fault` events. */
  faults = []
  members = {}
  app = app
  /** Changes to the options of `nats()`, and to those of the members. */
  nats = {}
  options = {}

  /** `config` has further lines of the server's file, and `login` is that of the test's client. */
  static async create(t, config = '', login = {}) {
    const site = new Site()
    const [broker] = await startNats(1, config)
    t.teardown(async () => {
      if (!t.passing()) t.comment(site.faults.join('\n'))
      await site.closePair()
      await site.client?.close()
      await broker.close()
    })
    Object.assign(site, { t, broker, login, ports: await portsOfPair() })
    await site.connect()
    await site.createInput()
    return site
  }

  async connect() {
    const [servers, timeout] = [this.broker.address, deadlineMs]
    this.client = await connect({ servers, reconnect: false, ...this.login })
    this.manager = await jetstreamManager(this.client, { timeout })
    this.streams = this.manager.streams
    this.jetstream = jetstream(this.client, { timeout })
  }

  async startBroker() {
    await this.broker.start()
    await this.connect()
  }

  /** Restarts the broker with further lines in its `jetstream` block, and after that. */
  async reconfigure(jetstream, rest = '') {
    await this.broker.stop('SIGTERM')
    this.broker.config = this.broker.config.replace('jetstream {', `$& ${jetstream}\n`) + rest
    await this.startBroker()
  }

  reload(from, to) {
    this.broker.config = this.broker.config.replace(from, to)
    writeFileSync(join(this.broker.folder, 'broker.conf'), this.broker.config)
    process.kill(this.broker.pid, 'SIGHUP')
  }

  /** Returns a function that takes the input stream back to this moment, as a power cut does. */
  async saveInput() {
    const live = join(this.broker.folder, 'jetstream/$G/streams/IN')
    const copy = join(this.broker.folder, 'saved')
    const replace = async (to, from) => {
      await this.broker.stop('SIGTERM')
      rmSync(to, { recursive: true, force: true })
      cpSync(from, to, { recursive: true })
      await this.startBroker()
    }
    await replace(copy, live)
    return () => replace(live, copy)
  }

  createInput(config = {}) {
    return this.streams.add({ name: input.stream, subjects: input.subjects, ...config })
  }

  get natsOptions() {
    return { servers: this.broker.address, input: input.stream, output: 'out', ...this.nats }
  }

  /** The members' folders are removed with the broker's. */
  useStorage() {
    this.storageOf = (id) => ({ storage: { folder: join(this.broker.folder, id) } })
  }

  async open(id, release = { nats, openMember }) {
    const connector = release.nats(this.natsOptions)
    const common = { connector, ...this.storageOf?.(id) }
    const options = optionsOf(id, this.ports, this.app, { ...common, ...this.options })
    const member = await release.openMember(options)
    member.on('fault', ({ error }) => this.faults.push(error))
    this.members[id] = member
    return member
  }

  async openPair() {
    await Promise.all(ids.map((id) => this.open(id)))
    await this.paired()
  }

  paired() {
    return eventually(() => this.primary?.mode === 'paired' && !!this.standby, 'both are paired')
  }

  /** The standby goes first, so that it does not take over. */
  async closePair() {
    await this.standby?.close()
    await Promise.all(Object.values(this.members).map((member) => member.close()))
  }

  get primary() {
    return Object.values(this.members).find(({ role }) => role === 'primary')
  }

  get standby() {
    return Object.values(this.members).find(({ role }) => role === 'standby')
  }

  /** Restarts the standby and then the primary, with the token in the message of `error`. */
  async acceptLoss(error, suffix = '') {
    const tokens = JSON.parse(/acceptLoss: (\[.*\])/.exec(error.message)[1]).map(
      (token) => token + suffix,
    )
    this.nats.acceptLoss = [...(this.nats.acceptLoss ?? []), ...tokens]
    for (const member of [this.standby, this.primary]) {
      const id = member.status().member
      await member.close()
      await eventually(() => !!this.primary, 'the other member is primary')
      await this.open(id)
      await this.paired()
    }
  }

  /** Stores `count` more input messages. */
  send(count) {
    const from = this.sent.length + 1
    return this.publish(Array.from({ length: count }, (_, at) => `m${from + at}`))
  }

  async publish(texts, subject = 'in.x', options = {}) {
    this.sent.push(...texts)
    await Promise.all(texts.map((text) => this.jetstream.publish(subject, text, options)))
  }

  /** Sends until the returned function is called. */
  traffic(pause = () => sleep(10)) {
    let isOver = false
    const running = (async () => {
      while (!isOver) await Promise.all([this.send(5), pause()])
    })()
    return () => {
      isOver = true
      return running
    }
  }

  async lastSeq(stream = out) {
    const info = await this.streams.info(stream).catch((error) => {
      if (error.name !== 'StreamNotFoundError') throw error
    })
    return info?.state.last_seq ?? 0
  }

  untilStored(seq, stream = out) {
    return eventually(
      async () => (await this.lastSeq(stream)) >= seq,
      `${stream} has message ${seq}`,
    )
  }

  consumers() {
    return this.manager.consumers.list(input.stream).next()
  }

  /** Resolves once the broker has sent input `seq` to each of `members`. */
  untilRead(seq, members = ids) {
    const hasRead = async () => {
      const done = (await this.consumers()).filter(({ delivered }) => delivered.stream_seq >= seq)
      return members.every((id) => done.some(({ name }) => name.startsWith(`hotpair-${id}-`)))
    }
    return eventually(hasRead, `message ${seq} is sent to ${members}`)
  }

  /** The messages of `stream`, once it has the one at `seq`. */
  async messages(seq, stream = out) {
    await this.untilStored(seq, stream)
    const { first_seq: first, last_seq: last } = (await this.streams.info(stream)).state
    const read = (_, at) => this.streams.getMessage(stream, { seq: first + at })
    return (await Promise.all(Array.from({ length: last - first + 1 }, read))).filter(Boolean)
  }

  async texts(seq, stream = out) {
    return (await this.messages(seq, stream)).map((message) => message.string())
  }

  /** Asserts that the output stream is that of one process that has read `texts`. */
  async assertExact(name, texts = this.sent) {
    this.t.strictSame(await this.texts(texts.length), outputsFor(texts), name)
  }

  /** The latest fault with that code, once there is one. */
  fault(name) {
    const find = () => this.faults.findLast(({ code }) => code === `ERR_HOTPAIR_${name}`)
    return eventually(find, `a fault ${name}`)
  }

  /** The codes of the faults so far, without those that a stalled machine or a restart causes. */
  get codes() {
    const names = this.faults.map(({ code }) => code.replace('ERR_HOTPAIR_', ''))
    const isOwn = (name) =>
      /^(INPUTS_|OUTPUT|STREAM|MESSAGE|BROKER_REF|SEQ_|PROCESS|INV)/.test(name)
    return [...new Set(names)].filter(isOwn).sort()
  }

  problem(kind) {
    const has = () => this.primary?.status().problems.some((problem) => problem.kind === kind)
    return eventually(has, `a problem ${kind}`)
  }

  healthy() {
    const isHealthy = ({ problems, readiness }) => problems.length === 0 && readiness.isReady
    const members = Object.values(this.members)
    return eventually(() => members.every((each) => isHealthy(each.status())), 'both are healthy')
  }

  switchover() {
    return soon(this.primary.switchover({ deadlineMs }), 'the switchover')
  }
}

/** The options of a publication with these headers. */
export function withHeaders(...entries) {
  const all = headers()
  for (const [name, value] of entries) all.append(name, value)
  return { headers: all }
}

/** A site whose pair has processed and published `count` messages. */
export async function runningSite(t, count, options = {}) {
  const site = await Site.create(t)
  site.options = options
  await site.openPair()
  await site.send(count)
  await site.untilStored(count)
  return site
}
