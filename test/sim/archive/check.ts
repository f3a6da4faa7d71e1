/**
 * Gives the members of a world an archive, and checks S11: it gets only committed frames, no object
 * changes, and each moment that it promises restores the state of that moment.
 */

import { decodeObject, idKey, ownerKey, parseSnapshot } from '#lib/archive/format.js'
import { type Moment, openArchive } from '#lib/archive/read/choice.js'
import { readMoment } from '#lib/archive/read/moment.js'
import { Archiver } from '#lib/archive/write/archiver.js'
import { dayMs } from '#lib/archive/write/retention.js'
import { findLoggedSlices, StateVerifier } from '#lib/storage/logged-states.js'
import { LogPlayer } from '#lib/storage/player.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { streamOf } from '../random.js'
import { Dice } from '../storage/dice.js'
import type { World } from '../world.js'
import { directStore, SimStore } from './store.js'

/** The most by which pair time differs from the store's clock. */
const skewMs = 2_500

/** The longest fault of the store, and the time to catch up after it. */
const storeFaultMs = 10_000

export class ArchiveCheck {
  readonly store: SimStore
  readonly counts = { moments: 0, generations: 0, continued: 0, gaps: 0, expired: 0 }
  /** Read whenever a member starts. */
  keepMs = 30 * dayMs
  minKeptBytes = 1_048_576
  /** By member, what its `archive.note` says. */
  readonly knownIds = {}
  /** A member may have another URL. */
  storeOf = (_id: string): SimStore => this.store
  /** A planted bug may change what the archiver is told. */
  changeUpdate = (files) => files
  readonly #world: World
  readonly #dice: Dice
  /** By incarnation: the member, the stamps of its frames, and how many it has committed. */
  readonly #processes = new Map()
  /** By position, that of the frame that was committed last. */
  readonly #stamps: number[] = []

  constructor(world: World) {
    const { clock, pair, settings } = world
    const dice = new Dice(streamOf(settings.seed, 'archive'))
    const [{ storage }, { onStep }] = [pair.options, clock]
    this.#world = world
    this.#dice = dice
    this.store = new SimStore(
      () => clock.wall(),
      () => dice.upTo(2, 20),
    )
    pair.options.storage = (id) => {
      const open = (onReport) => this.#openArchiver(pair.member(id), onReport)
      const archive = { url: 'sim://archive', minKeptBytes: this.minKeptBytes, open }
      return storage(id) && { ...storage(id), archive }
    }
    clock.onStep = () => {
      onStep()
      for (const member of pair.members) this.#noteCommitted(member)
    }
  }

  #openArchiver(member, onReport) {
    const { clock, server, incarnation } = member
    const { storage, replica } = server
    const process = { member, stamps: new Map(), committed: -1 }
    const [append, onCommitted] = [storage.append, storage.onCommitted].map((each) =>
      each.bind(storage),
    )
    storage.append = (frame) => {
      process.stamps.set(replica.formerFrames + frame.frameNo, frame.stamp)
      append(frame)
    }
    // A member can commit and step down within one step of the clock.
    storage.onCommitted = (frameNo) => {
      this.#noteCommitted(member)
      onCommitted(frameNo)
    }
    this.#processes.set(incarnation, process)
    const store = this.storeOf(member.id).storeOf(clock, (key, bytes) =>
      this.#checkObject(process, key, bytes),
    )
    const randomId = () => Math.floor(this.#dice.upTo(2 ** 48)).toString(16)
    const memory = {
      read: async () => this.knownIds[member.id],
      write: async (id) => void Object.assign(this.knownIds, { [member.id]: id }),
    }
    const keepDays = this.keepMs / dayMs
    const parts = { ...storage.place, store, clock, randomId, memory, keepDays }
    const archiver = new Archiver(parts, (report) => clock.defer(() => onReport(report)))
    const update = archiver.update.bind(archiver)
    return Object.assign(archiver, { update: (files) => update(this.changeUpdate(files)) })
  }

