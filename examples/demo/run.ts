/**
 * One run of the demo: starts the source, the sink and both members, injects faults, and evaluates
 * the result.
 *
 * The source and the sink run in this process, and each member in its own. The run ends when all
 * records are accepted, all faults are over and all expected outputs have arrived, or when it
 * fails. In either case all its processes are stopped.
 */

import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { MemberId } from 'hotpair'
import { type Fault, type Pace, runFaults } from './faults.js'
import { type FaultName, faultKinds, hasSwitchover } from './injectors.js'
import { evaluateRun, outputGapOf, type RunLog, type RunResult, round } from './judge.js'
import { type MemberEvent, Members } from './members.js'
import type { MemberSettings } from './messages.js'
import { freePorts, onLoopback } from './ports.js'
import { createRandom, type Random } from './random.js'
import {
  expectedOutputsAsync,
  operatorOptions,
  pageAt,
  restartAfterDelay,
  type ServedPair,
  type Serving,
} from './serving.js'
import { Sink } from './sink.js'
import { Source } from './source.js'
import { type Print, Timeline } from './timeline.js'

export interface RunSettings {
  readonly records: readonly string[]
  /**
   * The oracle's outputs for `records`, without poison records. If undefined, they are computed at
   * the end, for a stream that may be stopped early.
   */
  readonly expected: readonly string[] | undefined
  readonly rate: number
  readonly faults: readonly FaultName[]
  readonly pace: Pace
  readonly heartbeatMs: number | undefined
  readonly windowMs: number | undefined
  readonly hangAfterMs: number | undefined
  readonly unit?: 'embedded' | 'process'
  readonly seed: number
  /** The module that each member process runs. Default: `member.js`. */
  readonly program?: URL
  /** The timeout of each wait for a member. */
  readonly timeoutMs?: number
  /** Set for `--serve`. */
  readonly serving?: Serving | undefined
}

/** A run fails after this long without an accepted record or a delivered output. */
const stallSeconds = 45
/**
 * The first fault waits for this many outputs. The default records produce no output for 473 ms
 * before output 533, and that gap should not be attributed to a fault.
 */
const warmupOutputs = 560
/** How long to wait for surplus outputs after the last expected one. */
const settleMs = 200
/** No fault starts this close to the end, so that the last one can finish in time. */
const quietEndMs = 1200

/** hotpair's default. */
const defaultHangAfterMs = 500
/** Errors that fail a run even if the output is correct. */
export const fatalCodes: readonly string[] = [
  'ERR_HOTPAIR_DIVERGED',
  'ERR_HOTPAIR_INVARIANT',
  'ERR_HOTPAIR_PROCESS_THREW',
  // A gap in the input sequence means that an accepted input was lost.
  'ERR_HOTPAIR_INPUT_GAP',
  // A killed arbiter keeps its record, and a slow one must not appear to have lost it.
  'ERR_HOTPAIR_ARBITER_RECORD',
]

/** Runs the demo once. Failures are part of the result; it rejects if `signal` aborts. */
export async function run(
  settings: RunSettings,
  print: Print,
  signal: AbortSignal,
): Promise<RunResult> {
  const context = await setUp(settings, print)
  const watchdog = watchProgress(context, settings)
  try {
    await runStream(context, settings, AbortSignal.any([signal, context.failure.signal]))
  } catch (error) {
    signal.throwIfAborted()
    const reason = context.failure.signal.aborted ? context.failure.signal.reason : error
    context.problems.push(messageOf(reason))
  } finally {
    clearInterval(watchdog)
    // Cancels pending restarts.
    context.failure.abort(new Error('the run is over'))
    context.source.close()
    context.members.end()
    context.sink.close()
    const { folder } = context
    if (folder !== undefined) await rm(folder, { recursive: true, force: true, maxRetries: 3 })
  }
  return evaluateRun(context, context.expected ?? [])
}

/** The components of one run, and what it has recorded. */
interface RunContext extends RunLog {
  readonly timeline: Timeline
  readonly random: Random
  readonly members: Members
  readonly faults: Fault[]
  readonly problems: string[]
  /** Aborted, with the reason, when the run cannot continue. */
  readonly failure: AbortController
  /** A temporary folder, removed after the run. */
  readonly folder: string | undefined
  readonly pages: ServedPair['pages']
  expected: readonly string[] | undefined
}

