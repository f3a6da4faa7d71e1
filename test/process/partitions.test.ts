// suite: full
/**
 * Network faults between real hosts: one network namespace per member, two links between them, and
 * a separate wire from each to the source and the sink.
 *
 * With `arbiter: 'none'`, a full partition may cause a split brain (docs/FAILURE-MODEL.md). One
 * primary then yields and reports its orphans. The source offers its inputs to both members, so the
 * deduplicated stream still equals that of one uninterrupted process. No lesser fault may promote
 * the standby.
 *
 * With CI_LONG=1, each fault lasts three times as long, and a member is stopped for 60 s, not 10 s.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { type ArbiterKind, whyNoArbiter } from '../nemesis/arbiters.js'
import { type NetworkFaultName, networkFaults } from '../nemesis/faults.js'
import { type NetworkFaultResult, runNetworkFault } from '../nemesis/network-fault.js'
import { Stage } from '../nemesis/stage.js'
import { Namespaces, whyNoNamespaces } from './netns/namespaces.js'

// Members must not inherit the modules that the test runner preloads.
process.env['NODE_OPTIONS'] = ''
const isLong = process.env['CI_LONG'] === '1'
const why = whyNoNamespaces()
const stopMs = isLong ? 60_000 : 10_000
/** How often to retry stopping the primary if the standby was out of sync at that moment. */
const maxAttempts = 4
/**
 * On a busy machine, a member or the wires program may stall for a second between two flaps, which
 * makes 1.6 s of silence. The window is longer, so that only network faults count.
 */
const windowMs = 2_000
/** A fault shorter than the window could not cause a verdict, even if it dropped every packet. */
const faultMs = 2 * windowMs

t.setTimeout(isLong ? 900_000 : 300_000)
t.jobs = 3

interface World {
  readonly seed: number
  readonly arbiter?: 'none' | ArbiterKind
}

