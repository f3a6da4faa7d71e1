// suite: integration, timed
/**
 * Upgrades the demo's application from version 1 to 2 and back while the stream runs, following
 * docs/UPGRADING.md with real processes.
 */

import t from 'tap'
import { fastPace } from '../../examples/demo/faults.js'
import { flights, loadRecords } from '../../examples/demo/records.js'
import { run } from '../../examples/demo/run.js'
import { timing } from '../support/timing.js'

/** The stream ends with the second upgrade; its records last for much longer. */
const rate = 500

t.test('from version 1 to 2 and back, without affecting the output', async (t) => {
  const records = loadRecords(flights())
  const lines: string[] = []
  const linesWith = (pattern: RegExp) => lines.filter((line) => pattern.test(line))
  let end = () => {}
  const ended = new Promise<void>((resolve) => {
    end = resolve
  })
  const print = (line: string) => {
    lines.push(line)
    if (linesWith(/in sync again after/).length === 2) end()
  }
  const clock = { heartbeatMs: undefined, windowMs: timing.windowMs, hangAfterMs: undefined }
  const stream = { records, expected: undefined, rate, serving: { until: () => ended } }
  const settings = { ...stream, ...clock, faults: ['upgrade'] as const, pace: fastPace, seed: 7 }
  const result = await run(settings, print, new AbortController().signal)
  const { standbyFaults: upgrades, takeovers, problems, isPerfect } = result
  t.ok(isPerfect, 'the output is identical', isPerfect ? {} : { problems, lines })
  t.ok(upgrades.length >= 2, `${upgrades.length} upgrades: there and back`)
  t.same(takeovers, [], 'there was no takeover')
  t.same(linesWith(/process exited: (?!exit code 0)/), [], 'every process was closed')
  for (const { silenceMs } of upgrades) t.comment(`longest output gap: ${silenceMs} ms`)
})
