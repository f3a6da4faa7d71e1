/** The load on a simulated pair: senders of numbered inputs, or the clients of a service. */

import { InputError } from '#lib/api/errors.js'
import type { SimMember } from '#lib/sim/member.js'
import { Records, violations } from '../../service/ledger.js'
import { DenialCheck } from '../check/denials.js'
import type { World } from '../world.js'
import { withoutBroker } from './broker.js'
import type { State } from './judge.js'

/** Inputs or calls that may be unanswered at once. */
const ahead = 30

export interface Load {
  readonly isDone: boolean
  /** Sends what is due. */
  feed(): void
  /** A member has become primary with `inputs`. */
  onPromotion(
    inputs: () => readonly string[],
    isNewHistory: boolean,
    altered: readonly string[],
  ): void
  /** The answered inputs that have another result in `state`. */
  alteredIn?(state: State): readonly string[]
  /** What is wrong with the clients' records, given the final state and its inputs. */
  check(inputs: readonly string[], state: State): readonly string[]
}

/** Source 0 feeds both members, and source 1 only the standby if there is one. */
export class Source implements Load {
  readonly #world: World
  readonly #index: number
  readonly #name: string
  readonly #next = new WeakMap<SimMember<State>, number>()
  #produced = 0
  #accepted = 0

  constructor(world: World, index: number) {
    this.#world = world
    this.#index = index
    this.#name = `source ${index}`
  }

  get isDone(): boolean {
    return this.#accepted === this.#produced
  }

