/**
 * Clients that each reach one member. A fee that they see in a query or an event identifies one run
 * of a handler, and that run must be in the state of every later primary.
 */

import type { Load } from '../storage/clients.js'
import { ids, type World } from '../world.js'
import { repeatsLongQueries, roams } from './service.js'

export class Auditors implements Load {
  readonly #world: World
  readonly #random: () => number
  readonly #idle = []
  /** Unlike the others, it moves between the members. */
  #roaming
  #hasBegun = false
  /** The entries that were seen in this history. */
  #seen = []
  #refusals = 0
  /** The reply for each idempotency key in this history. */
  #draws = new Map<string, number>()

  constructor(world: World, random: () => number) {
    this.#world = world
    this.#random = random
  }

  get isDone(): boolean {
    return !this.#hasBegun || this.#idle.length === ids.length
  }

  feed(): void {
    const { pair, isFeeding } = this.#world
    const hasTables = ({ server }) => server.current?.state.rows
    if (!this.#hasBegun && pair.isPaired && pair.members.every(hasTables)) this.#begin()
    if (isFeeding && this.#idle.length > 0 && this.#random() < 0.3)
      void this.#audit(this.#idle.shift())
  }

  /** The judge checks the loss that has ended a history. */
  onPromotion(_inputs, isNewHistory: boolean): void {
    const world = this.#world
    if (isNewHistory) [this.#seen, this.#draws] = [[], new Map()]
    // An old disk may lack nothing but draws, which the judge does not count as a setback.
    if (world.judge.maySetBack) this.#draws = new Map()
    const state = world.stateOf(world.pair.member(world.lastPrimary))
    for (const text of this.check([], state)) world.judge.report('S2', text)
  }

  check(_inputs, state): readonly string[] {
    return this.#seen
      .filter(({ position, fee }) => state.fees[position - 1] !== fee)
      .map(({ id }) => `a client has seen a lost run of ${id}`)
  }

  #begin(): void {
    const { network, clock } = this.#world
    this.#hasBegun = true
    for (const id of ids) this.#idle.push(network.connect(clock, Infinity, { members: [id] }))
    if (roams(this.#world.settings)) this.#roaming = network.connect(clock, Infinity)
    // A new history ends the subscription.
    this.#follow(this.#idle[this.#world.settings.seed % 2]).catch(() => {})
  }

  async #follow(client): Promise<void> {
    const seen = this.#seen
    for await (const entry of client.subscribe('fees')) seen.push(entry)
  }

  async #audit(client): Promise<void> {
    const { judge, settings } = this.#world
    const seen = this.#seen
    try {
      const choice = this.#random()
      if (choice < (roams(settings) ? 0.3 : 0.1))
        await this.#readLong(this.#roaming ?? client, seen)
      else if (choice < 0.5) await this.#read(client, seen)
      else await (choice < 0.75 ? this.#refuse(client) : this.#draw(client))
    } catch ({ code, message }) {
      const mayBeEvicted = settings.isTight || judge.newHistories > 0
      const isCutShort = /repeatLongQueries/.test(message) && !repeatsLongQueries(settings)
      if (!isCutShort && (code !== 'ERR_HOTPAIR_EVICTED' || !mayBeEvicted))
        judge.report('S6', `an auditor has failed: ${message}`)
    }
    this.#idle.push(client)
  }

  async #read(client, seen): Promise<void> {
    const known = this.#random() < 0.5 ? seen.at(-1) : undefined
    const entry = await client.query(known ? 'entry' : 'last', known?.id)
    if (entry) seen.push(entry)
    else if (known && seen === this.#seen)
      this.#world.judge.report('S2', `a read by index is stale: it lacks ${known.id}`)
  }

  async #readLong(client, seen): Promise<void> {
    const known = seen.at(-1)
    // It takes a fault during a run to tempt a client into a repetition.
    const maxMs = roams(this.#world.settings) ? 1_500 : 150
    const entry = await client.query('audit', maxMs * this.#random())
    if (entry) seen.push(entry)
    if (known && seen === this.#seen && !(entry?.position >= known.position))
      this.#world.judge.report('S2', `a long query is stale: it lacks ${known.id}`)
  }

  async #draw(client): Promise<void> {
    const draws = this.#draws
    const idempotencyKey = `draw ${draws.size - Math.floor(3 * this.#random())}`
    const reply = await client.call('draw', undefined, { idempotencyKey })
    if (draws === this.#draws && (draws.get(idempotencyKey) ?? reply) !== reply)
      this.#world.judge.report('S2', `${idempotencyKey} has had two replies`)
    draws.set(idempotencyKey, reply)
  }

  /** The other clients would notice any trace of this call. */
  async #refuse(client): Promise<void> {
    const id = `refusal ${++this.#refusals}`
    const idempotencyKey = this.#random() < 0.5 ? id : undefined
    await client.call('refuse', id, { idempotencyKey }).catch((error) => {
      if (error.code !== 'ERR_HOTPAIR_DUPLICATE') throw error
    })
  }
}
