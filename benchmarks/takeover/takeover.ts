/**
 * `takeover`: the time from a fault of the primary to the first output of the new epoch at the
 * sink, at 5,000 inputs per second with one output each.
 *
 * The standby has a CPU to itself, as it would on its own machine. Contenders alternate in blocks.
 */

import type { Scale, Skipped } from '../support/findings.js'
import { type Benchmark, countOf, type Findings } from '../support/findings.js'
import { pin, twoProcessors, unpin } from '../support/machine.js'
import { summarize } from '../support/statistics.js'
import { BareUnitPair } from './bare-unit-pair.js'
import { HandRolledPair } from './hand-rolled-pair.js'
import { HotpairPair } from './hotpair-pair.js'
import { type Fault, failContender, failHotpair, type Sample } from './inject.js'
import { keepalived } from './keepalived.js'
import { subjects, targetsOf } from './targets.js'
import { World } from './world.js'

interface Part {
  readonly subject: string
  readonly case: string
  /** Faults at full scale. */
  readonly usual: number
  /** Whether a quick run has it: short windows pass by themselves on a busy machine. */
  readonly isQuick: boolean
  run(world: World, port: number, count: number, signal: AbortSignal): Promise<Outcome>
}

interface Outcome {
  readonly samples: readonly Sample[]
  /** Faults that caused no takeover. */
  readonly failures: number
  /** Takeovers without an injected fault. */
  readonly unasked: number
}

/** How many faults in one block may cause no takeover before the part is abandoned. */
const mostFailures = 2

function hotpair(fault: Fault, settings: Settings, usual: number, subject = 'hotpair'): Part {
  return {
    subject,
    case: caseOf(fault, settings),
    usual,
    isQuick: fault === 'kill' && settings.ballastMiB === undefined,
    async run(world, port, count, signal) {
      world.feed(true)
      const { ballastMiB, ...options } = settings
      const isIsolated = fault === 'group' || fault === 'abort' || fault === 'throw'
      const pair = await HotpairPair.open(world, port, options, { ballastMiB, isIsolated })
      const samples: Sample[] = []
      let failures = 0
      try {
        while (samples.length < count) {
          signal.throwIfAborted()
          try {
            samples.push(await failHotpair(world, pair, fault))
          } catch (error) {
            // The pair may have changed by itself at the moment of the fault; more than once in a
            // while, it is a finding.
            failures += 1
            if (failures > mostFailures) throw error
          }
        }
      } finally {
        await pair.end()
      }
      return { samples, failures, unasked: Math.max(0, pair.takeovers - samples.length - failures) }
    },
  }
}

interface Settings {
  readonly heartbeatMs: number
  readonly windowMs: number
  readonly unit?: 'process'
  readonly keeper?: false
  readonly warmup?: false
  /** Memory that each process holds besides. */
  readonly ballastMiB?: number
}

const faultNames: Readonly<Record<Fault, string>> = {
  kill: 'kill -9',
  group: 'kill -9 of the process group',
  abort: 'SIGABRT',
  throw: 'uncaught exception',
  stop: 'SIGSTOP',
  hang: 'hung loop',
  close: 'close()',
}

function caseOf(fault: Fault, { heartbeatMs, windowMs, ballastMiB }: Settings): string {
  const size = ballastMiB === undefined ? '' : `, ${ballastMiB.toLocaleString('en-US')} MiB`
  const timing = windowMs === defaults.windowMs ? '' : `, ${heartbeatMs}/${windowMs} ms`
  return `${faultNames[fault]}${size}${timing}`
}

function handRolled(fault: 'kill' | 'stop', settings: Settings, usual: number): Part {
  return {
    subject: subjects.handRolled,
    case: caseOf(fault, settings),
    usual,
    isQuick: fault === 'kill' && settings.ballastMiB === undefined,
    async run(world, port, count, signal) {
      world.feed(true)
      const pair = await HandRolledPair.open(port, settings)
      try {
        return await repeat(count, signal, () => failContender(world, pair, fault))
      } finally {
        await pair.end()
      }
    },
  }
}

