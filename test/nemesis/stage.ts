/**
 * The environment of one run: the pair as real processes, the source and the sink, optionally a
 * network and an arbiter, and the checks that observe them.
 *
 * The members, source, sink and oracle are those of the demo. This module connects them, records
 * events and detects incorrect behaviour. It injects no faults.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { MemberId } from 'hotpair'
import type { Envelope, Verdict } from 'hotpair/receiver'
import type { Fault } from '../../examples/demo/faults.js'
import { type MemberEvent, Members } from '../../examples/demo/members.js'
import type { MemberSettings } from '../../examples/demo/messages.js'
import { outputsOf } from '../../examples/demo/oracle.js'
import { poison } from '../../examples/demo/poison.js'
import { type Address, freePorts, onLoopback } from '../../examples/demo/ports.js'
import { flights, loadRecords } from '../../examples/demo/records.js'
import { fatalCodes } from '../../examples/demo/run.js'
import { Sink } from '../../examples/demo/sink.js'
import { Source } from '../../examples/demo/source.js'
import { type Print, Timeline } from '../../examples/demo/timeline.js'
import type { Namespaces } from '../process/netns/namespaces.js'
import { type ArbiterKind, RealArbiter } from './arbiters.js'
import { GateCheck } from './gate-check.js'
import { StreamCheck } from './stream-check.js'

export interface StageSettings {
  readonly seed: number
  /** Records a second. */
  readonly rate: number
  /** How long the stream lasts. */
  readonly seconds: number
  readonly unit: 'embedded' | 'process'
  /** Default: hotpair's. */
  readonly hangAfterMs?: number | undefined
  readonly windowMs?: number | undefined
  /** The members' network namespaces. Undefined means loopback. */
  readonly network: Namespaces | undefined
  readonly arbiter?: 'none' | ArbiterKind
  readonly print: Print
}

/** A member's event and its arrival time, from `performance.now()`. */
export interface RecordedEvent {
  readonly member: MemberId
  readonly at: number
  readonly event: MemberEvent
}

/**
 * Output gaps are measured only after this many outputs. At 5,000 records a second, the data itself
 * has a 473 ms gap before output 533.
 */
const warmupOutputs = 560
/** How long to wait for surplus outputs after the last expected one. */
const settleMs = 200
/** The timeout of each wait, long enough to start processes on a busy machine. */
const timeoutMs = 40_000
/** Timeline lines of one kind are printed at most once in this interval. */
const sameLineMs = 1_000
/** The pair counts as stable when nothing has changed for this long: a few heartbeats. */
const stableMs = 300
/** Maximum events kept. */
const maxEvents = 20_000

export class Stage {
  readonly members: Members
  readonly source: Source
  readonly sink: Sink
  readonly stream: StreamCheck
  readonly gates = new GateCheck()
  readonly network: Namespaces | undefined
  /** Undefined: `arbiter: 'none'`. */
  readonly arbiter: RealArbiter | undefined
  readonly events: RecordedEvent[] = []
  /** Violations other than stream mismatches, one sentence each. */
  readonly problems: string[] = []
  /** Aborted, with the reason, when the run cannot continue. */
  readonly failure = new AbortController()
  takeovers = 0
  /** The `seq` of each record skipped in a takeover. No output is expected for it. */
  readonly #skipped = new Set<number>()
  /** The current process fault, which is updated with the result of a switchover. */
  fault: Fault | undefined
  /** Whether two senders are allowed, from now until the pair is in sync again. */
  isSplit = false
  /** The longest gap between two outputs, after the warm-up. */
  longestSilenceMs = 0
  #lastOutputAt: number | undefined
  /** The members that currently suspect their peer. */
  readonly #suspecting = new Set<MemberId>()
  #changedAt = 0
  /** When a line of each kind was last printed. */
  readonly #shownAt = new Map<string, number>()
  readonly #timeline: Timeline
  /** The members' runtime directory, for unit sockets and reports of discarded frames. */
  readonly #home = mkdtempSync(join(tmpdir(), 'hp-nemesis-'))