  #noteCommitted({ server, incarnation, state }): void {
    const process = this.#processes.get(incarnation)
    // A transfer may replace the frames that a former primary has numbered.
    if (state.role === 'loading' && state.phase === 'asking') process?.stamps.clear()
    // A solo primary may close before its first write. That write commits the recovered frames.
    const hasClosedAlone = state.role === 'stopped' && server.storage.isSoloOnDisk
    if (!process || !(server.maySend || hasClosedAlone) || !server.storage.mayCommit) return
    const committed = hasClosedAlone
      ? server.storage.durableFrames
      : server.replica.formerFrames + server.counts.committed
    process.committed = Math.max(process.committed, committed)
    for (let at = committed; process.stamps.has(at); at -= 1) {
      this.#stamps[at] = process.stamps.get(at)
      process.stamps.delete(at)
    }
  }

  #checkObject({ member, committed }, key: string, bytes: Uint8Array): void {
    this.#world.alarms.uploadedAt[member.id] = this.#world.clock.now()
    // Two primaries may each offer an ID. The store keeps the first.
    if (key === idKey) return
    const former = this.store.everWritten.get(key)
    if (former && Buffer.compare(former.bytes, bytes) !== 0) this.#report(`${key} has changed`)
    if (key === ownerKey) return
    const entries = decodeObject({ store: {}, crc32c }, key, bytes).flatMap((each) => each.entries)
    const last =
      parseSnapshot(key.split('/')[1])?.frames ??
      entries.findLast(({ type }) => type === 'input')?.position
    if (last > committed) this.#report(`${key} has frame ${last}, but ${committed} are committed`)
  }

  #report(text: string): void {
    this.#world.findings.report('S11', text)
  }

  /** Chooses the retention, and lets the store fail now and then until the load ends. */
  injectFaults(): void {
    const [world, dice] = [this.#world, this.#dice]
    this.keepMs = dice.oneOf(5_000, 30 * dayMs)
    this.minKeptBytes = dice.oneOf(0, 1_048_576)
    const change = () => {
      const isFaulty = world.isFeeding && this.store.fault === undefined
      this.store.fault = isFaulty
        ? dice.oneOf('down', 'full', 'lossy', 'stalled', 'slow')
        : undefined
      if (isFaulty) world.alarms.onCause('failing store', undefined, storeFaultMs)
      world.note(`the store is ${this.store.fault ?? 'repaired'}`)
      if (world.isFeeding) world.clock.setTimer(dice.upTo(isFaulty ? 300 : 8_000, 4_000), change)
    }
    if (dice.oneOf(false, true, true)) world.clock.setTimer(dice.upTo(3_000), change)
  }

  open(objects = this.store.objects) {
    return openArchive({ store: directStore(objects), crc32c })
  }

  /** Replays the backup of a moment as a recovery would, with the code that wrote its end. */
  async restore(moment: Moment = {}) {
    const { result: blocks, ...found } = await readMoment(
      await this.open(),
      moment,
      async (all) => {
        const blocks = []
        for await (const block of all) blocks.push(block)
        return blocks
      },
    )
    const entries = blocks.flatMap((block) => block.entries)
    const { incarnation, settings } = entries.findLast(({ type }) => type === 'head')
    const { replica, close } = this.#processes.get(incarnation).member.server.createSpare()
    const player = new LogPlayer(replica, { settings })
    const slices = await findLoggedSlices({ read: () => blocks, readLastLogs: () => [] })
    const states = new StateVerifier(replica, slices)
    for (const entry of entries) {
      if (player.isNew(entry)) states.verify()
      player.apply(entry)
    }
    states.verify()
    const difference = player.difference?.text ?? player.mismatch ?? states.difference
    const { count, hash } = this.#world.stateOf({ server: replica })
    replica.release()
    close()
    return { ...found, count, hash, frames: replica.frames, difference, settings }
  }

  /** With `isAtRest`, no timer's frame may be in transit either. */
  async catchUp(isAtRest = false): Promise<boolean> {
    const { pair } = this.#world
    const isDone = ({ server }) => {
      const { state, lagMs } = server.storage.status.archive
      if (isAtRest && server.isPrimary && server.reads.accepted < server.replica.frameNo)
        return false
      return lagMs === 0 && state === (server.isPrimary ? 'ok' : 'standby')
    }
    return await this.#world.until(() => pair.members.every(isDone), 120_000, 50)
  }

  /** Call once the pair has settled. */
  async finish(): Promise<void> {
    const { judge, pair, clock, orphans } = this.#world
    if (!(await this.catchUp(true))) return this.#report(`it is behind: ${this.#world.describe()}`)
    const { timelines, generations } = await this.open(this.store.everWritten)
    const isLossless = judge.newHistories + judge.setbacks + orphans.length === 0
    if (isLossless && timelines.length > 1) this.#report('it has several timelines without a loss')
    const line = judge.framesOf(this.#world.stateOf()).add('0:0')
    const kept = (await this.open()).generations
    const { replica } = pair.primary.server
    // Later frames were lost in a crash, before they were archived.
    this.#stamps.length = replica.frames + 1
    let hasLatest = false
    for (const { spans, coverage, generations: own } of timelines) {
      const timeline = own.findLast(({ id }) => kept.has(id))?.id.split('-')[2]
      if (timeline === undefined) this.#report('a timeline has lost its last state')
      const promised = clock.wall() - this.keepMs + skewMs
      const moments = coverage.map(({ from, to }) => Math.round(from + this.#dice.upTo(to - from)))
      for (const at of [
        ...moments.filter((each) => each >= promised),
        spans.at(-1)?.to ?? [],
      ].flat()) {
        const state = await this.checkMoment({ at, timeline }, timelines.length === 1 && line)
        hasLatest ||= state?.frames === replica.frames && line.has(`${state.count}:${state.hash}`)
      }
      this.counts.gaps += Math.max(0, spans.length - 1)
    }
    if (!hasLatest) this.#report('it lacks the latest state')
    this.counts.generations = generations.size
    this.counts.continued = [...generations.values()].filter(({ parent }) => parent).length
    this.counts.expired = this.store.everWritten.size - this.store.objects.size
  }

  /** `line` has the states that led to the present one, if all archived ones must be among them. */
  async checkMoment(moment: Moment, line: ReadonlySet<string> | false) {
    const report = (text) => this.#report(`the moment ${moment.at} ${text}`)
    const state = await this.restore(moment).catch(({ message }) => report(`fails: ${message}`))
    this.counts.moments += 1
    if (state?.difference) report(`differs: ${state.difference}`)
    if (!state || !line) return state
    const { count, hash, frames } = state
    if (!line.has(`${count}:${hash}`)) report('has a state that the pair has not kept')
    if (this.#stamps[frames] > moment.at) report(`has the later frame ${frames}`)
    if (this.#stamps[frames + 1] < moment.at) report(`lacks the earlier frame ${frames + 1}`)
    return state
  }
}
