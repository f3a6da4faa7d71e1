/**
 * One nemesis run with `--service`: injects rounds of faults under load, requires the pair to get in
 * sync and answer every client after each, and finally judges the clients' records.
 */

import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { MemberId } from 'hotpair'
import { createRandom } from '../../../examples/demo/random.js'
import { type Print, Timeline } from '../../../examples/demo/timeline.js'
import { Namespaces } from '../../process/netns/namespaces.js'
import { peerOf } from '../../support/process-pair.js'
import { defaultWindowMs, type FaultResult, type NemesisSettings, type Outcome } from '../run.js'
import { Cluster } from './cluster.js'
import { Injector, mayCrashLastCopy, type Round, schedule } from './faults.js'
import { type Judgement, judge, type LossWindow } from './judge.js'
import { Load } from './load.js'

/** Limits each wait, beyond the planned length of the faults. Generous, for a busy machine. */
const timeoutMs = 60_000
/** How far before its round a crash may undo answers: the 100 ms interval, and a slow write. */
const lossMs = 1_000

/** Runs once; rejects only when `signal` aborts. */
export async function runServiceNemesis(
  settings: NemesisSettings,
  print: Print,
  signal: AbortSignal,
): Promise<Outcome> {
  const network = settings.hasNetwork ? await Namespaces.open(settings.seed, true) : undefined
  const nemesis = new ServiceNemesis(settings, { network, timeline: new Timeline(print), signal })
  try {
    await nemesis.run()
  } catch (error) {
    signal.throwIfAborted()
    nemesis.violations.push(`the run did not finish: ${error.message}; ${nemesis.describe()}`)
  } finally {
    await nemesis.close()
    network?.close()
  }
  return nemesis.outcome()
}

interface Parts {
  readonly network: Namespaces | undefined
  readonly timeline: Timeline
  readonly signal: AbortSignal
}

class ServiceNemesis {
  readonly violations: string[] = []
  readonly #faults: FaultResult[] = []
  readonly #lossWindows: LossWindow[] = []
  #missed = 0
  #judgement: Judgement = { lost: 0, excused: 0, duplicated: 0, violations: [] }
  readonly #settings: NemesisSettings
  readonly #parts: Parts
  readonly #windowMs: number
  readonly #pair: Cluster
  readonly #load: Load

  constructor(settings: NemesisSettings, parts: Parts) {
    this.#settings = settings
    this.#parts = parts
    this.#windowMs = settings.windowMs ?? defaultWindowMs
    this.#pair = new Cluster({ ...settings, ...parts, windowMs: this.#windowMs })
    // A generator of its own, so that the number of calls does not affect the schedule.
    this.#load = new Load(createRandom(settings.seed + 1))
  }