  /** Sends again what the judge has found to be lost. */
  onPromotion(): void {
    this.#accepted = 0
    this.#advance()
    for (const member of this.#world.pair.members) this.#next.delete(member)
  }

  feed(): void {
    const { members } = this.#world.pair
    if (this.#world.isFeeding && this.#produced < this.#accepted + ahead) this.#produced += 1
    const standby = members.filter(({ role }) => role === 'standby')
    // A new source may start with any number, so the first input goes alone.
    const last = Math.min(this.#produced, this.#accepted === 0 ? 1 : this.#accepted + ahead)
    for (const member of this.#index === 1 && standby.length > 0 ? standby : members) {
      const first = Math.max(this.#accepted + 1, this.#next.get(member) ?? 0)
      this.#next.set(member, last + 1)
      for (let seq = first; seq <= last; seq += 1) this.#send(member, seq)
    }
  }

  check(inputs: readonly string[]): readonly string[] {
    const own = inputs.filter((input) => input.startsWith(`${this.#name} `))
    const misplaced = own.find((input, at) => input !== `${this.#name} ${at + 1}`)
    return misplaced === undefined ? [] : [`${misplaced} is out of order`]
  }

  #send(member: SimMember<State>, seq: number): void {
    const { judge, availability } = this.#world
    const input = `${this.#name} ${seq}`
    judge.offered(input)
    // Source 1 stays with a standby that has failed.
    if (this.#index === 0 && !judge.isAccepted(input)) availability.onCall(input)
    member.receive(new Uint8Array(seq % 200), this.#name, seq, this.#index === 1).then(
      () => {
        judge.accepted(input)
        availability.onAnswer(input)
        this.#advance()
      },
      (error: unknown) => {
        const expected = error instanceof InputError ? error.expectedSeq : undefined
        this.#next.set(member, Math.min(this.#next.get(member) ?? seq, expected ?? seq))
      },
    )
  }

  #advance(): void {
    while (this.#world.judge.isAccepted(`${this.#name} ${this.#accepted + 1}`)) this.#accepted += 1
  }
}

/**
 * Production clients that call, subscribe and watch. Their records must be linearizable. After a
 * reported loss, which the judge checks, the answers that were lost count as unknown outcomes.
 */
export class ServiceClients implements Load {
  readonly #world: World
  readonly #random: () => number
  readonly #clients
  readonly #records = new Records()
  readonly #denials: DenialCheck
  readonly #events: string[] = []
  /** The fee in the reply to each call. */
  readonly #fees = new Map<string, number>()
  readonly #watcher
  /** The last state of each watch, and the events since. */
  readonly #views = []
  readonly #watchFaults = []
  #feeds = 0
  #isSubscribed = false
  #hasLostState = false
  /** A disk that has gone back may lack a session, although it has every answered call. */
  #mayLackSession = false
  #unanswered = 0

  constructor(world: World, random: () => number) {
    const connect = () => world.network.connect(world.clock, 120_000)
    this.#world = world
    this.#random = random
    this.#denials = new DenialCheck(world)
    this.#clients = Array.from({ length: 6 }, connect)
    this.#watcher = connect()
    // A new history ends the subscription.
    if (world.settings.hasSubscribers) this.#subscribe(connect()).catch(() => {})
  }

  get isDone(): boolean {
    return this.#unanswered === 0
  }

  feed(): void {
    const { isFeeding, settings } = this.#world
    const isReady = this.#isSubscribed || !settings.hasSubscribers
    if (!isFeeding || !isReady || this.#unanswered >= ahead) return
    if (this.#isSubscribed && this.#feeds++ % 20 === 0) void this.#watch()
    const below = (bound: number) => Math.floor(this.#random() * bound)
    const client = this.#clients[below(this.#clients.length)]
    for (let burst = 1 + below(3); burst > 0; burst -= 1) {
      const isHasty = this.#world.settings.isTight && below(5) === 0
      void this.#call(client, below(10) < 3, isHasty ? 1 + below(100) : undefined, below(5) === 0)
    }
  }

  /** Sends one call, which may time out. */
  callBriefly(client, timeoutMs: number): void {
    void this.#call(client, false, timeoutMs, false)
    this.#records.operations.at(-1).mayFail = true
  }

  query(client): void {
    void this.#call(client, true, undefined, false)
  }

  onPromotion(inputs: () => readonly string[], isNewHistory: boolean, altered): void {
    this.#mayLackSession ||= this.#world.judge.maySetBack
    if (!isNewHistory) return
    this.#hasLostState = true
    const ids = withoutBroker(inputs())
    const answered = this.#records.operations.filter(({ value }) => value !== undefined)
    const kept = answered.filter(({ id, value }) => id !== undefined && ids[value - 1] === id)
    const length = Math.max(0, ...kept.map(({ value }) => value))
    for (const operation of answered) {
      if (operation.value > length || altered.includes(operation.id))
        Object.assign(operation, { value: undefined, code: 'lost' })
    }
  }

  check(all: readonly string[], state: State): readonly string[] {
    this.#denials.check(state)
    const inputs = withoutBroker(all)
    const mayFail = this.#world.settings.isTight || this.#hasLostState || this.#mayLackSession
    const found = violations(this.#records.operations, inputs, { mayFail })
    found.push(...this.alteredIn(state).map((id) => `the state disagrees with the answer to ${id}`))
    const isWrong = ({ length, events, isEnded }) =>
      isEnded
        ? !this.#hasLostState &&
          events.join() !== inputs.slice(length, length + events.length).join()
        : length > inputs.length || events.join() !== inputs.slice(length).join()
    if (this.#views.some(isWrong))
      found.push('a watch did not get exactly the events after its state')
    found.push(...this.#watchFaults)
    if (!this.#world.settings.hasSubscribers) return found
    if (this.#hasLostState || this.#events.join() === inputs.join()) return found
    return [...found, 'the subscriber did not get each event once, in order']
  }

  alteredIn(state): readonly string[] {
    const chargedAt = (position: number) => Number(state.fees?.[position - 1] ?? 0)
    const inputs = withoutBroker(this.#world.judge.inputsOf(state))
    const held = new Set(inputs)
    return this.#records.operations
      .filter(({ id, value }) => value !== undefined && held.has(id))
      .filter(
        ({ id, value }) => inputs[value - 1] !== id || this.#fees.get(id) !== chargedAt(value),
      )
      .map(({ id }) => id)
  }

  async #call(client, isQuery: boolean, timeoutMs: number | undefined, hasKey: boolean) {
    const { judge, availability, clock } = this.#world
    const beganAt = clock.now()
    const { operations } = this.#records
    const [at, id] = [operations.length, `call ${operations.length}`]
    const options = { timeoutMs, idempotencyKey: hasKey ? id : undefined }
    this.#unanswered += 1
    availability.onCall(id)
    if (!isQuery) judge.offered(id)
    await (isQuery
      ? this.#records.query(client)
      : this.#records.append(this.#callerOf(client), id, options))
    const { value } = operations[at]
    if (isQuery) {
      if (value !== undefined) this.#denials.onQuery(beganAt, value)
    } else if (value === undefined) {
      this.#denials.onFailed(id)
    } else {
      judge.accepted(id)
      this.#world.workload.readers?.onAppended(value)
    }
    this.#unanswered -= 1
    availability.onAnswer(id)
  }

  /** Takes the fee out of each reply. */
  #callerOf(client) {
    const withoutFee = (id: string, reply) => {
      this.#fees.set(id, reply.fee ?? 0)
      return reply.position ?? reply
    }
    return {
      call: (name, id, options) =>
        client.call(name, id, options).then((reply) => withoutFee(id, reply)),
    }
  }

  /** The first watch lasts, and each later one ends after three events. */
  async #watch(): Promise<void> {
    const view = { length: 0, events: [], isEnded: false }
    const isFirst = this.#views.push(view) === 1
    try {
      for await (const { state, event } of this.#watcher.watch('ids', { query: 'length' })) {
        if (state !== undefined) Object.assign(view, { length: state, events: [] })
        else if (view.events.push(event) === 3 && !isFirst) break
      }
    } catch (error) {
      this.#watchFaults.push(`a watch failed: ${error.message}`)
    }
    view.isEnded = true
  }

  async #subscribe(client): Promise<void> {
    const subscription = client.subscribe('ids')
    await client.query('length')
    this.#isSubscribed = true
    for await (const id of subscription) this.#events.push(id)
  }
}
