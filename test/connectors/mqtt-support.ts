/** A broker, a sensor, a subscriber and members for the tests of `hotpair/mqtt`. */

import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { envelopeOf, mqtt } from 'hotpair/mqtt'
import { checksum, createReceiver } from 'hotpair/receiver'
import { connect } from 'mqtt'
import { startMosquitto } from '../../examples/brokers/servers.js'
import { codeOf, open, optionsOf, portsOfPair } from '../member/support.js'
import { eventually, soon } from '../support/timing.js'

const env = { PATH: `${process.env['PATH']}:/usr/sbin` }
const noMatchingSubscribers = 0x10
let sites = 0

export const skip = spawnSync('mosquitto', ['-h'], { env }).error && 'apt-get install mosquitto'

export const range = (count) => Array.from({ length: count }, (_, at) => String(at))

export const kindsOf = (member) => [...new Set(member.status().problems.map(({ kind }) => kind))]

export async function startBroker(t, extra = '') {
  const broker = await startMosquitto(extra)
  t.teardown(() => broker.close())
  return broker
}

/** Records each message in its state, and sends it back. */
export const recorder = {
  init: () => ({ messages: [] }),
  process(state, { topic, isRetained, data }, ctx) {
    if (topic.endsWith('/probe')) return
    const text = Buffer.from(data.subarray(0, 100)).toString().trimEnd()
    if (text === 'throw') throw new Error('cannot decode')
    state.messages.push({ topic, isRetained, text })
    ctx.send(data)
  },
}

export const messagesOf = (member) => member.read(({ messages }) => [...messages]) ?? []

export const textsOf = (member) => messagesOf(member).map(({ text }) => text)

export const untilText = (member, text) =>
  eventually(() => textsOf(member).includes(text), `the input ${text}`)

/** One pair's topics on a broker, with a client that publishes inputs and reads outputs. */
export class Site {
  name = `site${++sites}`
  /** Every packet under the output topic. */
  packets = []
  /** The envelopes that `hotpair/receiver` has accepted. */
  outputs = []
  /** The verdicts other than `new`. */
  verdicts = []
  /** The codes of both members' faults, without their prefix. */
  faults = []
  decode = envelopeOf
  #receiver = createReceiver()

  static async create(t, broker, login = {}) {
    const site = new Site()
    Object.assign(site, { t, url: `mqtt://${broker.address}`, ports: await portsOfPair() })
    await site.connect(login)
    return site
  }

  async connect(login = {}) {
    const options = { protocolVersion: 5, reconnectPeriod: 0, ...login }
    const client = connect(this.url, options)
    this.client = client
    this.t.teardown(() => client.endAsync(true))
    client.stream.setNoDelay(true)
    // A test may stop the broker.
    client.on('error', () => {})
    client.on('message', (_topic, _payload, packet) => {
      this.packets.push(packet)
      const envelope = this.decode(packet)
      const { type } = this.#receiver.take(envelope)
      if (type === 'new') this.outputs.push(envelope)
      else this.verdicts.push(type)
    })
    await soon(once(client, 'connect'), 'the client has connected')
    await client.subscribeAsync(`${this.name}/out/#`, { qos: 1, rap: true })
  }

  /** The option `mqtt`. */
  get section() {
    return { url: this.url, topics: `${this.name}/in/#`, output: `${this.name}/out` }
  }

  get outputTexts() {
    return this.outputs.map(({ data }) => Buffer.from(data).toString())
  }

  options(member, { app = recorder, mqtt: section, ...changes } = {}) {
    const connector = mqtt({ ...this.section, ...section })
    const common = { pair: this.name, connector }
    return optionsOf(member, this.ports, app, { ...common, ...changes })
  }

  async open(id, changes) {
    const member = await open(this.t, this.options(id, changes))
    member.on('fault', ({ error }) => this.faults.push(error.code.replace('ERR_HOTPAIR_', '')))
    return member
  }

  /** Resolves with the primary and the standby. */
  async openPair(changes) {
    const members = await Promise.all(['a', 'b'].map((id) => this.open(id, changes)))
    const isPaired = () => members.some(({ role }) => role === 'standby')
    await eventually(isPaired, 'the members are paired')
    return members[0].role === 'primary' ? members : members.reverse()
  }

  async openSubscribed(changes) {
    const members = await this.openPair(changes)
    await this.untilSubscribed()
    return members
  }