async function setUp(settings: RunSettings, print: Print): Promise<RunContext> {
  const { records, rate, seed, program, timeoutMs, expected, serving } = settings
  const { heartbeatMs, windowMs, hangAfterMs } = settings
  const random = createRandom(seed)
  const timeline = new Timeline(print)
  const faults: Fault[] = []
  const unplanned: { at: number; verdict: string; inDoubt: number }[] = []
  const skipped = new Set<number>()
  const problems: string[] = []
  const failure = new AbortController()
  const sink = new Sink((note) => timeline.log('sink', note))
  const sinkAddress = onLoopback(await sink.listen())
  // Four ports a member: heartbeats, replication, intake and status page.
  const a = await freePorts(4, [])
  const b = await freePorts(4, [a])
  // Even seeds set a secret, which enables TLS. Odd seeds use plain TCP.
  const secret = seed % 2 === 0 ? `no secret at all: ${seed}` : undefined
  const links = { a: [`127.0.0.1:${a}`], b: [`127.0.0.1:${b}`] }
  const { folder, unitFolder, storageOf } = createFolder(settings)
  const timing = { heartbeatMs, windowMs, hangAfterMs }
  const common = { members: links, sink: sinkAddress, secret, ...timing, unitFolder }
  const settingsOf = (member: MemberId, port: number, peerPort: number): MemberSettings => ({
    ...common,
    member,
    intake: onLoopback(port + 2),
    storage: storageOf(member),
    operator: serving && operatorOptions(serving, port + 3, peerPort + 3),
  })
  const memberSettings = { a: settingsOf('a', a, b), b: settingsOf('b', b, a) }

  function onUnexpectedExit(member: MemberId, how: string): void {
    if (serving === undefined) {
      return failure.abort(new Error(`the process of member ${member} exited unexpectedly: ${how}`))
    }
    const restart = restartAfterDelay(members, members[member], failure.signal)
    restart.catch((error) => failure.abort(error))
  }

  function onEvent(member: MemberId, event: MemberEvent): void {
    timeline.event(member, event)
    if (event.type === 'trouble' && fatalCodes.includes(event.code)) {
      problems.push(`member ${member}: ${event.code} ${event.message}`)
    }
    if (event.type === 'exit' && !event.isExpected) onUnexpectedExit(member, event.how)
    if (event.type === 'skipped') skipped.add(event.seq)
    const fault = faults.at(-1)
    if (event.type === 'switchover' && fault && hasSwitchover(fault.name)) {
      fault.tookMs = event.tookMs
    }
    if (event.type === 'switchover-refused' && fault) fault.refusals += 1
    if (event.type !== 'takeover') return
    // When both members are stopped, one may outlive its peer for a moment.
    if (fault?.until === Infinity && faultKinds[fault.name].target === 'both') return
    const { verdict } = event
    const inDoubt = event.inDoubt.length
    const isExpected = fault?.until === Infinity && causesTakeover(fault.name)
    if (isExpected && fault.takeover === undefined) fault.takeover = { verdict, inDoubt }
    else unplanned.push({ at: performance.now(), verdict, inDoubt })
  }

  const members = new Members({ settings: memberSettings, onEvent, program, timeoutMs })
  const addresses = [memberSettings.a.intake, memberSettings.b.intake]
  const source = new Source({ name: `demo-${seed}`, records, rate, addresses })
  const seconds = (records.length / rate).toFixed(1)
  timeline.log('main', `replaying ${records.length} records over ${seconds} s (seed ${seed})`)
  timeline.log('main', `replication uses ${secret === undefined ? 'plain TCP' : 'TLS 1.3'}`)
  const log = { seed, source, sink, faults, unplanned, skipped, problems }
  const pages = { a: pageAt(a + 3), b: pageAt(b + 3) }
  return { ...log, timeline, random, members, failure, folder, pages, expected }
}

/** For the units' sockets and the members' storage, if the run has either. */
function createFolder({ unit, faults }: RunSettings) {
  const hasStorage = faults.some((name) => faultKinds[name].target === 'both')
  const isNeeded = unit === 'process' || hasStorage
  const folder = isNeeded ? mkdtempSync(join(tmpdir(), 'hp-demo-')) : undefined
  // Only 'always' keeps every accepted record through a SIGKILL of both.
  const sync = faults.includes('power-cut') ? 'always' : 'interval'
  const storageOf = (member: MemberId) =>
    hasStorage ? ({ folder: `${folder}/${member}`, sync } as const) : undefined
  return { folder, unitFolder: unit === 'process' ? folder : undefined, storageOf }
}

