/**
 * One nemesis run: injects faults in a seeded order, one at a time, each into a pair that is in
 * sync, and collects the outcome.
 *
 * Process faults are those of the demo, sometimes on a mildly impaired network. Network faults are
 * defined in `faults.ts`. The pair must return to sync after each. Any incorrect behaviour is
 * recorded as a violation.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { type Fault, fastPace, injectFault } from '../../examples/demo/faults.js'
import { type FaultName, faultKinds, faultsFor } from '../../examples/demo/injectors.js'
import { createRandom, type Random } from '../../examples/demo/random.js'
import type { Print } from '../../examples/demo/timeline.js'
import { links, Namespaces, type Weather } from '../process/netns/namespaces.js'
import type { ArbiterKind } from './arbiters.js'
import {
  isNetworkFaultName,
  type NetworkFaultName,
  needsArbiter,
  networkFaultNames,
  networkFaults,
} from './faults.js'
import { type NetworkFaultResult, runNetworkFault } from './network-fault.js'
import type { SyncMode } from './service/cluster.js'
import type { ServiceFault } from './service/faults.js'
import { Stage } from './stage.js'

export type NemesisFault = FaultName | NetworkFaultName | ServiceFault

export interface NemesisSettings {
  readonly minutes: number
  readonly seed: number
  readonly unit: 'embedded' | 'process'
  /** The sync mode of a run with `--service`. Undefined selects the demo, without storage. */
  readonly storage: SyncMode | undefined
  /** Records, or calls and queries, a second. */
  readonly rate: number
  /** Options of the members. Undefined selects hotpair's default. */
  readonly hangAfterMs: number | undefined
  readonly windowMs: number | undefined
  /** Whether the members run in network namespaces, which network faults require. */
  readonly hasNetwork: boolean
  readonly arbiter: 'none' | ArbiterKind
  readonly faults: readonly NemesisFault[]
}

/** A partition: a member could not hear its peer on any link. */
export interface Split {
  readonly fault: NetworkFaultName
  /** Seconds since the stream began. */
  readonly atS: number
  readonly ms: number
  /** Whether both members were primary (split brain). The name is a JSON key. */
  readonly bothRuled: boolean
  /** Frames that the yielding member reported as discarded. */
  readonly orphans: number
}

/** One completed fault. */
export interface FaultResult {
  readonly name: NemesisFault
  readonly silenceMs: number
  /** From the start of the fault until the pair was in sync again. */
  readonly tookMs: number
}

export interface Outcome {
  readonly faults: readonly FaultResult[]
  readonly takeovers: number
  /** With `--service`, answered calls and queries. */
  readonly outputs: number
  readonly lost: number
  readonly duplicated: number
  readonly twoOpenGates: number
  readonly longestSilenceMs: number
  readonly splits: readonly Split[]
  /** Faults that hit just as the standby lost sync, so that no takeover was possible. */
  readonly missed: number
  /** Network faults during CPU overload, for which only the output stream is checked. */
  readonly unjudged: number
  /** Only with `--service`: answered calls that a crash undid, as `sync: 'interval'` allows. */
  readonly excused?: number
  readonly violations: readonly string[]
}

/** All faults that this configuration supports. */
export function nemesisFaults(
  unit: 'embedded' | 'process',
  hasNetwork: boolean,
  arbiter: 'none' | ArbiterKind,
): readonly NemesisFault[] {
  if (!hasNetwork) return faultsFor(unit)
  const isFelt = (name: NetworkFaultName) => arbiter !== 'none' || !needsArbiter(name)
  return [...faultsFor(unit), ...networkFaultNames.filter(isFelt)]
}

/** No fault starts this close to the end, so that the last one can finish in time. */
const quietEndMs = 4_000
/** Time allowed beyond the stream for startup, a fault in progress and shutdown. */
const graceMs = 60_000
/** A network fault's length in detection windows. One that ends within a window cannot cause a verdict. */
const networkFaultWindows = [1.4, 6] as const
export const defaultWindowMs = 500
/** hotpair's default. */
const defaultHangAfterMs = 500
/** One process fault in three runs under one of these impairments, which must be harmless. */
const mildImpairments: readonly Weather[] = [
  { double: 0.2 },
  { late: 0.1 },
  { delayMs: 5, jitterMs: 10 },
  { loss: 0.02 },
]

/** Runs once; rejects only when `signal` aborts. */
export async function runNemesis(
  settings: NemesisSettings,
  print: Print,
  signal: AbortSignal,
): Promise<Outcome> {
  const { seed, minutes } = settings
  const hasArbiter = settings.arbiter !== 'none'
  const network = settings.hasNetwork ? await Namespaces.open(seed, hasArbiter) : undefined
  const stage = await Stage.open({ ...settings, seconds: minutes * 60, network, print })
  const nemesis = new Nemesis(stage, settings)
  const deadline = AbortSignal.timeout(Math.ceil(minutes * 60_000) + graceMs)
  const ends = AbortSignal.any([signal, deadline, stage.failure.signal])
  try {
    await stage.start(ends)
    await stage.untilWarmedUp(ends)
    await nemesis.injectAll(ends)
    await stage.finish(ends)
  } catch (error) {
    signal.throwIfAborted()
    const reason = ends.aborted ? ends.reason : error
    nemesis.violations.push(`the run did not finish: ${messageOf(reason)}; ${nemesis.describe()}`)
  } finally {
    stage.close()
    network?.close()
  }
  return nemesis.outcome()
}

