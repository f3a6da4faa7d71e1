/**
 * The faults of a seed after which the pair must recover by itself. Each is started by a timer and
 * ends by one, so that any of them can overlap.
 */

import { type MemberId, millis, peerOf } from '#lib/util/branded.js'
import type { SimArbiter } from '../arbiter.js'
import type { Action } from '../swarm/script.js'
import { hasRepetitions } from '../tables/service.js'
import { ids, type World } from '../world.js'
import type { Dice } from './dice.js'

type Fault = (id: MemberId, ms: number) => void

const stopKinds = ['beginClose', 'beginClose', 'kill', 'cutPower'] as const

export class Faults {
  readonly #world: World
  readonly #dice: Dice
  readonly #chosen: readonly Fault[]
  /** The faults that have not ended, or not even begun. */
  #running = 0

  constructor(world: World, dice: Dice) {
    this.#world = world
    this.#dice = dice
    this.#chosen = this.#choose()
  }

  get areOver(): boolean {
    return this.#running === 0
  }

  /** Starts up to four faults in a row. Most of them last until after the last one has begun. */
  overlap(): number {
    const dice = this.#dice
    const starts = [0]
    // A takeover after silence takes about 150 ms.
    for (let more = dice.oneOf(0, 1, 1, 2, 2, 3); more > 0; more -= 1) {
      starts.push(starts.at(-1) + dice.oneOf(dice.upTo(3, 150), 150 + dice.upTo(100)))
    }
    for (const at of starts) {
      const ms = dice.oneOf(0, 1, 1, 1) * (starts.at(-1) - at) + dice.upTo(30, 150, 700, 1_500)
      this.#after(at, () => dice.oneOf(...this.#chosen)(this.#victim(), ms))
    }
    return starts.length
  }

  /** Starts one fault before the next step of maintenance. */
  interrupt(others = this.#chosen): void {
    const dice = this.#dice
    const stop: Fault = (id, ms) => this.#stop(id, ms)
    const fault = dice.oneOf(dice.oneOf(...others), stop, stop, () => this.stopBoth())
    this.#after(dice.upTo(0.5, 12), () => fault(this.#victim(), 20 + dice.upTo(30, 150, 700)))
  }

  /** The same with a fault that spares the disks. */
  interruptWithoutLoss(): void {
    this.interrupt(this.#disturbances())
  }

  /** Without storage, a member may end only while its peer can continue with the state. */
  mayStop(id: MemberId): boolean {
    const { pair, settings, availability } = this.#world
    if (settings.sync !== undefined) return true
    if (!availability.health.areBothHealthy) return false
    if (pair.members.some(({ state }) => state.claim)) return false
    return (
      pair.isPaired ||
      (pair.member(peerOf(id)).mode === 'solo' && pair.member(id).role === 'loading')
    )
  }

  /** The second member may outlive the first, and take over meanwhile. */
  stopBoth(): number {
    const dice = this.#dice
    const first = dice.oneOf(...ids)
    const how = dice.oneOf('cutPower', 'cutPower', 'kill', undefined)
    const gapMs = dice.upTo(0, 0, 3, 100, 500)
    this.#stop(first, gapMs + 20 + dice.upTo(100, 900), how)
    this.#after(gapMs, () => this.#stop(peerOf(first), 20 + dice.upTo(100, 900), how))
    return 2
  }

  /** Starts one fault soon, which stops no member and fails no disk. */
  disturb(): void {
    const [fault, ms] = [this.#dice.oneOf(...this.#disturbances()), this.#dice.upTo(30, 150, 700)]
    this.#after(this.#dice.upTo(5, 100), () => fault(this.#victim(), ms))
  }

  /** Cuts a member off from its peer and the arbiter, but not from its clients. */
  isolate(): number {
    const world = this.#world
    const [id, forMs] = [this.#victim(), 200 + this.#dice.upTo(800)]
    this.#toggle('partition', { do: 'cut', forMs }, (isOn) =>
      isOn ? world.partition() : world.reconnect(),
    )
    this.#toggle(`${id} lacks the arbiter`, { do: 'arbiter-gone', forMs }, (isOn) => {
      for (const arbiter of world.arbiters.values()) arbiter.cut(id, isOn)
    })
    return 2
  }

  /** An operator restarts a member that could not read its disk. */
  restartIfUnusable(id: MemberId): void {
    const world = this.#world
    if (world.pair.member(id)?.server.storage?.status.state === 'unusable') world.kill(id)
    world.start(id)
  }