/** The floor with unit processes: the same chain of processes doing no work. */
function bareUnits(settings: Settings, usual: number): Part {
  return {
    subject: subjects.bareChain,
    case: caseOf('kill', settings),
    usual,
    isQuick: false,
    async run(world, port, count, signal) {
      world.feed(false)
      const pair = await BareUnitPair.open(port, settings)
      try {
        return await repeat(count, signal, () => failContender(world, pair, 'kill'))
      } finally {
        await pair.end()
      }
    },
  }
}

async function repeat(
  count: number,
  signal: AbortSignal,
  once: () => Promise<Sample>,
): Promise<Outcome> {
  const samples: Sample[] = []
  while (samples.length < count) {
    signal.throwIfAborted()
    samples.push(await once())
  }
  return { samples, failures: 0, unasked: 0 }
}

const defaults: Settings = { heartbeatMs: 100, windowMs: 500 }
const large: Settings = { ...defaults, ballastMiB: 1_000 }
const short: Settings = { heartbeatMs: 10, windowMs: 30 }
const shortest: Settings = { heartbeatMs: 1, windowMs: 5 }

const parts: readonly Part[] = [
  hotpair('kill', defaults, 200),
  hotpair('kill', { ...defaults, keeper: false }, 10, 'hotpair, no keeper'),
  hotpair('kill', { ...defaults, warmup: false }, 10, 'hotpair, no warm-up'),
  hotpair('kill', { ...defaults, unit: 'process' }, 24, subjects.withUnit),
  bareUnits(defaults, 24),
  handRolled('kill', defaults, 40),
  hotpair('kill', large, 14),
  handRolled('kill', large, 6),
  hotpair('group', large, 6),
  hotpair('abort', large, 6),
  hotpair('throw', large, 6),
  hotpair('stop', short, 200),
  handRolled('stop', short, 50),
  hotpair('stop', shortest, 200),
  hotpair('hang', defaults, 10),
  hotpair('close', defaults, 10),
]
/** A part is run in this many blocks, which take turns with those of the other parts. */
const blocks = 2

async function run(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const world = new World()
  const port = await world.listen()
  const isPinned = pin(process.pid, twoProcessors()[0])
  const samples = new Map<Part, Sample[]>()
  const notes: string[] = []
  const skipped: Skipped[] = []
  try {
    const rounds = scale.isQuick ? 1 : blocks
    for (let round = 0; round < rounds; round++) {
      for (const part of parts) {
        if (scale.isQuick && !part.isQuick) continue
        if (skipped.some(({ subject }) => subject === nameOf(part))) continue
        const count = Math.ceil(countOf(scale, part.usual, 2) / rounds)
        world.reset()
        try {
          const more = await part.run(world, port, count, signal)
          samples.set(part, [...(samples.get(part) ?? []), ...more.samples])
          if (more.failures + more.unasked > 0) notes.push(oddities(part, more))
        } catch (error) {
          signal.throwIfAborted()
          const reason = error instanceof Error ? error.message : String(error)
          skipped.push({ subject: nameOf(part), reason })
        }
      }
    }
  } finally {
    world.close()
    unpin(process.pid)
  }
  const other = await keepalived(countOf(scale, 30, 2), signal)
  const own = [...samples].map(([{ subject, case: name }, all]) => {
    return {
      subject,
      case: name,
      unit: 'ms',
      ...summarize(all.map((each) => each.takeoverMs)),
    } as const
  })
  const rows = [...own, ...other.rows]
  if (!isPinned) notes.push('taskset is not installed, so no process was pinned.')
  return { rows, targets: targetsOf(rows), skipped: [...skipped, ...other.skipped], notes }
}

function oddities(part: Part, { failures, unasked }: Outcome): string {
  const what = `${nameOf(part)}: ${unasked} takeovers without a fault`
  return `${what}, ${failures} faults without a takeover.`
}

function nameOf(part: Part): string {
  return `${part.subject}, ${part.case}`
}

export const takeover: Benchmark = {
  name: 'takeover',
  what: 'time from a primary fault to the first output of the new epoch',
  run,
}
