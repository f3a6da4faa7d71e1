/** The inputs of connectors: a stream as NATS has it, and single messages as MQTT has them. */

import { currentSource } from '#lib/connectors/nats/position.js'
import { messageSourcePrefix, packMessage, streamSourcePrefix } from '#lib/wire/broker-input.js'
import type { World } from '../world.js'
import type { Load } from './clients.js'

/** IDs that may be in transit. Twice this fits the smallest `limits.sources` of a deployment. */
const ahead = 30
/** The broker has lost these, and the operator accepts that, so a new source begins after each. */
const isLost = (seq: number) => seq % 12 === 0
const streamInput = (seq: number) => `broker stream ${seq}`
const messageInput = (id: number) => `broker message ${id}`
const pack = (topic: string, metadata?) =>
  packMessage({ topic, payload: Buffer.alloc(8) }, 1_024, metadata)

type Pack = typeof pack

const topicCount = 3
export const topicOf = (input: string) => `topic ${Number(/\d+/.exec(input)) % topicCount}`
/** The inputs share a few topics, and are the payloads. */
export const packInTopics: Pack = (input, metadata) =>
  packMessage({ topic: topicOf(input), payload: Buffer.from(input) }, 1_024, metadata)

export const withoutBroker = (inputs: readonly string[]) =>
  inputs.filter((input) => !input.startsWith('broker '))

/** Both members read it, each from the position in its own state. */
export class BrokerStream implements Load {
  readonly #world: World
  readonly #random: () => number
  readonly #readers = new WeakMap()
  #last = 0
  #lastReused = 0
  /** The member that cannot reach the broker. */
  #cutOff: string | undefined

  readonly #pack: Pack

  constructor(world: World, random: () => number, packInput: Pack = pack) {
    this.#world = world
    this.#random = random
    this.#pack = packInput
  }

  get isDone(): boolean {
    return this.#world.judge.isAccepted(streamInput(this.#last))
  }

  onPromotion(): void {}

  feed(): void {
    const { pair, isFeeding } = this.#world
    if (isFeeding && pair.primary) this.#last += isLost(this.#last + 1) ? 2 : 1
    if (this.#random() < 0.05) this.#cutOff = ['a', 'b'][Math.floor(this.#random() * 6)]
    for (const member of pair.members) {
      const isReading = ['primary', 'standby'].includes(member.role) && member.id !== this.#cutOff
      if (isReading) member.act(() => this.#read(member))
      else this.#readers.delete(member)
    }
  }

  check(inputs: readonly string[]): readonly string[] {
    return this.checkOrder(inputs, () => false)
  }

  /** Later inputs of other topics may overtake those that `mayLag`. */
  checkOrder(inputs: readonly string[], mayLag: (input: string) => boolean): readonly string[] {
    const expected = Array.from({ length: this.#last }, (_, at) => at + 1).filter(
      (seq) => !isLost(seq),
    )
    const own = inputs.filter((input) => input.startsWith('broker stream '))
    const inOrder = expected.map(streamInput)
    const agree = (isPart: (input: string) => boolean) =>
      own.filter(isPart).join() === inOrder.filter(isPart).join()
    const isRight =
      agree((input) => !mayLag(input)) &&
      inOrder.slice(0, topicCount).every((one) => agree((each) => topicOf(each) === topicOf(one)))
    return isRight ? [] : ['the stream was not processed once and in order']
  }

  #read(member): void {
    const known = this.#readers.get(member)
    const reader = known?.role === member.role && !isLost(known.seq) ? known : this.#locate(member)
    this.#readers.set(member, reader)
    for (; reader && reader.seq <= this.#last && !isLost(reader.seq); reader.seq += 1) {
      const { seq, source } = reader
      this.#world.judge.offered(streamInput(seq))
      if (seq > this.#lastReused + 4 && !isLost(seq - 1)) this.#offerLost(member, source, seq)
      member
        .receive(this.#pack(streamInput(seq), { time: seq, previousTime: seq - 1 }), source, seq)
        .then(
          () => this.#accept(seq),
          () => this.#readers.delete(member),
        )
    }
  }

  /** A message from a lost end of the stream, which has the number of a new one. */
  #offerLost(member, source: string, seq: number): void {
    this.#lastReused = seq
    const data = this.#pack(`${streamInput(seq)} lost`, {
      time: seq - 0.5,
      previousTime: seq - 1.5,
    })
    member.receive(data, source, seq).catch(() => {})
  }

  #locate({ role, server: { sources } }) {
    const source = currentSource({ streamSources: () => sources.streams() }, 'in')
    const position = source ? sources.position(source.name) : -1
    // The answer to this duplicate tells that the stream's end is accepted.
    if (position === this.#last) return { role, source: source.name, seq: position }
    if (!isLost(position + 1)) return { role, source: source.name, seq: position + 1 }
    const name = `${streamSourcePrefix}${position + 2}/${(source?.generation ?? 0) + 1}/0/in`
    return role === 'primary' ? { role, source: name, seq: position + 2 } : undefined
  }

  /** An answer covers the earlier messages too. */
  #accept(last: number): void {
    const { judge } = this.#world
    for (let seq = last; seq > 0 && !judge.isAccepted(streamInput(seq)); seq -= 1) {
      if (!isLost(seq)) judge.accepted(streamInput(seq))
    }
  }
}

/** Only a primary gets them, until they are accepted. The judge finds a lost or doubled one. */
export class BrokerMessages implements Load {
  readonly #world: World
  readonly #random: () => number
  /** By ID: the members that owe an answer. */
  readonly #unacknowledged = new Map<number, Set<unknown>>()
  readonly #acknowledged = new Set<string>()
  /** Acknowledged messages that were lost, and that another disk has brought back. */
  #returned: string[] = []
  #count = 0
  readonly #pack: Pack

  constructor(world: World, random: () => number, packInput: Pack = pack) {
    this.#world = world
    this.#random = random
    this.#pack = packInput
  }

  get isDone(): boolean {
    return this.#unacknowledged.size === 0
  }

  onPromotion(inputs: () => readonly string[]): void {
    const { judge } = this.#world
    this.#returned = inputs().filter(
      (input) => this.#acknowledged.has(input) && !judge.isAccepted(input),
    )
  }

  feed(): void {
    const { pair, judge, isFeeding } = this.#world
    for (const input of this.#returned.splice(0)) judge.accepted(input)
    if (isFeeding && this.#count < Math.min(...this.#unacknowledged.keys()) + ahead) {
      const isCopy = this.#count > ahead && this.#random() < 0.2
      this.#unacknowledged.set(
        isCopy ? this.#count - Math.floor(this.#random() * ahead) : ++this.#count,
        new Set(),
      )
    }
    for (const member of pair.members.filter(({ role }) => role === 'primary')) {
      for (const [id, asked] of this.#unacknowledged) {
        if (asked.has(member)) continue
        asked.add(member)
        judge.offered(messageInput(id))
        member.receive(this.#pack(messageInput(id)), messageSourcePrefix + id, 1).then(
          () => {
            judge.accepted(messageInput(id))
            this.#acknowledged.add(messageInput(id))
            this.#unacknowledged.delete(id)
          },
          () => asked.delete(member),
        )
      }
    }
  }

  check(): readonly string[] {
    return []
  }
}