class Nemesis {
  readonly violations: string[] = []
  readonly #faults: FaultResult[] = []
  readonly #splits: Split[] = []
  #missed = 0
  #unjudged = 0
  readonly #stage: Stage
  readonly #settings: NemesisSettings
  readonly #random: Random
  readonly #beganAt = performance.now()

  constructor(stage: Stage, settings: NemesisSettings) {
    this.#stage = stage
    this.#settings = settings
    this.#random = createRandom(settings.seed)
  }

  /** Injects faults until the stream is nearly over, and resolves after the last has finished. */
  async injectAll(signal: AbortSignal): Promise<void> {
    const { source } = this.#stage
    // Near the end, stop waiting for the pair to get in sync and inject no more faults.
    const isOver = () => source.remainingMs < quietEndMs
    let round: NemesisFault[] = []
    while (this.#settings.faults.length > 0) {
      if (round.length === 0) round = this.#random.shuffled(this.#settings.faults)
      const name = round.shift()
      const pauseMs = this.#random.between(200, 900)
      await sleep(pauseMs, undefined, { signal })
      await this.#stage.untilInSync({ orElse: isOver, signal })
      if (name === undefined || isOver()) return
      await (isNetworkFaultName(name)
        ? this.#injectNetworkFault(name, signal)
        : this.#injectProcessFault(name, signal))
      this.#stage.sink.trim()
    }
  }

  describe(): string {
    const { members, source, stream } = this.#stage
    return `${source.accepted} records accepted, ${stream.count} outputs; ${members.describe()}`
  }

  outcome(): Outcome {
    const { stream, gates, problems, takeovers, longestSilenceMs } = this.#stage
    const flaws = stream.flaws.map(({ kind, number }) => `output ${number}: ${kind}`)
    return {
      faults: this.#faults,
      takeovers,
      outputs: stream.count,
      lost: stream.countOf('lost'),
      duplicated: stream.countOf('duplicated'),
      twoOpenGates: gates.offences.length,
      longestSilenceMs: Math.round(longestSilenceMs),
      splits: this.#splits,
      missed: this.#missed,
      unjudged: this.#unjudged,
      violations: [...this.violations, ...problems, ...gates.offences, ...flaws],
    }
  }

  async #injectProcessFault(name: FaultName, signal: AbortSignal): Promise<void> {
    const stage = this.#stage
    const { members, source, network } = stage
    const random = this.#random
    const { hangAfterMs = defaultHangAfterMs } = this.#settings
    const weather = random.next() < 1 / 3 ? random.shuffled(mildImpairments)[0] : undefined
    await network?.set(links, 'both', weather ?? {})
    const impairment =
      weather === undefined ? '' : ` with network impairment ${JSON.stringify(weather)}`
    const onFault = (fault: Fault) => {
      stage.fault = fault
      stage.log(
        'main',
        `FAULT ${name}: ${faultKinds[name].description} ${fault.member}${impairment}`,
      )
    }
    const onOver = ({ at, until, isMissed }: Fault) => {
      if (isMissed) {
        this.#missed++
        stage.log('main', 'fault not counted: the standby was out of sync')
      }
      const silenceMs = Math.round(stage.sink.longestGap(at, until))
      this.#record(name, { silenceMs, tookMs: Math.round(until - at) })
    }
    const parts = { random, members, source, onFault, onOver, signal }
    await injectFault(name, { pace: fastPace, hangAfterMs, ...parts })
    await network?.heal()
    stage.gates.checkLateOutputs()
  }

  async #injectNetworkFault(name: NetworkFaultName, signal: AbortSignal): Promise<void> {
    const { windowMs = defaultWindowMs } = this.#settings
    const lastsMs = Math.round(windowMs * this.#random.between(...networkFaultWindows))
    const result = await runNetworkFault(this.#stage, name, { lastsMs, signal })
    this.#check(result)
    this.#record(name, result)
  }

  /** Records a violation for each effect that this network fault must not have. */
  #check(result: NetworkFaultResult): void {
    const { fault, before, lastsMs, promoted, bothRuled, orphans, changes, verdicts } = result
    const { allows } = networkFaults[fault]
    const when = `during ${fault} (${lastsMs} ms)`
    const lacksArbiter = this.#stage.arbiter === undefined
    if (allows === 'split' && lacksArbiter) {
      const atS = Math.round((result.at - this.#beganAt) / 100) / 10
      this.#splits.push({ fault, atS, ms: lastsMs, bothRuled, orphans })
      return
    }
    // A member starved of CPU looks hung, and its peer may rightly take over.
    if (result.isOverloaded) this.#unjudged++
    else {
      // Verdicts are expected for an isolated standby. Only the roles matter then.
      const mayMove = allows === 'split' || allows === 'move'
      const found = allows === 'stay' ? [] : verdicts
      if (!mayMove && promoted.some((member) => member !== before)) {
        this.violations.push(`the standby took over ${when}`)
      }
      if (!mayMove) {
        for (const verdict of found) this.violations.push(`false verdict ${when}: ${verdict}`)
      }
      if (allows === 'calm' && changes.length > 0) {
        this.violations.push(`unexpected changes ${when}: ${changes.join(', ')}`)
      }
    }
  }

  #record(name: NemesisFault, { silenceMs, tookMs }: Omit<FaultResult, 'name'>): void {
    this.#faults.push({ name, silenceMs, tookMs })
    const description = `in sync again after ${tookMs} ms; longest output gap ${silenceMs} ms`
    this.#stage.log('main', description)
  }
}

function messageOf(reason: unknown): string {
  return reason instanceof Error ? reason.message : String(reason)
}
