// suite: integration, computing
/**
 * Random undos, returns, copies, lost sites and wrong clocks. A backup from the archive must have a state
 * that the real pair had, or be refused with the choices. LINEAGE_SEEDS=FIRST,COUNT runs other seeds.
 */

import t from 'tap'
import { unfinishedRuns } from '#lib/archive/read/choice.js'
import { streamOf } from '../random.js'
import { Dice } from '../storage/dice.js'
import { ids } from '../world.js'
import { Sites } from './sites.js'

const yearMs = 365 * 86_400_000
const [firstSeed, seedCount] = (process.env.LINEAGE_SEEDS ?? '1,24').split(',').map(Number)
const idsOf = (calls) => calls.map(({ id }) => id).join()

class Story {
  readonly trail: string[] = []
  /** The times in which the real pair ran, with its calls, and how a backup of its end is built. */
  readonly lives = []
  /** The calls that a copy of the latest state has answered. */
  readonly lookalikes = new Set()
  /** Only the procedures of the manual were used. */
  isDocumented = true
  readonly sites: Sites
  readonly dice: Dice
  #real

  constructor(seed: number) {
    this.sites = new Sites(seed)
    this.dice = new Dice(streamOf(seed, 'story'))
  }

  async play(steps?: readonly string[]): Promise<void> {
    await this.#live(await this.sites.open())
    const kinds = ['undo', 'undo', 'goBack', 'rebuild', 'restart', 'failOver', 'copy', 'crash']
    for (const step of steps ?? Array.from({ length: 4 }, () => this.dice.oneOf(...kinds))) {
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

  #offMs(): number {
    const offMs = this.dice.oneOf(0, 0, 0, yearMs, -yearMs)
    if (offMs !== 0) this.trail.push(offMs > 0 ? '(ahead)' : '(behind)')
    return offMs
  }

  async #timelineOf({ history }): Promise<string> {
    const { generations } = await this.sites.archive()
    const own = [...generations.values()].findLast((each) => each.history === history)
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
    const { replica } = this.#real.pair.primary.server
    const { clock } = this.#real.pair.primary
    const to = Math.floor(clock.wall() + replica.clock.offsetFrom(clock.now(), clock.wall()))
    Object.assign(this.lives.at(-1), { calls: [...this.#real.stateOf().calls], to })
  }

  async #stop() {
    this.#note()
    await this.sites.stop(this.#real, this.dice.oneOf(false, true))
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
    const then = at ? lives.filter(({ from, to }) => from <= at && at <= to) : lives.slice(-1)
    const real = then.map(({ calls }) => idsOf(calls.filter(({ now }) => !(Math.floor(now) > at))))
    const found = await sites.backUp({ at, timeline: choose(archive, at) }).catch((error) => error)
    if (found instanceof Error) {
      const isChoice = /--timeline with one of \w+ \(.*\), \w+ \(/.test(found.message)
      const isMissing = at !== undefined && / is (in a gap|after the last frame)/.test(found.message)
      if (!isChoice && !isMissing) report(`fails: ${found.message}`)
      if (isChoice && isDocumented && at === undefined) report('needs a flag')
    } else if (!real.includes(idsOf(found.calls))) {
      // Nothing tells an idle pair and a copy of its last state from a lost site and its replacement.
      const isWarned = unfinishedRuns(archive, at).length > 0
      if (!isWarned || lookalikes.size === 0) report(`has ${idsOf(found.calls)}, not ${real}`)
    }
  }
  return faults
}

/** The choice of 0.5.0, where it did not refuse. */
function byPairTime({ timelines }, at = Number.POSITIVE_INFINITY) {
  const begun = timelines.filter(({ from }) => from <= at)
  return begun.toSorted((one, other) => one.to - other.to).at(-1)?.id
}

t.setTimeout(3_600_000)
t.test('a backup has the state of the real pair, or names the choices', async (t) => {
  let canaries = 0
  for (let seed = firstSeed; seed < firstSeed + seedCount; seed += 1) {
    const story = new Story(seed)
    await story.play().catch(({ message }) => t.fail(`seed ${seed}, ${story.trail}: ${message}`))
    t.same(await faultsOf(story), [], `seed ${seed}`)
    if (story.isDocumented && (await faultsOf(story, byPairTime)).length > 0) canaries += 1
  }
  t.ok(canaries > 0, 'a choice by pair time is found to be wrong')
})
