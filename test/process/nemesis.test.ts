// suite: full
/**
 * Runs the nemesis briefly from its command line and checks its exit code and JSON summary.
 *
 * `npm run nemesis` is for long runs, and `test/nemesis` tests the checks themselves.
 */

import t from 'tap'
import { nemesis } from '../nemesis/command.js'
import { whyNoNamespaces } from './netns/namespaces.js'

t.test('a short run has no violation', async (t) => {
  const faults = whyNoNamespaces() === undefined ? 'kill,cut,loss' : 'kill,stop-standby'
  // Long timeouts, so that a member starved of CPU is not taken for hung or dead.
  const times = ['--hang-after', '3000', '--window', '1500']
  // No faults occur in the warm-up, about four seconds, or in the last four seconds.
  const args = ['--minutes', '0.3', '--seed', '1', ...times, '--faults', faults]
  const { code, output } = await nemesis(args)
  if (code !== 0) t.comment(output)
  t.equal(code, 0)
  const line = JSON.parse(output.trimEnd().split('\n').at(-1) ?? '')
  const zero = { lost: 0, duplicated: 0, twoOpenGates: 0, violations: { length: 0 } }
  t.match(line, { minutes: 0.3, ...zero })
  t.ok(line.faults >= 1, `${line.faults} faults`)
  t.ok(line.outputs > 1_000, `${line.outputs} outputs`)
})

t.test('an invalid argument prints an error and the usage', async (t) => {
  const { code, output } = await nemesis(['--minutes', 'ten'])
  t.equal(code, 2)
  t.match(output, /--minutes must be a number from 0.1 to 120, not ten\n\nUsage: npm run nemesis/)
})
