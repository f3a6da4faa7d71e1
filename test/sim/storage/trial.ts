/**
 * One seed of `npm run sim -- --storage`: a pair under load goes through power cuts with torn writes,
 * kills, clean stops and disk faults, and restarts in either order. Faults follow each other closely,
 * so many strike during a recovery, a transfer or a compaction.
 */

import { compareStored } from '#lib/core/cold-start.js'
import type { Presence } from '#lib/core/presence.js'
import type { StoredState } from '#lib/core/state.js'
import type { step } from '#lib/core/step.js'
import type { SimWraps } from '#lib/sim/member.js'
import { epochOf, type MemberId, millis, peerOf } from '#lib/util/branded.js'
import { streamOf } from '../swarm/random.js'
import type { Outcome } from '../swarm/trial.js'
import type { State } from './judge.js'
import { ids, type Settings, World } from './world.js'

const faultsPerSeed = 12

interface Canary {
  readonly wraps?: SimWraps<State>
  readonly plant?: (world: World) => void
}

/** Reflects the peer's position at the member's own, so that the newer state seems to be the older. */
function mirrored(presence: Presence, own: StoredState | undefined): Presence {
  const { stored } = presence
  if (own?.kind !== 'recovered' || stored?.kind !== 'recovered') return presence
  const epoch = epochOf(Math.max(0, 2 * own.epoch - stored.epoch))
  return { ...presence, stored: { ...stored, epoch, frames: 2 * own.frames - stored.frames } }
}

const olderWins = (own: typeof step): typeof step => {
  return (state, event, config) => {
    if (state.role === 'starting' && event.type === 'heard') {
      return own(state, { ...event, presence: mirrored(event.presence, state.stored) }, config)
    }
    if (state.peer === undefined || event.type !== 'recovered') return own(state, event, config)
    const peer = { ...state.peer, presence: mirrored(state.peer.presence, event.stored) }
    return own({ ...state, peer }, event, config)
  }
}

/** Known bugs, which the seeds must find. */
export const storageCanaries: Readonly<Record<string, Canary>> = {
  'fsync-skipped': {
    plant: ({ disks }) => {
      for (const id of ids) disks[id].skipsSync = true
    },
  },
  'older-member-wins': { wraps: { step: olderWins } },
}

/** Faults that the injected ones cause. */
const expectedCodes = new Set([
  'ERR_HOTPAIR_DELIVER',
  'ERR_HOTPAIR_STORAGE_LOSS',
  'ERR_HOTPAIR_RESYNC',
])

function settingsOf(seed: number): Partial<Settings> {
  const random = streamOf(seed, 'settings')
  const oneOf = <Value>(...values: [Value, ...Value[]]) =>
    values[Math.floor(random() * values.length)] ?? values[0]
  return {
    seed,
    sync: oneOf('interval', 'always'),
    kind: oneOf('plain', 'plain', 'shared', 'converted'),
    hasArbiter: oneOf(false, true),
    hasFolder: oneOf(false, false, true),
    diskMs: oneOf(0.05, 0.5, 3),
    compactBytes: oneOf(8_192, 32_768, 1_048_576),
    maxQueuedBytes: oneOf(16_384, 1_048_576),
    paceMs: oneOf(5, 10, 30),
  }
}

export class StorageTrial {
  readonly world: World
  readonly #random: () => number
  readonly #expected = new Set(expectedCodes)
  /** No disk has failed since then. */
  #soundFrom = 0

  constructor(seed: number, canary?: string) {
    const { wraps, plant } = storageCanaries[canary ?? ''] ?? {}
    this.world = new World(settingsOf(seed), wraps)
    this.#random = streamOf(seed, 'faults')
    plant?.(this.world)
  }

