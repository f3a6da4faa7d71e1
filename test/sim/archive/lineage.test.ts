// suite: integration, computing
/**
 * Random undos, returns, copies, lost sites and wrong clocks. A backup from the archive must have a state
 * that the real pair had, or be refused with the choices. LINEAGE_SEEDS=FIRST,COUNT runs other seeds.
 */

import t from 'tap'
import { chooseTimeline, unfinishedRuns } from '#lib/archive/read/choice.js'
import { timelinesOf } from '#lib/archive/timelines.js'
import { streamOf } from '../random.js'
import { Dice } from '../storage/dice.js'
import { ids } from '../world.js'
import { Sites } from './sites.js'

const yearMs = 365 * 86_400_000
const [firstSeed, seedCount] = (process.env.LINEAGE_SEEDS ?? '1,24').split(',').map(Number)
const idsOf = (calls) => calls.map(({ id }) => id).join()

/** Reads the pair time of a primary, also after it has stopped. */
function pairTimeOf({ clock, server }) {
  const offsetMs = server.replica.clock.offsetFrom(clock.now(), clock.wall())
  return () => Math.floor(clock.wall() + offsetMs)
}

class Story {
  readonly trail: string[] = []
  /** The times in which the real pair ran, with its calls, and how a backup of its end is built. */
  readonly lives = []
  /** The calls that a copy of the latest state has answered. */
  readonly lookalikes = new Set()
  /** Only the procedures of the manual were used. */
  isDocumented = true
  hasWrongClock = false
  readonly sites: Sites
  readonly dice: Dice
  #real

  constructor(seed: number) {
    this.sites = new Sites(seed)
    this.dice = new Dice(streamOf(seed, 'story'))
  }

  async play(): Promise<void> {
    await this.#live(await this.sites.open())
    const kinds = [
      'undo',
      'undo',
      'goBack',
      'rebuild',
      'restart',
      'failOver',
      'copy',
      'crash',
      'copyWhileDown',
    ]
    for (const step of Array.from({ length: 4 }, () => this.dice.oneOf(...kinds))) {
      this.trail.push(step)
      await this[step]()
    }
  }

  async undo() {
    const life = this.lives.at(-1)
    const at = life.from + Math.floor(this.dice.upTo(life.calls.at(-1).now - life.from))
    await this.#stop()
    await this.#replace({ at, timeline: await this.#timelineOf(life) })
  }

  /** To the end of an earlier life. */
  async goBack() {
    const life = this.dice.oneOf(...this.lives)
    await this.#stop()
    await this.#replace({ at: life.archivedAt, timeline: await this.#timelineOf(life) })
  }

  /** The store may fail before the site is lost. */
  async rebuild() {
    const timeline = await this.#timelineOf(this.lives.at(-1))
    this.sites.store.fault = this.dice.oneOf('down', undefined)
    await this.#work(this.#real)
    this.#kill()
    this.sites.store.fault = undefined
    await this.#replace({ timeline })
  }

  /** An undo without the clean stop. */
  async crash() {
    const life = this.lives.at(-1)
    this.isDocumented = false
    this.#kill()
    await this.#replace({ at: life.from + 1, timeline: await this.#timelineOf(life) })
  }