  private constructor(
    settings: StageSettings,
    places: Places,
    sink: Sink,
    arbiter: RealArbiter | undefined,
  ) {
    const { seed, rate, network, unit, hangAfterMs, windowMs } = settings
    this.network = network
    this.arbiter = arbiter
    this.sink = sink
    this.#timeline = new Timeline(settings.print)
    this.members = new Members({
      settings: this.#memberSettings(places, {
        secret: secretOf(seed),
        hangAfterMs,
        windowMs,
        arbiter: arbiter?.option,
        unitFolder: unit === 'process' ? this.#home : undefined,
      }),
      env: { XDG_RUNTIME_DIR: this.#home },
      launch: network?.launch,
      timeoutMs,
      onEvent: (member, event) => this.#onEvent(member, event),
    })
    const addresses = [places.intake.a, places.intake.b]
    const records = recordsOf(rate * settings.seconds)
    this.source = new Source({ name: `nemesis-${seed}`, records, rate, addresses })
    this.stream = new StreamCheck(outputsOf(processedRecords(this.source.replay(), this.#skipped)))
  }

  static async open(settings: StageSettings): Promise<Stage> {
    let stage: Stage | undefined
    const sink = new Sink(
      (note) => stage?.onNote(note),
      (envelope, verdict) => stage?.onArrival(envelope, verdict),
    )
    const { network } = settings
    const sinkPort = await sink.listen(network?.world)
    const places = await (network === undefined ? onOneHost(sinkPort) : inside(network, sinkPort))
    const arbiter = await arbiterOf(settings, places)
    stage = new Stage(settings, places, sink, arbiter)
    return stage
  }

  log(origin: string, text: string): void {
    this.#timeline.log(origin, text)
  }

  /** Opens both members at once, and starts the stream when they are in sync. */
  async start(signal: AbortSignal): Promise<void> {
    const { members } = this
    await Promise.all([members.park(members.a, signal), members.park(members.b, signal)])
    members.open(members.a)
    members.open(members.b)
    await members.until(() => members.isPaired, 'the pair is in sync', signal)
    this.source.start()
  }

  /**
   * Waits until the pair is in sync and stable, or `orElse` holds. Just after a verdict or a role
   * change, one member may have the only complete state and must not be hit.
   */
  async untilInSync(wait: { orElse(): boolean; signal: AbortSignal }): Promise<void> {
    const { members } = this
    const { orElse, signal } = wait
    while (!orElse()) {
      if (!members.isPaired) {
        await sleep(stableMs, undefined, { signal })
        continue
      }
      const at = performance.now()
      await sleep(stableMs, undefined, { signal })
      const isStable = this.#suspecting.size === 0 && this.#changedAt < at
      if (isStable && members.isPaired) return
    }
  }

  /** Waits until outputs are frequent enough for gaps to be meaningful. */
  async untilWarmedUp(signal: AbortSignal): Promise<void> {
    while (this.stream.count < warmupOutputs) await sleep(5, undefined, { signal })
    this.#lastOutputAt = performance.now()
  }

  /** Ignores the gap up to the next output, because the sink is unreachable. */
  ignoreNextGap(): void {
    this.#lastOutputAt = undefined
  }

  /** Waits for the remaining outputs, completes the checks and closes both members. */
  async finish(signal: AbortSignal): Promise<void> {
    const { members, source, sink } = this
    await source.finished
    this.log('main', 'all records accepted')
    await this.#untilQuiet(signal)
    this.stream.finish()
    this.gates.checkLateOutputs(this.isSplit)
    const primary = members.primary ?? members.a
    await members.close(members.peerOf(primary), signal)
    await members.close(primary, signal)
    const { newHistory, malformed, fork } = sink.counts
    if (newHistory > 0) this.problems.push('the pair lost its state and began a new history')
    if (malformed > 0) this.problems.push(`${malformed} malformed envelopes arrived`)
    if (fork > 0 && !this.isSplit) this.problems.push(`the receiver detected ${fork} forks`)
  }

  /** Terminates every process of this run immediately. */
  close(): void {
    this.source.close()
    this.members.end()
    this.sink.close()
    void this.arbiter?.close()
    rmSync(this.#home, { recursive: true, force: true })
  }

  /** The events of one type since a `performance.now()` timestamp. */
  since<Type extends MemberEvent['type']>(at: number, type: Type): RecordedEventOf<Type>[] {
    return this.events.filter(
      (each): each is RecordedEventOf<Type> => each.at >= at && each.event.type === type,
    )
  }

  /** Called only by the sink, with its log lines. */
  onNote(note: string): void {
    const [kind = ''] = note.split(':', 1)
    if (this.#isShown(kind)) this.log('sink', note)
  }

  /** Called only by the sink, with every envelope and the receiver's verdict on it. */
  onArrival(envelope: Envelope, verdict: Verdict): void {
    const isNew = verdict.type === 'new'
    this.gates.onArrival(envelope, isNew)
    if (!isNew) return
    this.stream.take(envelope.number, Buffer.from(envelope.data).toString('utf8'))
    const at = performance.now()
    if (this.stream.count <= warmupOutputs) return
    this.longestSilenceMs = Math.max(this.longestSilenceMs, at - (this.#lastOutputAt ?? at))
    this.#lastOutputAt = at
  }

  /** Waits until no more outputs arrive. */
  async #untilQuiet(signal: AbortSignal): Promise<void> {
    let heard = -1
    while (heard !== this.stream.count) {
      heard = this.stream.count
      await sleep(5 * settleMs, undefined, { signal })
    }
  }

  #memberSettings(
    { members, intake, sink }: Places,
    own: Pick<MemberSettings, 'secret' | 'hangAfterMs' | 'windowMs' | 'arbiter' | 'unitFolder'>,
  ): { a: MemberSettings; b: MemberSettings } {
    const common = { heartbeatMs: undefined, ...own, members, sink }
    return {
      a: { ...common, member: 'a', intake: intake.a },
      b: { ...common, member: 'b', intake: intake.b },
    }
  }

  /** Rate-limits the timeline: a primary reports every refusal of an output. */
  #isShown(kind: string): boolean {
    const at = performance.now()
    const isShown = at - (this.#shownAt.get(kind) ?? -Infinity) > sameLineMs
    if (isShown) this.#shownAt.set(kind, at)
    return isShown
  }

  /** A primary starved of CPU inside a frame looks hung, so a valid record can be skipped too. */
  #onSkipped(seq: number): void {
    this.#skipped.add(seq)
    if (this.source.inserted.includes(seq)) return
    this.problems.push(`valid record ${seq} was skipped`)
  }

  #onEvent(member: MemberId, event: MemberEvent): void {
    const kind = event.type === 'trouble' ? `${member} ${event.code}` : undefined
    if (kind === undefined || this.#isShown(kind)) this.#timeline.event(member, event)
    const at = performance.now()
    this.events.push({ member, at, event })
    if (event.type === 'exit') this.#suspecting.delete(member)
    if (event.type === 'verdict') {
      // `process-gone` is final: no `alive` verdict follows it.
      const isOver = event.verdict === 'alive' || event.verdict === 'process-gone'
      if (isOver) this.#suspecting.delete(member)
      else this.#suspecting.add(member)
    }
    // After a new pairing, any suspicion concerned a former process and is never retracted.
    const isPaired = event.type === 'mode' && event.mode === 'paired'
    const standsBy = event.type === 'role' && event.role === 'standby'
    if (isPaired || standsBy) this.#suspecting.delete(member)
    if (['role', 'mode', 'verdict'].includes(event.type)) this.#changedAt = at
    if (this.events.length > maxEvents) this.events.splice(0, maxEvents / 2)
    if (event.type === 'skipped') this.#onSkipped(event.seq)
    const { fault } = this
    if (event.type === 'switchover' && fault) fault.tookMs = event.tookMs
    if (event.type === 'switchover-refused' && fault) fault.refusals += 1
    if (event.type === 'takeover') {
      this.takeovers++
      this.gates.onTakeover(event.epoch, event.inDoubt)
    }
    const isFatal = event.type === 'trouble' && fatalCodes.includes(event.code)
    // A split brain explains the other codes.
    const isBroken = event.type === 'trouble' && event.code.startsWith('ERR_HOTPAIR_INVARIANT')
    if (isBroken || (isFatal && !this.isSplit)) {
      this.problems.push(`member ${member}: ${event.code} ${event.message}`)
    }
    if (event.type === 'exit' && !event.isExpected) {
      this.failure.abort(
        new Error(`the process of member ${member} exited unexpectedly: ${event.how}`),
      )
    }
  }
}

type RecordedEventOf<Type extends MemberEvent['type']> = RecordedEvent & {
  readonly event: Extract<MemberEvent, { type: Type }>
}

interface Places {
  readonly members: MemberSettings['members']
  readonly intake: { readonly a: Address; readonly b: Address }
  readonly sink: Address
}

function secretOf(seed: number): string {
  return `known to nobody else: ${seed}`
}

/** Starts the arbiter in its own namespace if there is a network, otherwise on loopback. */
async function arbiterOf(
  { arbiter = 'none', network, seed }: StageSettings,
  { intake }: Places,
): Promise<RealArbiter | undefined> {
  if (arbiter === 'none') return undefined
  const where =
    network === undefined
      ? { host: '127.0.0.1', port: await freePorts(2, [intake.a.port - 2, intake.b.port - 2]) }
      : { host: network.arbiter, port: arbiterPort }
  const launch = network?.launch.c ?? []
  return RealArbiter.open({ kind: arbiter, pair: 'demo', secret: secretOf(seed), launch, ...where })
}

const arbiterPort = 7500

/** Beside the ports of the links, which are 7400 and 7401. */
const intakePort = 7410

async function inside(network: Namespaces, sinkPort: number): Promise<Places> {
  const intakeOf = (member: MemberId) => ({ host: network.hostOf(member), port: intakePort })
  const intake = { a: intakeOf('a'), b: intakeOf('b') }
  return { members: network.members, intake, sink: { host: network.world, port: sinkPort } }
}

async function onOneHost(sinkPort: number): Promise<Places> {
  const a = await freePorts(3, [])
  const b = await freePorts(3, [a])
  const members = { a: [`127.0.0.1:${a}`], b: [`127.0.0.1:${b}`] }
  const intake = { a: onLoopback(a + 2), b: onLoopback(b + 2) }
  return { members, intake, sink: onLoopback(sinkPort) }
}

/** Repeats the flights. The strings are shared, so an hour of records needs little memory. */
function recordsOf(count: number): string[] {
  const all = loadRecords(flights())
  return Array.from({ length: count }, (_, index) => all[index % all.length] ?? '')
}

/** Filters out poison and skipped records. `skipped` may grow during the iteration. */
export function* processedRecords(
  records: Iterable<string>,
  skipped: ReadonlySet<number>,
): Generator<string> {
  let seq = 0
  for (const record of records) {
    seq++
    if (record !== poison && !skipped.has(seq)) yield record
  }
}
