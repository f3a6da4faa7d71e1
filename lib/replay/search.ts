/**
 * Finds the first frame at which two runs over one journal differ, or at which they depart from
 * what the journal says.
 *
 * A digest of the state costs as much as many frames, so few are taken: a pass over the journal
 * compares at some hundred places, and the next pass looks closer between the two where it came
 * apart, until they are neighbours. Each pass begins anew with new processes, for what an
 * application keeps outside of its state is in no image. For the same reason the second run is
 * ended now and then, and another process goes on from its state, as a member does that loads.
 */

import type { Millis } from '../util/branded.js'
import type { Account, Call, Stand } from './messages.js'
import type { Departure, Load } from './player.js'
import { Runner } from './runner.js'

/**
 * Places at which a pass compares, by two digests each: three passes find one frame of a million.
 * Ten times as many would spare one of them, and cost ten times as many digests in each.
 */
const stopsAPass = 100
/** Each makes what is left a hundredth; more are needed only where runs differ by chance. */
const mostPasses = 10
/**
 * Parts of the journal behind which the second run is loaded: each costs the start of a process,
 * and what an application keeps outside of its state shows soon after one.
 */
const loadsAt = [1 / 32, 1 / 8, 1 / 2] as const

/** Some 400 days, hours, minutes and seconds: no part of a date is the same in both runs. */
const shiftMs = ((400 * 24 + 3) * 60 + 7) * 60_000 + 11_013

export interface Plan {
  readonly journal: string
  /** The module of each run: the same one, or two versions. */
  readonly apps: readonly [string, string]
  /** In the journal. */
  readonly frames: number
  readonly timeZone: string
  /** How long a run may take for one frame. */
  readonly patience: Millis
}

/** Frames of the journal, by their places: it is behind `from` and not behind `to`. */
export interface Place {
  readonly from: number
  readonly to: number
}

export interface Difference {
  readonly place: Place
  /** The runs differ from each other, not only from the journal. */
  readonly isBetweenRuns: boolean
  readonly departure: Departure | undefined
  /** Of that frame, by each run; undefined where it is not known which one it is. */
  readonly accounts: readonly [Account, Account] | undefined
  /** What `process` called in these frames that differs between members, and before them. */
  readonly calls: readonly Call[]
  readonly earlierCalls: readonly Call[]
}

/**
 * Of each run: the version whose `migrate` has taken the states of the journal; undefined: they
 * fit. Runs in which it is not the same have states that cannot be compared, only outputs.
 */
export type Migrations = readonly [string | undefined, string | undefined]

export interface Finding {
  readonly migrations: Migrations
  readonly difference: Difference | undefined
  /** They differ only where the second run has loaded: something is kept outside of the state. */
  readonly isByLoad: boolean
  /** Why the second run could not be loaded, if it could not. */
  readonly unloaded: string | undefined
}

/** Rejects with ERR_HOTPAIR_JOURNAL where a run cannot go on. */
export async function search(plan: Plan): Promise<Finding> {
  let place: Place = { from: 0, to: plan.frames }
  let difference: Difference | undefined
  let unloaded: string | undefined
  let migrations: Migrations = [undefined, undefined]
  for (let pass = 0; pass < mostPasses && difference?.accounts === undefined; pass += 1) {
    await using runs = await Runs.open(plan)
    migrations = runs.migrations
    const found = await runs.compare(place)
    unloaded = runs.unloaded
    // What was seen once and not again is a difference all the same.
    if (found === undefined) break
    difference = found
    place = found.place
  }
  return { migrations, difference, isByLoad: await isByLoad(plan, difference), unloaded }
}

/** Whether the runs are alike up to there when none of them is loaded. */
async function isByLoad(plan: Plan, difference: Difference | undefined): Promise<boolean> {
  if (difference?.accounts === undefined || !difference.isBetweenRuns) return false
  if (!loadsIn(plan.frames).some((place) => place < difference.place.to)) return false
  await using runs = await Runs.open(plan)
  // Waited for here: on return the runs are ended.
  return await runs.areAlikeAt(difference.place.to)
}

type Stands = readonly [Stand, Stand]

/** Two runs side by side. */
class Runs {
  /** Why the second run was never loaded. */
  unloaded: string | undefined
  #hasLoaded = false
  readonly #plan: Plan
  readonly #runners: [Runner, Runner]
  readonly #calls: Call[] = []

