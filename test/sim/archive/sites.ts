/** Several simulated pairs that share one archive, as an original, its replacements and its copies do. */

import { type Moment, openArchive } from '#lib/archive/read/choice.js'
import { readMoment } from '#lib/archive/read/moment.js'
import { Archiver } from '#lib/archive/write/archiver.js'
import { restore, writeBackup } from '#lib/storage/backup.js'
import { LogPlayer } from '#lib/storage/player.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { streamOf } from '../random.js'
import { ids, World } from '../world.js'
import { directStore, SimStore } from './store.js'

const stepMs = 100
const app = () => ({
  init: () => ({ calls: [] }),
  process: ({ calls }, { data }, { now }) => void calls.push({ id: `${Buffer.from(data)}`, now }),
})

export class Sites {
  readonly store = new SimStore(
    () => this.#wall,
    () => 2,
  )
  readonly #worlds: World[] = []
  readonly #random: () => number
  #wall = 1_700_000_000_000
  #callCount = 0
  /** Its spare replicas replay the backups. */
  #reader

  constructor(seed: number) {
    this.#random = streamOf(seed, 'sites')
  }

  async run(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= stepMs) {
      for (const world of this.#worlds) if (world.pair.members.length > 0) await world.run(stepMs)
      this.#wall += stepMs
    }
  }

  async until(holds: () => unknown): Promise<void> {
    for (let left = 30_000; !holds(); left -= stepMs) {
      if (left <= 0) throw new Error(`timeout: ${holds}`)
      await this.run(stepMs)
    }
  }

  /** A new pair, which is empty, has the restored `blocks`, or a copy of another's disks. Its clocks are wrong by `offMs`. */
  async open({ blocks, disksOf, offMs = 0 } = {}): Promise<World> {
    const seed = Math.floor(this.#random() * 2 ** 30)
    const times = { heartbeatMs: 100, windowMs: 300, ackTimeoutMs: 300 }
    const world = new World({ seed, app, sync: 'always', ...times })
    const { storage } = world.pair.options
    world.pair.options.storage = (id) => {
      const open = (onReport) => this.#openArchiver(world.pair.member(id), onReport)
      return { ...storage(id), archive: { url: 'sim://archive', minKeptBytes: 1e6, open } }
    }
    if (blocks) await restoreTo(world, blocks)
    if (disksOf) for (const id of ids) world.disks[id].revert(disksOf.disks[id].image())
    this.#worlds.push(world)
    await this.start(world, offMs)
    this.#reader ??= world.pair.primary.server
    return world
  }

  async start(world: World, offMs = 0): Promise<void> {
    for (const id of ids) {
      const time = world.pair.timeOf(id)
      time.stepWallClock(this.#wall + offMs - time.wall())
    }
    world.start(...ids)
    await this.until(() => world.pair.isPaired)
  }

  /** Stops the members in this order, or both at once. */
  async stop(world: World, inTurn: boolean): Promise<void> {
    const { primary } = world.pair
    for (const member of [...world.pair.members.filter((each) => each !== primary), primary]) {
      world.beginClose(member.id)
      if (inTurn) await this.until(() => !world.pair.member(member.id))
    }
    await this.until(() => world.pair.members.length === 0)
  }

  async call(world: World, member = world.pair.primary): Promise<void> {
    let isAnswered = false
    void member.receive(Buffer.from(`${++this.#callCount}`)).then(() => {
      isAnswered = true
    })
    await this.until(() => isAnswered)
  }

  async catchUp(world: World): Promise<void> {
    const status = () => world.pair.primary.server.storage.status.archive
    await this.until(() => status().lagMs === 0 && status().newestAt !== undefined)
  }

  archive() {
    return openArchive({ store: directStore(this.store.objects), crc32c })
  }

  /** The blocks of a backup, and the calls in its state. */
  async backUp(moment: Moment) {
    const { result: blocks, mayLackCalls } = await readMoment(
      await this.archive(),
      moment,
      async (all) => {
        const blocks = []
        for await (const block of all) blocks.push(block)
        return blocks
      },
    )
    const entries = blocks.flatMap((block) => block.entries)
    const { replica, close } = this.#reader.createSpare()
    const { settings } = entries.findLast(({ type }) => type === 'head')
    const player = new LogPlayer(replica, { settings })
    for (const entry of entries) player.apply(entry)
    const { calls } = replica.current.state
    close()
    return { blocks, calls, mayLackCalls }
  }

  #openArchiver({ clock, server }, onReport) {
    const parts = {
      ...{ ...server.storage.place, clock, keepDays: 30 },
      store: this.store.storeOf(clock, () => {}),
      randomId: () => Math.floor(this.#random() * 2 ** 48).toString(16),
      memory: { read: async () => undefined, write: async () => {} },
    }
    return new Archiver(parts, (report) => clock.defer(() => onReport(report)))
  }
}

async function restoreTo(world: World, blocks): Promise<void> {
  const disk = world.disks.a.diskOf(world.clock)
  const head = { pair: 'simulated', member: 'a', incarnation: 1n, begunAt: 0, settings: {} }
  const place = { disk, folder: '/data', head, crc32c }
  const path = '/data/backup'
  const onProgress = () => {}
  let isDone = false
  const restoring = (async () => {
    await writeBackup(place, { path, temporary: `${path}.new` }, { blocks, onProgress })
    await restore(place, { path, bytes: (await disk.stat(path)).size }, onProgress)
  })().finally(() => {
    isDone = true
  })
  await Promise.all([restoring, world.until(() => isDone)])
}