/** Runs `body` against a pair in sync on its own hosts, then checks the output stream. */
async function withPair(
  t: Test,
  { seed, arbiter = 'none' }: World,
  body: (stage: Stage, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const lines: string[] = []
  const network = await Namespaces.open(seed, arbiter !== 'none')
  const parts = { unit: 'embedded', windowMs, hangAfterMs: 3_000, network, arbiter } as const
  const print = (line: string) => void lines.push(line)
  const stage = await Stage.open({ seed, rate: 500, seconds: 600, ...parts, print })
  try {
    const { signal } = stage.failure
    await stage.start(signal)
    await body(stage, signal)
    stage.source.stop()
    await stage.finish(signal)
    t.same(stage.stream.flaws, [], 'the stream is that of one uninterrupted process')
    t.same(stage.gates.offences, [], 'no output passed a closed gate')
    t.same(stage.problems, [], 'no problem was reported')
    t.ok(stage.stream.count > 0, `${stage.stream.count} outputs`)
  } finally {
    if (!t.passing()) t.comment(lines.join('\n'))
    stage.close()
    network.close()
  }
}

/** No role or mode changed and there was no verdict. Under overload the standby may lag. */
function assertUnchanged(t: Test, result: NetworkFaultResult): void {
  const { changes, verdicts, isOverloaded } = result
  if (isOverloaded) assertPrimaryKept(t, result)
  else t.same({ changes, verdicts }, { changes: [], verdicts: [] }, 'nothing has changed')
}

/** The primary kept its role. The standby may have lost sync and rejoined. */
function assertPrimaryKept(
  t: Test,
  { before, after, promoted, verdicts, isOverloaded }: NetworkFaultResult,
): void {
  t.equal(after, before, 'the primary is unchanged')
  t.same(
    [...new Set(promoted)].filter((member) => member !== before),
    [],
    'the standby was never promoted',
  )
  // A member starved of CPU rightly gets the verdict `hung`.
  const isOfNetwork = (verdict: string) => !(isOverloaded && verdict.endsWith(' hung'))
  t.same(verdicts.filter(isOfNetwork), [], 'no failure was detected')
  if (isOverloaded) t.comment('the machine was overloaded')
}

/** The primary kept its role, and the data connection moved to the second link. */
function assertDataMoved(t: Test, result: NetworkFaultResult): void {
  assertPrimaryKept(t, result)
  t.not(result.data.after, result.data.before, 'the data goes over the other link')
}

/** One member is primary afterwards, and its peer has resynced from it. */
function assertRecovered(t: Test, result: NetworkFaultResult): void {
  const { after, changes, silenceMs, bothRuled, orphans } = result
  const yielded = after === 'a' ? 'b' : 'a'
  t.ok(changes.includes(`${yielded} loading`), `${yielded} has resynced: ${changes.join(', ')}`)
  t.ok(changes.some((change) => change.endsWith(' primary') || change.endsWith(' solo')))
  const primaries = bothRuled ? 'two primaries' : 'one primary'
  t.comment(
    `${silenceMs} ms of silence; ${primaries}, and ${orphans} frames were lost with a state`,
  )
}

interface Case {
  readonly fault: NetworkFaultName
  readonly proves: string
  /** Default: `faultMs`. */
  readonly ms?: number
  readonly check: (t: Test, result: NetworkFaultResult) => void
}

/** Runs the faults one after another against the same pair. */
async function runCases(t: Test, cases: readonly Case[], world: World): Promise<void> {
  await withPair(t, world, async (stage, signal) => {
    for (const { fault, proves, ms = faultMs, check } of cases) {
      const lastsMs = isLong ? 3 * ms : ms
      t.ok(lastsMs >= faultMs, 'the fault outlasts the detection window')
      const result = await runNetworkFault(stage, fault, { lastsMs, signal })
      await t.test(`${networkFaults[fault].description}: ${proves}`, async (t) => {
        check(t, result)
        t.same(stage.gates.offences, [], 'no output passed a closed gate')
        t.comment(`in sync after ${result.tookMs} ms, silent for ${result.silenceMs} ms`)
      })
    }
  })
}

const commonFaults: readonly Case[] = [
  { fault: 'cut-link', proves: 'nothing happens', check: assertUnchanged },
  { fault: 'double', proves: 'nothing counts twice', check: assertUnchanged },
  { fault: 'reorder', proves: 'order is not needed', check: assertUnchanged },
  { fault: 'loss', proves: 'one heartbeat per window is enough', check: assertPrimaryKept },
  { fault: 'delay', proves: 'a delay is not a failure', check: assertPrimaryKept },
  { fault: 'flap', proves: 'no silence lasts a window', check: assertPrimaryKept },
  { fault: 'cut-data-link', proves: 'the data is moved', ms: 6_000, check: assertDataMoved },
  {
    fault: 'black-hole',
    proves: 'heartbeats without data prevent a takeover',
    check: assertPrimaryKept,
  },
]

const cuts: readonly Case[] = [
  {
    fault: 'cut',
    proves: 'a split brain is resolved',
    check: assertRecovered,
  },
  { fault: 'unplug', proves: 'a split brain is resolved', check: assertRecovered },
  { fault: 'deaf-standby', proves: 'it takes over, and the pair recovers', check: assertRecovered },
  { fault: 'deaf-primary', proves: 'it continues, and the pair recovers', check: assertRecovered },
  { fault: 'cut-world-standby', proves: 'nothing changes', check: assertUnchanged },
  { fault: 'cut-world-primary', proves: 'it stays primary and waits', check: assertUnchanged },
]

/** Either member may be primary afterwards. A former primary must have resynced. */
function assertOnePrimary(
  t: Test,
  { before, after, changes, silenceMs }: NetworkFaultResult,
): void {
  const moved = after === before ? 'the primary is unchanged' : 'the standby took over'
  if (after !== before)
    t.ok(changes.includes(`${before} loading`), 'the former primary has resynced')
  t.comment(`${moved}; ${silenceMs} ms of silence; ${changes.join(', ')}`)
}

/** The primary continued without its standby. */
function assertPrimaryContinued(t: Test, result: NetworkFaultResult): void {
  const { before, after, promoted } = result
  t.equal(after, before, 'the primary is unchanged')
  t.notOk(
    promoted.some((member) => member !== before),
    'the standby was never promoted',
  )
}

/** The standby took over, and the former primary resynced from it. */
function assertTakeover(t: Test, { before, after, changes }: NetworkFaultResult): void {
  t.not(after, before, 'the standby took over')
  t.ok(changes.includes(`${before} loading`), changes.join(', '))
}

/** With an arbiter, no partition causes a split brain, and losing only the arbiter is harmless. */
const arbitrated: readonly Case[] = [
  { fault: 'arbiter-killed', proves: 'nothing happens', check: assertUnchanged },
  { fault: 'arbiter-slow', proves: 'nothing happens', check: assertUnchanged },
  { fault: 'arbiter-cut-standby', proves: 'nothing happens', check: assertUnchanged },
  { fault: 'arbiter-cut-primary', proves: 'nothing happens', check: assertUnchanged },
  { fault: 'cut', proves: 'one member is primary', check: assertOnePrimary },
  { fault: 'deaf-standby', proves: 'one member is primary', check: assertOnePrimary },
  { fault: 'deaf-primary', proves: 'one member is primary', check: assertOnePrimary },
  { fault: 'alone-standby', proves: 'the primary goes on', check: assertPrimaryContinued },
  { fault: 'alone-primary', proves: 'the standby takes over', ms: 5_500, check: assertTakeover },
  { fault: 'cut-slowly', proves: 'one member is primary', ms: 5_500, check: assertOnePrimary },
  { fault: 'cut-all', proves: 'there is no split brain', check: assertOnePrimary },
]

const skip = why ?? false

t.test('common network faults cause no takeover', { skip, buffered: true }, async (t) => {
  await runCases(t, commonFaults, { seed: 1 })
})

t.test('partitions between members and from clients', { skip, buffered: true }, async (t) => {
  await runCases(t, cuts, { seed: 2 })
})

t.test('a stopped primary, a slow link, a busy machine', { skip, buffered: true }, async (t) => {
  await withPair(t, { seed: 3 }, async (stage, signal) => {
    const stopped = `a primary is stopped for ${stopMs / 1000} s`
    await t.test(`${stopped}: the standby takes over and stays primary`, async (t) =>
      stop(t, stage, signal),
    )
    await t.test('a state transfer over 1 Mbit/s does not block heartbeats', async (t) =>
      transferSlowly(t, stage, signal),
    )
    await t.test('four processes that hog CPU and memory cause no takeover', async (t) =>
      overload(t, stage, signal),
    )
  })
})

for (const arbiter of ['witness', 'etcd'] as const) {
  const whyNot = skip || whyNoArbiter(arbiter) || false
  t.test(
    `by ${arbiter}: no partition causes a split brain`,
    { skip: whyNot, buffered: true },
    (t) => runCases(t, arbitrated, { seed: arbiter === 'etcd' ? 5 : 4, arbiter }),
  )
}

/** The standby takes over after one window. The resumed primary sees the new epoch and resyncs. */
async function stop(t: Test, stage: Stage, signal: AbortSignal): Promise<void> {
  const { members } = stage
  for (let attempt = 1; attempt <= maxAttempts; attempt++) {
    await members.until(() => members.isPaired, 'paired', signal)
    const stopped = members.primary ?? members.a
    const successor = members.peerOf(stopped)
    const at = performance.now()
    stopped.child?.kill('SIGSTOP')
    try {
      const isDecided = () => ['primary', 'loading', 'fenced'].includes(successor.role)
      await members.until(isDecided, 'the standby changes role', signal)
      // On a busy machine the standby may have lost sync before the stop, and cannot take over.
      if (successor.role !== 'primary') continue
      t.ok(performance.now() - at > windowMs * 0.9, 'not before the window is over')
      const verdicts = stage.since(at, 'takeover').map(({ event }) => event.verdict)
      t.same(verdicts, ['unreachable'])
      await sleep(stopMs - (performance.now() - at), undefined, { signal })
    } finally {
      stopped.child?.kill('SIGCONT')
    }
    await members.until(() => members.isPaired, 'paired again', signal)
    t.equal(members.primary, successor, 'there is no failback')
    stage.gates.checkLateOutputs()
    return
  }
  t.fail(`the standby was out of sync in all ${maxAttempts} attempts`)
}

/** The state transfer and the replication stream share a slow link with the heartbeats. */
async function transferSlowly(t: Test, stage: Stage, signal: AbortSignal): Promise<void> {
  const { members, network } = stage
  const primary = members.primary ?? members.a
  const standby = members.peerOf(primary)
  await network?.set(['link0', 'link1'], 'both', { kbits: 1_000, queueMs: 200 })
  await members.kill(standby, signal)
  await members.park(standby, signal)
  members.open(standby)
  await members.until(() => members.isPaired, 'paired over a narrow link', signal)
  t.equal(members.primary, primary, 'the primary is unchanged')
  await network?.heal()
}

/** Competition for CPU and memory delays the members, but must not cause a takeover. */
async function overload(t: Test, stage: Stage, signal: AbortSignal): Promise<void> {
  const { members } = stage
  const { primary } = members
  const hog = fileURLToPath(new URL('programs/hog.js', import.meta.url))
  const at = performance.now()
  const hogs: ChildProcess[] = [1, 2, 3, 4].map(() =>
    spawn(process.execPath, [hog, 'memory'], { stdio: ['pipe', 'ignore', 'inherit'] }),
  )
  try {
    await sleep(isLong ? 10_000 : 2_000, undefined, { signal })
  } finally {
    for (const each of hogs) each.kill('SIGKILL')
  }
  await members.until(() => members.isPaired, 'paired', signal)
  t.equal(members.primary, primary, 'the primary is unchanged')
  t.same(stage.since(at, 'takeover'), [], 'there was no takeover')
}