  async restart() {
    await this.#stop()
    await this.sites.start(this.#real, this.#offMs())
    await this.#live(this.#real)
  }

  async failOver() {
    const { id } = this.#real.pair.primary
    this.#real.kill(id, 500)
    await this.sites.until(() => this.#real.pair.isPaired)
    await this.#go()
  }

  /** It has the same URL. The real pair is idle or goes on, and the copy is stopped, killed or left. */
  async copy() {
    const life = this.lives.at(-1)
    const at = this.dice.oneOf(undefined, life.from + 1)
    const { blocks } = await this.sites.backUp({ at, timeline: await this.#timelineOf(life) })
    const copy = await this.sites.open({ blocks, offMs: this.#offMs() })
    this.isDocumented = false
    await this.#work(copy)
    await this.sites.catchUp(copy)
    if (at === undefined) this.lookalikes.add(copy.stateOf().calls.at(-1).id)
    const end = this.dice.oneOf('stop', 'kill', 'leave')
    if (end === 'stop') await this.sites.stop(copy, true)
    if (end === 'kill') for (const id of ids) copy.kill(id)
    const goesOn = this.dice.oneOf(false, true)
    this.trail.push(`(${at ? 'earlier' : 'latest'}, ${end}, ${goesOn ? 'goes on' : 'idle'})`)
    if (goesOn) await this.#go()
    else this.#note()
  }

  /** The real pair then starts again from its own disks, while the copy goes on. */
  async copyWhileDown() {
    const timeline = await this.#timelineOf(this.lives.at(-1))
    await this.#stop()
    const copy = await this.sites.open(await this.sites.backUp({ timeline }))
    this.isDocumented = false
    await this.sites.start(this.#real, this.#offMs())
    await this.#live(this.#real)
    await this.#work(copy)
    await this.sites.catchUp(copy)
  }

  #offMs(): number {
    const offMs = this.dice.oneOf(0, 0, 0, yearMs, -yearMs)
    if (offMs !== 0) this.trail.push(offMs > 0 ? '(ahead)' : '(behind)')
    this.hasWrongClock ||= offMs !== 0
    return offMs
  }

  async #timelineOf({ history, archivedAt }): Promise<string> {
    const { generations } = await this.sites.archive()
    const own = [...generations.values()].findLast(
      (each) => each.history === history && each.startedAt <= archivedAt,
    )
    return own.id.split('-')[2]
  }

  async #replace(moment) {
    await this.sites.run(500)
    const { blocks } = await this.sites.backUp(moment)
    await this.#live(await this.sites.open({ blocks, offMs: this.#offMs() }))
  }

  async #live(world) {
    this.#real = world
    await this.sites.call(world)
    const { calls } = world.stateOf()
    this.lives.push({ from: calls.at(-1).now, history: world.pair.primary.state.history })
    await this.#go()
  }

  async #go() {
    await this.#work(this.#real)
    await this.sites.catchUp(this.#real)
    this.#note()
    this.lives.at(-1).archivedAt = this.lives.at(-1).calls.at(-1).now
  }

  async #work(world) {
    for (let left = 3; left > 0; left -= 1) await this.sites.call(world)
  }

  #note() {
    const to = pairTimeOf(this.#real.pair.primary)()
    Object.assign(this.lives.at(-1), { calls: [...this.#real.stateOf().calls], to })
  }

  async #stop() {
    const pairTime = pairTimeOf(this.#real.pair.primary)
    this.#note()
    await this.sites.stop(this.#real, this.dice.oneOf(false, true))
    this.lives.at(-1).stoppedBy = pairTime()
  }

  #kill() {
    this.#note()
    for (const id of ids) this.#real.kill(id)
  }
}

/** Returns what is wrong with the backups. `choose` may replace the choice of the timeline. */
async function faultsOf(story: Story, choose = (_archive, _at) => undefined) {
  const { sites, lives, dice, lookalikes, isDocumented, trail } = story
  const archive = await sites.archive()
  const faults = []
  const within = ({ from, to }) => Math.round(from + dice.upTo(to - from))
  for (const at of [undefined, ...lives.flatMap((life) => [within(life), within(life)])]) {
    const report = (text) => faults.push(`${trail.join(' ')}: ${at ?? 'latest'} ${text}`)
    const then = at
      ? lives.filter((each) => each.from <= at && at <= (each.stoppedBy ?? each.to))
      : lives.slice(-1)
    const real = then.map(({ calls }) => idsOf(calls.filter(({ now }) => !(Math.floor(now) > at))))
    const found = await sites.backUp({ at, timeline: choose(archive, at) }).catch((error) => error)
    if (found instanceof Error) {
      const isChoice = /--timeline with one of \w+ \(.*\), \w+ \(/.test(found.message)
      const isMissing =
        at !== undefined && / is (in a gap|after the last frame)/.test(found.message)
      if (!isChoice && !isMissing) report(`fails: ${found.message}`)
      const mayOverlap = at !== undefined && story.hasWrongClock
      if (isChoice && isDocumented && !mayOverlap) report('needs a flag')
    } else if (!real.includes(idsOf(found.calls))) {
      // Nothing tells an idle pair and a copy of its last state from a lost site and its replacement.
      const isWarned = unfinishedRuns(archive, at).length > 0
      if (!isWarned || lookalikes.size === 0) report(`has ${idsOf(found.calls)}, not ${real}`)
    }
  }
  return faults
}

/** The choice of 0.5.0, or undefined where that refused. */
function byPairTime({ timelines }, at = Math.max(...timelines.map(({ to }) => to))) {
  const begun = timelines.filter(({ from }) => from <= at)
  const chosen = begun.toSorted((one, other) => one.to - other.to).at(-1)
  const isRival = ({ from, to }) => to >= at || (from < chosen.from && to > chosen.from)
  return begun.some((each) => each !== chosen && isRival(each)) ? undefined : chosen?.id
}

t.setTimeout(3_600_000)
t.test('a backup has the state of the real pair, or names the choices', async (t) => {
  let canaries = 0
  for (let seed = firstSeed; seed < firstSeed + seedCount; seed += 1) {
    const story = new Story(seed)
    await story.play().catch(({ message }) => t.fail(`seed ${seed}, ${story.trail}: ${message}`))
    t.same(await faultsOf(story), [], `seed ${seed}`)
    if ((await faultsOf(story, byPairTime)).some((text) => / has /.test(text))) canaries += 1
  }
  t.ok(canaries > 0, 'a choice by pair time is found to be wrong')
})

/** A pair with one call, and a second one that has been restored from the moment before or after it. */
async function withCopy(ofLatest: boolean) {
  const sites = new Sites(1)
  const original = await sites.open()
  for (const _ of [1, 2]) await sites.call(original)
  await sites.catchUp(original)
  const at = ofLatest ? undefined : Math.floor(original.stateOf().calls[0].now)
  const copy = await sites.open(await sites.backUp({ at }))
  await sites.call(copy)
  await sites.catchUp(copy)
  return { sites, original, copy }
}

t.test(
  'a copy of the latest state is warned of, and refused once its original has seen it',
  async (t) => {
    const { sites, original, copy } = await withCopy(true)
    await sites.stop(copy, true)
    const [{ activeAt: at }] = unfinishedRuns(await sites.archive(), undefined)
    t.equal(idsOf((await sites.backUp({ at })).calls), '1,2')
    await sites.stop(original, true)
    await t.rejects(sites.backUp({}), { code: 'ERR_HOTPAIR_ARCHIVE_MOMENT' })
    await sites.start(original)
    await sites.catchUp(original)
    t.equal(idsOf((await sites.backUp({})).calls), '1,2', 'the original has outlived it')
  },
)

t.test(
  'a restore after a crash needs no flag once the former pair would have seen it',
  async (t) => {
    const { sites, original } = await withCopy(false)
    for (const id of ids) original.kill(id)
    await t.rejects(sites.backUp({}), { code: 'ERR_HOTPAIR_ARCHIVE_MOMENT' })
    const { objects } = sites.store
    objects.get([...objects.keys()].at(-1)).modifiedAt += 3 * 3_600_000
    t.equal(idsOf((await sites.backUp({})).calls), '1,3')
  },
)

t.test('calls that a restarted pair could not archive leave a gap after its rebuild', async (t) => {
  const sites = new Sites(1)
  const former = await sites.open()
  await sites.call(former)
  await sites.stop(former, true)
  sites.store.fault = 'down'
  await sites.start(former)
  await sites.call(former)
  const at = Math.ceil(former.stateOf().calls[1].now)
  for (const id of ids) former.kill(id)
  sites.store.fault = undefined
  await sites.run(500)
  await sites.catchUp(await sites.open(await sites.backUp({})))
  await t.rejects(sites.backUp({ at }), { code: 'ERR_HOTPAIR_ARCHIVE_MOMENT', message: /gap/ })
})

t.test('a pair that has moved needs no flag two hours after the old one has stopped', async (t) => {
  const { sites, original, copy } = await withCopy(true)
  await sites.stop(original, true)
  await sites.call(copy)
  await sites.stop(copy, true)
  await sites.start(copy)
  await sites.catchUp(copy)
  await t.rejects(sites.backUp({}), { code: 'ERR_HOTPAIR_ARCHIVE_MOMENT' })
  const { objects } = sites.store
  objects.get([...objects.keys()].at(-1)).modifiedAt += 3 * 3_600_000
  const { calls } = await sites.backUp({})
  t.equal(idsOf(calls), '1,2,3,4')
  t.equal(idsOf((await sites.backUp({ at: Math.floor(calls[3].now) })).calls), '1,2,3,4')
})

t.test('old hosts that only start again do not replace an idle successor', async (t) => {
  const sites = new Sites(1)
  const original = await sites.open()
  await sites.call(original)
  await sites.catchUp(original)
  for (const id of ids) original.kill(id)
  const rebuilt = await sites.open(await sites.backUp({}))
  await sites.call(rebuilt)
  await sites.catchUp(rebuilt)
  await sites.start(original)
  await sites.stop(original, true)
  await t.rejects(sites.backUp({}), { code: 'ERR_HOTPAIR_ARCHIVE_MOMENT' })
})

t.test('a copy of the storage folders is found when the original stops', async (t) => {
  const sites = new Sites(1)
  const original = await sites.open()
  await sites.call(original)
  await sites.catchUp(original)
  const copy = await sites.open({ disksOf: original })
  await sites.call(copy)
  await sites.stop(copy, true)
  await sites.stop(original, true)
  await t.rejects(sites.backUp({}), { code: 'ERR_HOTPAIR_ARCHIVE_MOMENT' })
})

for (const winner of ['primary', 'standby']) {
  t.test(`the latest state after a split brain is that of its winner: ${winner}`, async (t) => {
    const sites = new Sites(1)
    const world = await sites.open()
    await sites.call(world)
    await sites.catchUp(world)
    const { primary, members } = world.pair
    const sides = [primary, members.find((each) => each !== primary)]
    const [more, less] = winner === 'primary' ? sides : sides.reverse()
    world.partition()
    await sites.run(1_000)
    for (const member of [more, more, less]) await sites.call(world, member)
    await sites.run(2_000)
    world.reconnect()
    await sites.until(() => world.pair.isPaired)
    await sites.run(2_000)
    t.equal(idsOf((await sites.backUp({})).calls), '1,2,3')
  })
}

t.test(
  'in an archive of 0.5.0, a timeline from the future does not pass for the latest',
  async (t) => {
    const sites = new Sites(1)
    const former = await sites.open()
    await sites.call(former)
    const at = Math.floor(former.stateOf().calls[0].now)
    await sites.stop(former, true)
    await sites.start(former, yearMs)
    await sites.call(former)
    await sites.stop(former, true)
    const restored = await sites.open(await sites.backUp({ at }))
    await sites.call(restored)
    await sites.catchUp(restored)
    const archive = await sites.archive()
    t.equal(idsOf((await sites.backUp({})).calls), '1,3')
    for (const each of archive.generations.values())
      Object.assign(each, { lineage: undefined, note: undefined, isRestored: undefined })
    const timelines = timelinesOf(archive)
    t.throws(() => chooseTimeline({ timelines }, {}), { code: 'ERR_HOTPAIR_ARCHIVE_MOMENT' })
  },
)

t.test('a clean stop claims no moment that a slower clock has used again', async (t) => {
  const sites = new Sites(1)
  const world = await sites.open()
  await sites.call(world)
  await sites.run(2_000)
  await sites.stop(world, true)
  await sites.start(world, -yearMs)
  await sites.call(world)
  await sites.catchUp(world)
  const { generations } = await sites.archive()
  // Timers that are overdue get their frames before the term has begun.
  const last = [...generations.values()].at(-1)
  Object.assign(last, { startedAt: last.end.at + 10, startFrames: last.end.frames })
  const [{ coverage }] = timelinesOf({ generations })
  const covering = coverage.filter(({ from, to }) => from <= last.end.at && last.end.at <= to)
  t.same(
    covering.map(({ generation }) => generation.id),
    [last.id],
  )
})

t.test('an idle term claims no moment that a slower clock has used again', async (t) => {
  const sites = new Sites(1)
  const world = await sites.open()
  await sites.call(world)
  for (const offsetMs of [0, -yearMs]) {
    await sites.run(2_000)
    await sites.stop(world, true)
    await sites.start(world, offsetMs)
    await sites.catchUp(world)
  }
  await sites.call(world)
  await sites.catchUp(world)
  const { generations, timelines } = await sites.archive()
  const { end } = [...generations.values()].at(-1)
  const covering = timelines[0].coverage.filter(({ from, to }) => from <= end.at && end.at < to)
  t.same(
    covering.filter(({ generation }) => generation.end.frames < end.frames),
    [],
  )
})

/** After an idle term, a primary answers `count` calls while the store is down. Its successor archives them. */
async function withOutage({ offsetMs, count, keptBytes = undefined }) {
  const sites = new Sites(1)
  const world = await sites.open()
  const { storage } = world.pair.options
  if (keptBytes) {
    world.settings.compactBytes = keptBytes
    world.pair.options.storage = (id) => {
      const options = storage(id)
      return { ...options, archive: { ...options.archive, minKeptBytes: keptBytes } }
    }
  }
  await sites.call(world)
  await sites.run(keptBytes ? 40_000 : 5_000)
  await sites.stop(world, true)
  await sites.start(world)
  await sites.catchUp(world)
  sites.store.fault = 'down'
  for (const id of ids) world.kill(id)
  await sites.start(world, offsetMs)
  for (let left = count; left > 0; left -= 1) await sites.call(world)
  const { calls } = world.pair.primary.server.replica.current.state
  if (keptBytes) await sites.run(2_000)
  for (const id of ids) world.kill(id)
  sites.store.fault = undefined
  await sites.start(world)
  await sites.catchUp(world)
  return { sites, world, moment: { at: Math.ceil(calls[Math.ceil(count / 2)].now) + 1 } }
}

t.test(
  'a moment has the calls that a slower clock has dated during an outage of the store',
  async (t) => {
    const { sites, moment } = await withOutage({ offsetMs: -yearMs, count: 1 })
    t.equal(idsOf((await sites.backUp(moment)).calls), '1,2')
    const { end } = [...(await sites.archive()).generations.values()].at(-1)
    sites.store.objects.get(end.key).bytes[40] ^= 1
    await t.rejects(
      sites.backUp(moment),
      { code: 'ERR_HOTPAIR_STORAGE_DAMAGED' },
      'not without them',
    )
  },
)

t.test('no missing object hides the calls of a slower clock', async (t) => {
  const { sites, world, moment } = await withOutage({ offsetMs: -yearMs, count: 1 })
  await sites.run(3_000)
  await sites.call(world)
  await sites.catchUp(world)
  const { objects } = sites.store
  const results = new Set()
  for (const [key, object] of [...objects].filter(([name]) => /\.(log|snapshot)$/.test(name))) {
    objects.delete(key)
    const found = await sites.backUp(moment).catch((error) => error)
    results.add(found.code ?? (found.mayLackCalls ? 'warned' : idsOf(found.calls)))
    objects.set(key, object)
  }
  t.same([...results].sort(), ['1,2', 'ERR_HOTPAIR_STORAGE_DAMAGED'])
})

t.test('the calls of a slower clock that the archive has skipped are a gap', async (t) => {
  const { sites, moment } = await withOutage({ offsetMs: -60_000, count: 250, keptBytes: 600 })
  await t.rejects(sites.backUp(moment), { code: 'ERR_HOTPAIR_ARCHIVE_MOMENT', message: /gap/ })
})

t.test('a backup warns if a damaged manifest may hide the calls of a slower clock', async (t) => {
  const sites = new Sites(1)
  const world = await sites.open()
  await sites.call(world)
  await sites.run(5_000)
  await sites.stop(world, true)
  await sites.start(world, -yearMs)
  await sites.call(world)
  await sites.catchUp(world)
  const { objects } = sites.store
  objects.get([...objects.keys()].findLast((key) => key.endsWith('manifest'))).bytes[40] ^= 1
  const at = Math.ceil(world.stateOf().calls[1].now) + 1
  t.equal((await sites.backUp({ at })).mayLackCalls, true)
  const before = await sites.backUp({ at: Math.floor(world.stateOf().calls[0].now) })
  t.same([idsOf(before.calls), before.mayLackCalls], ['1', false], 'not at the last known frame')
})