  private constructor(plan: Plan, runners: [Runner, Runner]) {
    this.#plan = plan
    this.#runners = runners
  }

  static async open(plan: Plan): Promise<Runs> {
    const starting = [start(plan, 0), start(plan, 1)] as const
    try {
      return new Runs(plan, await Promise.all(starting))
    } catch (error) {
      for (const started of await Promise.allSettled(starting)) {
        if (started.status === 'fulfilled') started.value.end()
      }
      throw error
    }
  }

  get migrations(): Migrations {
    const [first, second] = this.#runners
    return [first.migratesTo, second.migratesTo]
  }

  /** Goes through the journal, closely where `place` is; undefined: nothing differs. */
  async compare(place: Place): Promise<Difference | undefined> {
    const { frames } = this.#plan
    const loads = loadsIn(frames)
    let from = 0
    for (const to of stopsIn(place, frames, loads)) {
      const stands = await this.#advance(to)
      const difference = await this.#judge({ from, to }, stands)
      if (difference !== undefined) return difference
      this.#calls.push(...callsIn(stands))
      if (loads.includes(to)) await this.#load()
      from = to
    }
    return undefined
  }

  /** Goes there at once, without a load. */
  async areAlikeAt(to: number): Promise<boolean> {
    return !this.#areApart(await this.#advance(to))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const runner of this.#runners) runner.end()
  }

  #advance(to: number): Promise<Stands> {
    const [first, second] = this.#runners
    return Promise.all([first.advance(to), second.advance(to)])
  }

  #areApart([first, second]: Stands): boolean {
    if (first.made !== second.made) return true
    return haveOneForm(this.migrations) && first.state !== second.state
  }

  async #judge({ from, to }: Place, stands: Stands): Promise<Difference | undefined> {
    const isBetweenRuns = this.#areApart(stands)
    const departure = earliest(stands)
    if (!isBetweenRuns && departure === undefined) return undefined
    const last = Math.min(to, departure?.at ?? to)
    const isExact = to - from === 1
    const [one, other] = this.#runners
    return {
      // Where only the journal differs, its frame is known.
      place: { from: isBetweenRuns ? from : last - 1, to: last },
      isBetweenRuns,
      departure,
      accounts: isExact ? [await one.account(), await other.account()] : undefined,
      calls: callsIn(stands),
      earlierCalls: this.#calls,
    }
  }

  /** Another process goes on from the state of the second run. */
  async #load(): Promise<void> {
    const [, second] = this.#runners
    const load = await second.load()
    if (typeof load === 'string') {
      if (!this.#hasLoaded) this.unloaded = load
      return
    }
    this.#hasLoaded = true
    this.unloaded = undefined
    const next = await start(this.#plan, 1, load)
    second.end()
    this.#runners[1] = next
  }
}

function start(plan: Plan, index: 0 | 1, load?: Load): Promise<Runner> {
  const { apps, journal, timeZone, patience } = plan
  const surroundings = { seed: index + 1, shiftMs: index * shiftMs, timeZone, patience }
  return Runner.open({ app: apps[index], journal, load }, surroundings)
}

/** Behind which frames the second run is loaded. */
function loadsIn(frames: number): readonly number[] {
  return loadsAt.map((part) => Math.floor(frames * part)).filter((place) => place > 0)
}

/** Behind which frames a pass compares: closely inside of `place`, and seldom behind it. */
function stopsIn({ from, to }: Place, frames: number, loads: readonly number[]): readonly number[] {
  const stops = new Set([from, ...loads])
  for (let index = 1; index <= stopsAPass; index += 1) {
    stops.add(from + Math.ceil(((to - from) * index) / stopsAPass))
    stops.add(to + Math.ceil(((frames - to) * index) / stopsAPass))
  }
  return [...stops].filter((stop) => stop > 0).sort((one, other) => one - other)
}

/** Whether the states of both runs are of one version. */
export function haveOneForm([first, second]: Migrations): boolean {
  return first === second
}

function earliest([first, second]: Stands): Departure | undefined {
  const [one, other] = [first.departure, second.departure]
  if (one === undefined || other === undefined) return one ?? other
  return one.at <= other.at ? one : other
}

/** Of both runs, each place once. */
function callsIn([first, second]: Stands): readonly Call[] {
  const known = new Set(first.calls.map(({ message }) => message))
  return [...first.calls, ...second.calls.filter(({ message }) => !known.has(message))]
}