  /** A broker keeps messages only from the pair's first subscription on. */
  async untilSubscribed() {
    await eventually(async () => {
      const answer = new Promise((resolve) => this.client.once('packetreceive', resolve))
      await this.publish('', 'probe')
      const { cmd, reasonCode } = await answer
      return cmd === 'puback' && reasonCode !== noMatchingSubscribers
    }, 'the pair has subscribed')
  }

  publish(data, topic = 'x', options = {}) {
    const sent = this.client.publishAsync(`${this.name}/in/${topic}`, data, { qos: 1, ...options })
    return soon(sent, 'the broker has acknowledged a message')
  }

  async publishAll(texts) {
    // Mosquitto's Receive Maximum is 20.
    for (let at = 0; at < texts.length; at += 20) {
      await Promise.all(texts.slice(at, at + 20).map((text) => this.publish(text)))
    }
  }

  /** Publishes the readings 0, 1, … until `stop`, which resolves with all of them. */
  startSensor(perTick = 1) {
    let isStopped = false
    const run = async () => {
      for (; !isStopped; await sleep(5)) {
        await Promise.all(range(perTick).map(() => this.publish(String(sensor.count++))))
      }
      return range(sensor.count)
    }
    const sensor = {
      count: 0,
      stop() {
        isStopped = true
        return running
      },
    }
    const running = run()
    this.t.teardown(() => sensor.stop())
    return sensor
  }

  untilOutputs(count) {
    return eventually(() => this.outputs.length >= count, `${count} outputs`)
  }

  untilFault(code) {
    return eventually(() => this.faults.includes(code), `the fault ${code}`)
  }
}

/** A broker that acknowledges no output, and answers SUBSCRIBE with `granted` or not at all. */
export async function startMock(
  t,
  { granted, properties = [], connack = [0, 0, properties.length, ...properties] } = {},
) {
  const mock = { isSubscribing: false, connections: 0, connack, onPublish: () => {} }
  const server = createServer((socket) => {
    mock.connections += 1
    socket.on('error', () => {})
    socket.on('data', ([type, , ...packetId]) => {
      if (type === 0x10) socket.write(Buffer.of(0x20, mock.connack.length, ...mock.connack))
      if (type === 0xc0) socket.write(Buffer.of(0xd0, 0))
      if (type === 0x32) mock.onPublish(socket)
      if (type !== 0x82) return
      mock.isSubscribing = true
      if (granted !== undefined)
        socket.write(Buffer.of(0x90, 4, ...packetId.slice(0, 2), 0, granted))
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close())
  return Object.assign(mock, { url: `127.0.0.1:${server.address().port}` })
}

/** A primary's connector without its member. `deliver` resolves with the code of its failure. */
export async function openConnector(t, options, changes = {}) {
  const [problems, faults] = [new Map(), []]
  const host = {
    pair: `pair${++sites}`,
    member: 'a',
    inputBytes: 4_096,
    role: () => 'primary',
    maySend: () => true,
    hasMessages: () => false,
    setProblem: (part, error) => problems.set(part, error?.code),
    report: ({ code }) => faults.push(code),
    ...changes,
  }
  const connector = mqtt(options).create(host)
  await connector.open()
  t.teardown(() => connector.close())
  connector.onRole()
  const deliver = (channel, number, { signal = new AbortController().signal, ...more } = {}) => {
    const data = Buffer.from(String(number))
    const identity = { pair: host.pair, history: '0'.repeat(32), epoch: 1, firstOfEpoch: 1 }
    const output = { ...identity, channel, number, data, digest: checksum(data), isRepeat: false }
    return codeOf(connector.deliver([{ ...output, ...more }], { signal }))
  }
  return { connector, host, problems, faults, deliver }
}

/** A pair whose receiver takes nothing until `release`, with more readings than it can hold. */
export async function openStuck(t, broker, limits = {}) {
  const site = await Site.create(t, broker)
  let release = () => {}
  const released = new Promise((resolve) => {
    release = resolve
  })
  const [primary] = await site.openSubscribed({
    app: { ...recorder, deliver: () => released },
    mqtt: { output: undefined },
    limits: { outboxBytes: 2 * 1_048_576, ...limits },
    deliverTimeoutMs: 600_000,
  })
  t.teardown(release)
  const readings = range(700)
  await site.publishAll(readings.map((text) => text.padEnd(4_000)))
  return { site, primary, readings, release }
}
