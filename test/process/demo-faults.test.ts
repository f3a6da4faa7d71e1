// suite: full
/**
 * Tests the demo's faults and evaluation against `small-pair.ts`, a minimal pair with optional
 * bugs. The correct version must pass and the bugs must show. `demo.test.ts` tests hotpair itself.
 */

import t from 'tap'
import { fastPace } from '../../examples/demo/faults.js'
import type { FaultName } from '../../examples/demo/injectors.js'
import type { RunResult } from '../../examples/demo/judge.js'
import { expectedOutputs } from '../../examples/demo/oracle.js'
import { flights, loadRecords } from '../../examples/demo/records.js'
import { run } from '../../examples/demo/run.js'

const all = loadRecords(flights())

interface Trial {
  readonly flaw?: string
  readonly faults: readonly FaultName[]
  readonly rate?: number
  readonly count: number
}

async function trial({ flaw = '', faults, rate = 5000, count }: Trial): Promise<RunResult> {
  const records = all.slice(0, count)
  const expected = expectedOutputs(records)
  Object.assign(process.env, { SMALL_PAIR_FLAW: flaw })
  const lines: string[] = []
  const defaults = { heartbeatMs: undefined, windowMs: undefined, hangAfterMs: undefined }
  const clock = { ...defaults, timeoutMs: 30_000 }
  const program = new URL('small-pair.js', import.meta.url)
  const settings = { records, expected, rate, faults, pace: fastPace, seed: 3, program }
  const signal = new AbortController().signal
  const result = await run({ ...settings, ...clock }, (line) => lines.push(line), signal)
  if (flaw === '' && !result.isPerfect) t.comment(lines.join('\n'))
  return result
}

// The minimal pair has no failure detector, so only kills apply.
const kills = ['kill', 'restart', 'kill-standby'] as const

t.test('a correct pair survives every kind of kill', { timeout: 120_000 }, async (t) => {
  const result = await trial({ faults: kills, count: 75_000 })
  t.strictSame(result.problems, [])
  t.ok(result.isPerfect)
  t.ok(result.takeovers.length > 0)
  t.ok(result.takeovers.length + result.standbyFaults.length >= 3, 'each fault was injected')
  for (const { silenceMs } of [...result.takeovers, ...result.standbyFaults]) {
    t.ok(silenceMs > 0, `${silenceMs} ms`)
  }
})

t.test('the receiver drops confirmed outputs that a pair sends again', async (t) => {
  const result = await trial({ flaw: 'repeats', faults: ['kill'], count: 40_000 })
  t.ok(result.counts.known > 100, `${result.counts.known} known`)
  t.ok(result.isPerfect, 'the deduplicated stream is unchanged')
})

t.test('an output with different bytes fails the run', async (t) => {
  const result = await trial({ flaw: 'other-bytes', faults: [], rate: 20_000, count: 15_000 })
  t.match(result, { identical: false, lost: 0, isPerfect: false })
})
