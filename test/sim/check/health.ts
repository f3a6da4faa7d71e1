/**
 * Which parties are healthy and connected, according to the injected faults: the state of the
 * simulated processes, disks and networks. What the members make of them does not count.
 */

import type { MemberId } from '#lib/util/branded.js'
import type { SimArbiter } from '../arbiter.js'
import type { Action } from '../swarm/script.js'
import type { World } from '../world.js'

export class Health {
  /** The members whose disk has lost files, until they are primary or in sync again. */
  readonly lostDisks = new Set<MemberId>()
  readonly #world: World
  readonly #closing = new Set<unknown>()
  readonly #slowUntil = { a: 0, b: 0 }
  #deafUntil = 0

  constructor(world: World) {
    this.#world = world
  }

  /** Changes whenever a lasting fault begins or ends. Empty if there is none. */
  get faults(): string {
    const { net } = this.#world.pair
    const of = (id: MemberId) =>
      (this.#isProcessHealthy(id) ? '' : `, the process of ${id}`) +
      (this.hasDiskFault(id) ? `, the disk of ${id}` : '') +
      (this.lostDisks.has(id) ? `, the files of ${id}` : '') +
      (this.isReplaying(id) ? `, the replay of ${id}` : '') +
      (net.isCutFrom(id) ? `, the link from ${id}` : '') +
      (this.hasArbiterFault(id) ? `, the arbiter for ${id}` : '')
    return `${of('a')}${of('b')}${this.areClientsConnected ? '' : ', the clients'}`.slice(2)
  }

  get areClientsConnected(): boolean {
    return this.#deafUntil <= this.#world.clock.now()
  }

  get areReplaysOver(): boolean {
    return !this.isReplaying('a') && !this.isReplaying('b')
  }

  get areBothHealthy(): boolean {
    return this.isHealthy('a') && this.isHealthy('b') && this.#world.pair.net.isConnected
  }

  /** Notes the faults that the simulated parts do not show. */
  onFault(action: Action, who?: MemberId): void {
    const until = this.#world.clock.now() + action.forMs
    if (action.do === 'close') this.#closing.add(this.#world.pair.member(who))
    if (action.do === 'slow') this.#slowUntil[who] = until
    if (action.do === 'deaf') this.#deafUntil = Math.max(this.#deafUntil, until)
  }

  isHealthy(id: MemberId): boolean {
    return this.#isWorking(id) && !this.isReplaying(id) && !this.lostDisks.has(id)
  }

  /** The member has no fault, but still reads its files. No option bounds the time for that. */
  isReplaying(id: MemberId): boolean {
    const member = this.#world.pair.member(id)
    if (member?.role !== 'starting' || !this.#isWorking(id)) return false
    return member.server.storage?.status.state === 'recovering'
  }

  /** The primary's code is slow, and nothing else is wrong. */
  get isPrimaryBusy(): boolean {
    const { primary } = this.#world.pair
    if (!primary?.isSendingHeartbeats || this.#closing.has(primary)) return false
    return this.faults === `the process of ${primary.id}`
  }

  hasDiskFault(id: MemberId): boolean {
    const { disks, pair } = this.#world
    return disks[id].fault !== undefined || pair.diskOf(id)?.isFailing === true
  }

  hasArbiterFault(id: MemberId): boolean {
    return this.arbiterOf(id)?.serves(id) === false
  }

  arbiterOf(id: MemberId): SimArbiter | undefined {
    return this.#world.arbiters.get(this.#world.pair.member(id)?.arbiter)
  }

  #isWorking(id: MemberId): boolean {
    return this.#isProcessHealthy(id) && !this.hasDiskFault(id)
  }

  #isProcessHealthy(id: MemberId): boolean {
    const member = this.#world.pair.member(id)
    if (!member?.isSendingHeartbeats || this.#closing.has(member)) return false
    return this.#slowUntil[id] <= this.#world.clock.now()
  }
}
