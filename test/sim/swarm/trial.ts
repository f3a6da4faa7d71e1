/**
 * Drives a world through the steps of a script. At a `heal` step all faults end, and within a
 * deadline the members must be paired, with all inputs accepted and all outputs delivered.
 */

import { ids, type Outcome, World, type Wraps } from '../world.js'
import type { Condition, Script, Step, Who } from './script.js'
import { StepRunner } from './steps.js'

/** By seed. Small slices make the simulated states count as large. */
const digestSliceWorks = [undefined, 4, undefined, 32]
/** Longer than any timer of the program. */
const timersMs = 1_200
/** Longest pause before an output that was refused is tried again (docs/PROTOCOL.md#output-commit). */
const longestRetryMs = 1_000

export async function runScript(script: Script, wraps: Wraps = {}): Promise<Outcome> {
  const digestSliceWork = digestSliceWorks[(script.settings.seed ?? 1) % digestSliceWorks.length]
  const world = new World({ digestSliceWork, ...script.settings, wraps })
  for (const line of script.story) world.note(line)
  await new ScriptRunner(world).run(script)
  return world.outcome
}

export async function runScripts(scripts: readonly Script[], wraps?: () => Wraps) {
  const results = []
  for (const script of scripts) {
    results.push({ seed: script.settings.seed, ...(await runScript(script, wraps?.())) })
  }
  return results
}

class ScriptRunner {
  readonly #world: World
  readonly #stepRunner: StepRunner
  /** The end of the latest resync backoff that a member has reported. */
  #resyncAt = 0

  constructor(world: World) {
    this.#world = world
    this.#stepRunner = new StepRunner(world)
    world.roles.isActive = true
    world.availability.start()
    world.on('event', (_, { type, waitMs }) => {
      if (type === 'resync') this.#resyncAt = Math.max(this.#resyncAt, world.clock.now() + waitMs)
    })
  }

  async run({ steps, lastsMs = 0 }: Script): Promise<void> {
    const { clock, findings, workload } = this.#world
    for (const step of steps) {
      await clock.run(Math.max(clock.now(), (step.when === 'at' ? 0 : clock.now()) + step.ms))
      await this.#step(step)
      if (findings.violations.length > 0) return
    }
    await clock.run(Math.max(clock.now(), lastsMs))
    workload.checkPrimary()
  }

  #holds(condition: Condition): boolean {
    const { pair } = this.#world
    if (condition === 'paired') return pair.isPaired
    if (condition === 'whole') return this.#world.isSettled
    if (condition === 'no primary') return !pair.members.some(({ role }) => role === 'primary')
    const [who = '', what] = condition.split(' is ')
    const id = this.#stepRunner.find(who as Who)
    const member = id && pair.member(id)
    return member?.mode === what || member?.role === what
  }

  async #step(step: Step): Promise<void> {
    switch (step.do) {
      case 'heal':
        return this.#heal()
      case 'rest':
        return
      case 'await':
      case 'seek':
        return this.#seek(step)
      case 'expect':
        return this.#expect(step.that, step.isMeant)
      default:
        return this.#stepRunner.do(step)
    }
  }

  #expect(that: Condition, isMeant: boolean): void {
    if (this.#holds(that) === isMeant) return
    const wanted = `${isMeant ? '' : 'not '}${that}`
    this.#world.findings.report('S6', `expected ${wanted}: ${this.#world.describe()}`)
  }

  async #seek(step: Extract<Step, { do: 'await' | 'seek' }>): Promise<void> {
    const { clock } = this.#world
    const until = clock.now() + step.withinMs
    while (!this.#holds(step.until) && clock.now() < until) await this.#pass(0.1, until)
    if (step.do === 'seek' || this.#holds(step.until)) return
    const text = `not ${step.until} after ${step.withinMs} ms: ${this.#world.describe()}`
    this.#world.findings.report('S6', text)
  }

  /** Runs for `ms`, as many times as it takes for anything to happen, but not past `until`. */
  async #pass(ms: number, until: number): Promise<void> {
    const { clock } = this.#world
    let at = clock.now() + ms
    while (at < clock.nextAt && at < until) at += ms
    await clock.run(at)
  }

  /**
   * The deadline for recovery from now: detection, state transfer, the backlog with its retries,
   * and any backoff that the members have reported.
   */
  get #healMs(): number {
    const { windowMs, hangAfterMs, linkDelayMs, deliverMs } = this.#world.settings
    const finds = 2 * (windowMs + hangAfterMs)
    const works = 500 + 3 * longestRetryMs + 30 * (linkDelayMs + deliverMs)
    const waits = Math.max(this.#stepRunner.stuckUntil, this.#resyncAt) - this.#world.clock.now()
    return finds + works + this.#asksMs + Math.max(0, waits)
  }

  /**
   * Repeated transfer failures cause a growing backoff (docs/PROTOCOL.md#state-transfer-and-pairing), and a
   * transfer in progress may still deliver a chunk that was corrupted earlier.
   */
  get #asksMs(): number {
    const waits = this.#world.pair.members.map(({ state }) =>
      state.role === 'loading' ? Math.min(2_000, 20 * 2 ** state.failures) : 0,
    )
    return 2 * Math.max(0, ...waits)
  }

  /** All faults end; within `healMs` the pair is whole, and stays so. */
  async #heal(): Promise<void> {
    const { clock, settings, workload, findings } = this.#world
    if (findings.violations.length > 0) return
    while (clock.now() < this.#stepRunner.faultsEndAt) await clock.run(this.#stepRunner.faultsEndAt)
    this.#world.isFeeding = false
    for (const id of ids) this.#stepRunner.startIfDown(id)
    workload.feeder.finish()
    const healMs = this.#healMs
    let until = clock.now() + healMs
    while (clock.now() < until && !this.#world.isSettled) {
      const waitedFor = this.#resyncAt
      await this.#pass(5, until)
      // One that loses step only now says how long it waits.
      if (this.#resyncAt > waitedFor) until = Math.max(until, this.#resyncAt + healMs)
    }
    if (!this.#world.isSettled) {
      findings.report('S6', `not recovered after ${healMs} ms: ${this.#world.describe()}`)
      return
    }
    if (settings.diverges === 0) this.#world.roles.expectStableRoles(timersMs)
    await clock.run(clock.now() + timersMs)
    // A divergence that the last inputs have made may be found late, and is mended. A new unit may
    // just have come: its server stands still while it joins it.
    const isDue = settings.diverges > 0 || settings.unitA || settings.unitB
    const last = clock.now() + (isDue ? healMs : 0)
    while (clock.now() < last && !this.#world.isSettled) await this.#pass(5, last)
    workload.checkEnd()
  }
}