  async run(): Promise<void> {
    const { seed, minutes, rate, faults } = this.#settings
    const pair = this.#pair
    await this.#within('the start', async (signal) => {
      await pair.open()
      await pair.untilInSync(signal)
      await this.#load.start(pair, rate, signal)
    })
    const endsAt = performance.now() + minutes * 60_000
    for (const round of schedule(faults, {
      random: createRandom(seed),
      windowMs: this.#windowMs,
    })) {
      await sleep(round.restMs)
      await this.#runRound(round)
      if (performance.now() > endsAt) break
    }
    this.#judge(await this.#within('the last answers', (signal) => this.#load.finish(signal)))
    const primary = await this.#untilInSync()
    await this.#within('the final stop', async () => {
      for (const member of [peerOf(primary), primary]) await pair.end(member, 'SIGTERM')
    })
  }

  describe(): string {
    return `${this.#pair.describe()}; ${this.#load.describe()}`
  }

  async close(): Promise<void> {
    this.#load.close()
    await this.#pair.close()
  }

  outcome(): Outcome {
    const { lost, excused, duplicated, violations } = this.#judgement
    const answered = this.#load.operations.filter(({ value }) => value !== undefined)
    return {
      faults: this.#faults,
      takeovers: this.#pair.takeovers,
      outputs: answered.length,
      lost,
      duplicated,
      twoOpenGates: 0,
      longestSilenceMs: Math.max(0, ...this.#faults.map(({ silenceMs }) => silenceMs)),
      splits: [],
      missed: this.#missed,
      unjudged: 0,
      excused,
      violations: [...this.violations, ...this.#pair.problems, ...violations],
    }
  }

  async #runRound(round: Round): Promise<void> {
    const [pair, load] = [this.#pair, this.#load]
    const { network, timeline } = this.#parts
    const log = (text: string) => timeline.log('main', text)
    const primary = await this.#untilInSync()
    const plan = round.steps.map(({ name, atMs, lastsMs }) => `${name} at ${atMs} for ${lastsMs}`)
    log(`ROUND ${++load.round}, ${primary} is primary: ${plan.join(', ')} ms`)
    const at = performance.now()
    const inject = async (signal: AbortSignal) => {
      const injector = new Injector({ pair, network, primary, log, signal })
      await injector.inject(round)
      return injector
    }
    const plannedMs = round.steps.reduce((sum, { lastsMs }) => sum + lastsMs, 0)
    const { killedAt, isSwitchoverRefused } = await this.#within('the faults', inject, plannedMs)
    await this.#untilInSync()
    await this.#within('an answer to each client', (signal) => load.untilAnswered(signal))

    // FAILURE-MODEL.md: "a crash of both members can lose about the last 100 ms of answered calls"
    // The pair must have reported the loss.
    const mayLose = this.#settings.storage === 'interval' && mayCrashLastCopy(round)
    if (mayLose && pair.lossReports.some((reportedAt) => reportedAt > at)) {
      this.#lossWindows.push({ from: at - lossMs, until: killedAt })
    }
    if (isSwitchoverRefused && round.name === 'switchover') this.#missed++
    const [silenceMs, tookMs] = [load.takeLongestGapMs(), Math.round(performance.now() - at)]
    this.#faults.push({ name: round.name, silenceMs, tookMs })
    log(`in sync again after ${tookMs} ms; longest gap between answers ${silenceMs} ms`)
  }

  #judge(ids: readonly string[]): void {
    const { operations, events, eventsError, altered } = this.#load
    for (const id of [...altered].slice(0, 10))
      this.violations.push(`${id} was answered with another receipt than its row has`)
    this.#judgement = judge(operations, ids, this.#lossWindows)
    if (eventsError === 'ERR_HOTPAIR_EVENTS_LOST' && this.#lossWindows.length > 0) return
    if (eventsError !== undefined) this.violations.push(`the subscriber failed with ${eventsError}`)
    else if (!isDeepStrictEqual(events, ids))
      this.violations.push('the events differ from the list')
  }

  #untilInSync(): Promise<MemberId> {
    return this.#within('the pair to get in sync', (signal) => this.#pair.untilInSync(signal))
  }

  /** Rejects if `work` takes too long, a member exits by itself, or the run is interrupted. */
  async #within<Value>(
    what: string,
    work: (signal: AbortSignal) => Promise<Value>,
    extraMs = 0,
  ): Promise<Value> {
    const late = new AbortController()
    const error = new Error(`timed out waiting for ${what} (round ${this.#load.round})`)
    const timer = setTimeout(() => late.abort(error), timeoutMs + extraMs)
    const signal = AbortSignal.any([late.signal, this.#parts.signal, this.#pair.failure.signal])
    try {
      signal.throwIfAborted()
      return await Promise.race([work(signal), once(signal, 'abort').then(() => Promise.reject())])
    } catch (cause) {
      const reason = signal.aborted ? signal.reason : cause
      // Ends the other faults of the round, which would otherwise start processes again.
      late.abort()
      throw reason
    } finally {
      clearTimeout(timer)
    }
  }
}
