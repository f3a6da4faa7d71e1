// suite: integration, timed
/**
 * Runs the demo with stub members instead of a pair: one that works alone, one that is stuck and
 * one that exits.
 *
 * The source and the sink must cope with them, and the result must state what went wrong.
 * `demo.test.ts` tests a real pair.
 */

import t from 'tap'
import { fastPace } from '../../examples/demo/faults.js'
import { expectedOutputs } from '../../examples/demo/oracle.js'
import { flights, loadRecords } from '../../examples/demo/records.js'
import { runJson, runSummary, runsJson } from '../../examples/demo/report.js'
import { type RunSettings, run } from '../../examples/demo/run.js'
import { eventually } from '../support/timing.js'

/** Also covers the startup of a member process, which can be slow on a busy machine. */
const timeoutMs = 15_000

const program = new URL('lone-member.js', import.meta.url)
const records = loadRecords(flights()).slice(0, 20_000)
const expected = expectedOutputs(records)
const never = new AbortController().signal

const settings: RunSettings = {
  records,
  expected,
  rate: 20_000,
  faults: [],
  pace: fastPace,
  heartbeatMs: undefined,
  windowMs: undefined,
  hangAfterMs: undefined,
  seed: 1,
  program,
}

t.test('a run without faults passes although one member is stuck', async (t) => {
  const lines: string[] = []
  const result = await run(settings, (line) => lines.push(line), never)
  t.strictSame(result.problems, [])
  t.ok(result.isPerfect)
  t.match(JSON.parse(runJson(result)), {
    frames: 20_000,
    outputs: expected.length,
    lost: 0,
    duplicated: 0,
    reordered: 0,
    inDoubt: 0,
    identical: true,
    seed: 1,
    takeovers: { length: 0 },
    standbyFaults: { length: 0 },
    unitFaults: { length: 0 },
    switchovers: { length: 0 },
  })
  t.ok(lines.some((line) => / a +role: PRIMARY in epoch 1 /.test(line)))
})

t.test('a pair that does not survive a fault fails with a reason', async (t) => {
  const short = { ...settings, rate: 5000, faults: ['kill'] as const, timeoutMs }
  const result = await run(short, () => {}, never)
  t.notOk(result.isPerfect)
  t.notOk(result.identical)
  t.ok(result.lost > 0)
  t.match(result.problems.join(), /member b is primary after kill of a\); a is gone, b is standby/)
  t.match(runSummary(result), /Result: FAIL/)
  t.match(JSON.parse(runsJson([result])), { runs: 1, perfect: 0, imperfectSeeds: [1] })
})

t.test('a wrong oracle is noticed', async (t) => {
  const wrong = expected.with(500, 'something else')
  const result = await run({ ...settings, expected: wrong }, () => {}, never)
  t.notOk(result.isPerfect)
  t.match(result, { identical: false, lost: 0, duplicated: 0, reordered: 0 })
})

t.test('an interrupted run rejects with its reason and leaves no process', async (t) => {
  const interrupt = new AbortController()
  const reason = new Error('ended by test')
  const running = run({ ...settings, rate: 5000 }, () => {}, interrupt.signal)
  interrupt.abort(reason)
  await t.rejects(running, reason)
  const isLeft = () => process.getActiveResourcesInfo().includes('ProcessWrap')
  await eventually(() => !isLeft(), 'no process is left')
})

t.test('a member that exits unexpectedly fails the run with a reason', async (t) => {
  const short = { ...settings, program: new URL('brief-member.js', import.meta.url) }
  const result = await run(short, () => {}, never)
  t.notOk(result.isPerfect)
  t.match(result.problems, [/the process of member [ab] exited unexpectedly: exit code 3/])
})