function causesTakeover(name: FaultName): boolean {
  return faultKinds[name].target === 'primary' && name !== 'switchover' && name !== 'unit-kill'
}

async function runStream(
  context: RunContext,
  settings: RunSettings,
  signal: AbortSignal,
): Promise<void> {
  const { timeline, members, source, sink, random, faults } = context
  const { faults: selected, pace, hangAfterMs = defaultHangAfterMs } = settings
  await Promise.all([members.park(members.a, signal), members.park(members.b, signal)])
  members.open(members.a)
  members.open(members.b)
  source.start()
  timeline.log('main', 'starting members a and b and the input stream')
  settings.serving?.until({ pages: context.pages, members }).then(
    () => source.stop(),
    (error) => context.failure.abort(error),
  )
  // The second condition lets faults start for inputs that produce few outputs.
  const isUnderWay = () =>
    sink.delivered.length >= warmupOutputs || source.accepted >= settings.records.length / 4
  await until(() => isUnderWay() || source.remainingMs === 0, signal)
  const hasTimeLeft = () => source.remainingMs > quietEndMs
  const onFault = (fault: Fault) => {
    faults.push(fault)
    const { name, member } = fault
    timeline.log('main', `FAULT ${name}: ${faultKinds[name].description} ${member}`)
  }
  const onOver = (fault: Fault) => {
    const silenceMs = outputGapOf(sink, fault, context.expected?.length ?? Infinity)
    const tookMs = round(fault.until - fault.at)
    if (fault.isMissed) timeline.log('main', 'fault not counted: the standby was out of sync')
    timeline.log('main', `in sync again after ${tookMs} ms; longest output gap ${silenceMs} ms`)
  }
  const parts = { random, members, source, hasTimeLeft, onFault, onOver, signal }
  const plan = { selected, pace, hangAfterMs, ...parts }
  await Promise.all([abortable(signal, source.finished), runFaults(plan)])
  timeline.log('main', 'all records accepted')
  if (selected.length > 0 && faults.length === 0) {
    timeline.log('main', 'the stream ended before the first fault; lower --rate to see a failover')
  }
  const replayed = source.produced - source.inserted.length
  const expected =
    context.expected ?? (await expectedOutputsAsync(settings.records.slice(0, replayed)))
  context.expected = expected
  await until(() => sink.delivered.length >= expected.length, signal)
  await sleep(settleMs, undefined, { signal })
  const warning = members.a.settings.storage ? '' : '; expect an ERR_HOTPAIR_LAST_COPY warning'
  timeline.log('main', `closing both members${warning}`)
  const primary = members.primary ?? members.a
  await members.close(members.peerOf(primary), signal)
  await members.close(primary, signal)
}

/** Fails a run that stalls. There is no total deadline: the host may be slower than `rate`. */
function watchProgress(context: RunContext, settings: RunSettings): NodeJS.Timeout {
  const { source, sink, failure } = context
  let previous = 0
  let idleSeconds = 0
  return setInterval(() => {
    const progress = source.accepted + sink.delivered.length
    // A served run computes its expected outputs after the last record.
    const isComputing = context.expected === undefined && source.remainingMs === 0
    idleSeconds = progress > previous || isComputing ? 0 : idleSeconds + 1
    previous = progress
    if (idleSeconds >= stallSeconds) failure.abort(new Error(describeStall(context, settings)))
  }, 1000)
}

function describeStall(context: RunContext, { records }: RunSettings): string {
  const { source, sink, members, expected = [] } = context
  return (
    `the run made no progress for ${stallSeconds} s: ` +
    `${source.accepted} of ${records.length} records accepted, ` +
    `${sink.delivered.length} of ${expected.length} outputs delivered; ${members.describe()}`
  )
}

async function until(condition: () => boolean, signal: AbortSignal): Promise<void> {
  while (!condition()) await sleep(5, undefined, { signal })
}

/** Settles like `promise`, but rejects as soon as `signal` aborts. */
function abortable<T>(signal: AbortSignal, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    signal.addEventListener('abort', () => reject(signal.reason), { once: true })
    promise.then(resolve, reject)
  })
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