  async run(): Promise<Outcome> {
    const { world } = this
    const { judge, clock, pair } = world
    world.note(JSON.stringify(world.settings))
    world.start(...ids)
    // A source that the state does not know may start at any number, which would hide a loss.
    await world.until(() => pair.isPaired && judge.acceptedCount > 2)
    await world.run(300)
    for (let count = 0; count < faultsPerSeed && judge.violations.length === 0; count += 1) {
      await world.run(this.#oneOf(5, 50, 300, 1_000) * this.#random())
      await this.#fault()
    }
    await clock.run(Math.max(clock.now(), this.#soundFrom))
    world.start(...ids)
    if (judge.violations.length === 0) await world.finish()
    this.#checkFaults()
    const { outputs, repeats, acceptedCount: frames } = judge
    const sums = { outputs, repeats, frames, looks: outputs, takeovers: world.takeovers }
    const counts = { ...sums, virtualMs: clock.now(), faults: faultsPerSeed, events: clock.count }
    return { violations: judge.violations, counts, trail: world.trail }
  }

  #oneOf<Value>(...values: [Value, ...Value[]]): Value {
    return values[Math.floor(this.#random() * values.length)] ?? values[0]
  }

  #fault(): Promise<unknown> | undefined {
    const { world } = this
    const id = this.#oneOf(...ids)
    const ms = this.#oneOf(30, 150, 700, 1_500) * this.#random()
    const crash = this.#oneOf('cutPower', 'cutPower', 'kill')
    return this.#oneOf<() => Promise<unknown> | undefined>(
      () => this.#stopBoth(id, (each) => world[crash](each)),
      () => this.#stopBoth(id, (each) => world[crash](each)),
      () => this.#stopBoth(id, (each) => world.cutPower(each)),
      () => this.#stopBoth(id, (each) => this.#oneOf(world.close, world.kill).call(world, each)),
      () => this.#closeBoth(id),
      () => this.#restart(id, ms, () => world[crash](id)),
      () => this.#restart(id, ms, () => world.close(id)),
      () => this.#loseDisk(id),
      () => void this.#failDisk(id, ms),
      () => void this.#disturb(id, ms),
      () => void this.#disturb(id, ms),
    )()
  }

  /** The second member may outlive the first, and take over meanwhile. */
  async #stopBoth(first: MemberId, stop: (id: MemberId) => unknown): Promise<void> {
    await stop(first)
    await this.world.run(this.#oneOf(0, 0, 3, 100, 500) * this.#random())
    await stop(peerOf(first))
    await this.#startBoth()
  }

  async #startBoth(): Promise<void> {
    const first = this.#oneOf(...ids)
    await this.world.run(20 + 100 * this.#random())
    this.world.start(first)
    await this.world.run(this.#oneOf(0, 50, 800) * this.#random())
    this.world.start(peerOf(first))
  }

  async #restart(id: MemberId, ms: number, stop: () => unknown): Promise<void> {
    await stop()
    await this.world.run(ms)
    this.world.start(id)
  }

  /** Waits until both disks have what the members have, except for the current interval. */
  async #untilSound(): Promise<boolean> {
    const { world } = this
    await world.clock.run(Math.max(world.clock.now(), this.#soundFrom))
    world.start(...ids)
    const isSound = () =>
      world.pair.isPaired &&
      world.pair.members.every(({ server }) => server.storage?.status.state === 'ok')
    if (!(await world.until(isSound))) return false
    await world.run(300)
    return isSound()
  }

  async #closeBoth(first: MemberId): Promise<void> {
    const { world } = this
    const isSound = await this.#untilSound()
    if (this.#random() < 0.5) await world.close(first)
    await world.close(...ids)
    if (isSound) world.judge.excuses.isInDoubt = false
    if (this.#random() < 0.5) for (const id of ids) world.cutPower(id)
    await this.#startBoth()
  }

  /** One disk of a healthy pair comes back from a power cut empty, or with a flipped bit. */
  async #loseDisk(id: MemberId): Promise<void> {
    const { world } = this
    if (!(await this.#untilSound())) return
    for (const each of ids) world.cutPower(each)
    // The tail of the last log cannot be told from a torn one.
    const files = [...world.disks[id].files].filter(([path]) => /\.(log|snapshot)$/.test(path))
    const [path, bytes] = files[Math.floor(this.#random() * files.length)] ?? []
    world.judge.excuses.onDiskLost(id)
    if (bytes === undefined || this.#random() < 0.4) {
      world.note(`wipe the disk of ${id}`)
      world.disks[id].wipe()
    } else {
      const at = 12 + Math.floor(this.#random() * 100)
      world.note(`damage ${path} of ${id} at ${at}`)
      bytes[at] = (bytes[at] ?? 0) ^ 16
      this.#expected.add('ERR_HOTPAIR_STORAGE_DAMAGED')
    }
    await this.#startBoth()
    const other = world.pair.member(peerOf(id))
    const isStuck = () =>
      other?.state.role === 'starting' &&
      compareStored(other.state, other.runtime.config) === 'stuck'
    await world.until(() => world.pair.isPaired || isStuck())
    if (isStuck()) world.force(peerOf(id))
    await this.#untilSound()
  }

  #failDisk(id: MemberId, ms: number): void {
    const { world } = this
    const disk = world.disks[id]
    disk.fault = this.#oneOf('full', 'full', 'stalled', 'broken')
    world.note(`the disk of ${id} is ${disk.fault} for ${ms.toFixed(0)} ms`)
    if (disk.fault === 'broken') {
      for (const code of ['STORAGE', 'STORAGE_DAMAGED', 'LOAD'])
        this.#expected.add(`ERR_HOTPAIR_${code}`)
    }
    // The retry and, after a gap, the next snapshot come later.
    world.judge.excuses.onDiskFault(id, ms)
    this.#soundFrom = Math.max(this.#soundFrom, world.clock.now() + ms + 200)
    world.clock.setTimer(millis(ms), () => {
      const wasBroken = disk.fault === 'broken'
      disk.fault = undefined
      // An operator restarts a member that could not read its disk.
      if (!wasBroken) return
      world.clock.setTimer(millis(110), () => {
        if (world.pair.member(id)?.server.storage?.status.state === 'unusable') world.kill(id)
        world.start(id)
      })
    })
  }

  #disturb(id: MemberId, ms: number): void {
    const { world } = this
    const { pair } = world
    const what = this.#oneOf('switchover', 'link', 'stall', 'block', 'receiver', 'partition')
    world.note(`${what} (${id}, ${ms.toFixed(0)} ms)`)
    const later = (run: () => void) => world.clock.setTimer(millis(ms), run)
    this.#soundFrom = Math.max(this.#soundFrom, world.clock.now() + ms)
    if (what === 'switchover') pair.primary?.switchover(500)
    if (what === 'link') pair.breakLink()
    if (what === 'stall' || what === 'block') {
      world.judge.excuses.onStall(id, ms)
      pair[what](id, ms)
    }
    if (what === 'receiver') {
      world.isReceiverDown = true
      later(() => {
        world.isReceiverDown = false
      })
    }
    // Without an arbiter, a partition is a split brain, which loses inputs by design.
    if (what === 'partition' && world.arbiter) {
      for (const each of ids) pair.cutFrom(each)
      later(() => ids.map((each) => pair.heal(each)))
    }
  }

  #checkFaults(): void {
    const { faults, judge, settings } = this.world
    for (const { id, error } of faults) {
      const isSideBroken = settings.kind === 'shared' && error.code === 'ERR_HOTPAIR_LOAD'
      if (this.#expected.has(error.code) || (isSideBroken && !/log/.test(error.message))) continue
      const stack = error.cause instanceof Error ? error.cause.stack : ''
      judge.report('invariants', `${id} ${error.code} ${error.message} ${stack}`)
    }
  }
}