  #victim(): MemberId {
    const { lastPrimary } = this.#world
    return this.#dice.oneOf(lastPrimary, lastPrimary, peerOf(lastPrimary))
  }

  /** A seed with few kinds of fault tries many of their combinations. */
  #choose(): readonly Fault[] {
    const dice = this.#dice
    const stops = stopKinds.map(
      (how): Fault =>
        (id, ms) =>
          this.#stop(id, ms, how),
    )
    const failDisk: Fault = (id, ms) => this.#failDisk(id, 3 * ms)
    const others = [
      ...(this.#world.settings.sync ? [failDisk, failDisk] : []),
      ...this.#disturbances(),
    ]
    const some = (from: readonly Fault[], length: number) =>
      Array.from({ length }, () => dice.oneOf(...from))
    if (dice.oneOf(false, false, true)) return [...stops, ...others]
    return [
      ...some(stops, 2),
      ...some([this.#stall], dice.oneOf(0, 2)),
      ...some(others, dice.oneOf(1, 2)),
    ]
  }

  readonly #stall: Fault = (id, ms) => {
    const { arbiter, settings, pair } = this.#world
    // Otherwise a restarted peer would hear nobody, and begin with an empty state by design.
    if (arbiter || settings.sync || (pair.isPaired && this.mayStop(id)))
      this.#during(ms, () => this.#world.pause(id, ms))
  }

  #disturbances(): readonly Fault[] {
    const world = this.#world
    const { pair } = world
    const common: Fault[] = [
      ...[this.#stall, this.#stall],
      (id, ms) => this.#during(ms, () => world.pause(id, ms, 'block')),
      ...Array(hasRepetitions(world.settings) ? 12 : 1).fill(() => world.switchover(500)),
      (id) => this.#breakLinks(id),
      (_, ms) =>
        this.#toggle(
          'the receiver is down',
          { do: 'receiver', forMs: ms },
          (isOn) => (world.sink.isDown = isOn),
        ),
    ]
    // Without an arbiter, a partition is a split brain, which loses inputs by design.
    if (world.arbiter === undefined) return common
    const cut = (isOn: boolean, ...from: MemberId[]) => {
      for (const id of from) pair[isOn ? 'cutFrom' : 'heal'](id)
    }
    const atArbiters = (
      what: string,
      ms: number,
      set: (each: SimArbiter, isOn: boolean) => unknown,
    ) =>
      this.#toggle(what, { do: 'arbiter-gone', forMs: ms }, (isOn) => {
        for (const arbiter of world.arbiters.values()) set(arbiter, isOn)
      })
    return [
      ...common,
      (_, ms) => this.#toggle('partition', { do: 'cut', forMs: ms }, (isOn) => cut(isOn, ...ids)),
      (id, ms) =>
        this.#toggle(`${id} is not heard`, { do: 'cut', forMs: ms }, (isOn) => cut(isOn, id)),
      (id, ms) => atArbiters(`${id} lacks the arbiter`, ms, (each, isOn) => each.cut(id, isOn)),
      (id, ms) => atArbiters(`${id} claims late`, ms, (each, isOn) => each.hold(id, isOn ? ms : 0)),
      (_, ms) => atArbiters('the arbiter restarts', ms, (each, isOn) => isOn && each.restart(ms)),
    ]
  }

  /** Restarts the member `ms` after it has exited. */
  #stop(id: MemberId, ms: number, how = this.#dice.oneOf(...stopKinds)): void {
    const world = this.#world
    const member = world.pair.member(id)
    const restart = () =>
      member?.isAlive ? this.#after(10, restart) : this.#after(ms, () => world.start(id))
    if (member === undefined || !this.mayStop(id)) return
    world[how](id)
    restart()
  }

  #failDisk(id: MemberId, ms: number): void {
    const world = this.#world
    const fault = this.#dice.oneOf('full', 'full', 'stalled', 'broken', 'writeback')
    world.failDisk(id, fault, ms)
    this.#after(ms, () => world.failDisk(id, undefined))
    this.#after(ms + 110, () => fault === 'broken' && this.restartIfUnusable(id))
  }

  #breakLinks(id: MemberId): void {
    this.#world.note('break the links')
    this.#world.onFault({ do: 'break' })
    this.#world.pair.breakLink()
    this.#world.network.disconnect(id)
  }

  #toggle(what: string, action: Action, set: (isOn: boolean) => unknown): void {
    this.#world.note(`${what} for ${action.forMs.toFixed(0)} ms`)
    if (action.do !== 'receiver') this.#world.onFault(action)
    set(true)
    this.#after(action.forMs, () => set(false))
  }

  #during(ms: number, start: () => void): void {
    start()
    this.#after(ms, () => {})
  }

  #after(ms: number, run: () => unknown): void {
    this.#running += 1
    this.#world.clock.setTimer(millis(ms), () => {
      this.#running -= 1
      run()
    })
  }
}
