/** The schedule and the judge of a nemesis run with `--service`, without processes. */

import t from 'tap'
import { createRandom } from '../../../examples/demo/random.js'
import { isDamage, isPartition, mayCrashLastCopy, schedule, serviceFaults } from './faults.js'
import { judge } from './judge.js'

function roundsOf(seed, count) {
  const rounds = schedule(serviceFaults(true), { random: createRandom(seed), windowMs: 500 })
  return Array.from({ length: count }, () => rounds.next().value)
}
const namesOf = ({ steps }) => steps.map(({ name }) => name)

t.test('a seed fixes the schedule, which has every fault', async (t) => {
  t.same(roundsOf(7, 50), roundsOf(7, 50))
  t.notSame(roundsOf(7, 50), roundsOf(8, 50))
  t.same(
    [...new Set(roundsOf(7, 70).map(({ name }) => name))].sort(),
    serviceFaults(true).toSorted(),
  )
})

t.test('an overlap has two or three faults that need no operator', async (t) => {
  const overlaps = roundsOf(1, 1_000).filter(({ name }) => name === 'overlap')
  const all = (holds, what) =>
    t.same(
      overlaps.filter((round) => !holds(round)),
      [],
      what,
    )
  t.same([...new Set(overlaps.map(({ steps }) => steps.length))].sort(), [2, 3])
  all(({ steps: [one, two] }) => two.atMs <= one.lastsMs, 'the second begins during the first')
  all((round) => !namesOf(round).slice(1).join().includes('wipe'), 'a wipe comes first')
  all((round) => !namesOf(round).some(isDamage), 'damaged files have a running peer')
  all((round) => namesOf(round).filter(isPartition).length <= 1, 'at most one network fault')
})

t.test('one kill, or a pause, excuses no loss', async (t) => {
  const mayLose = (...names) => mayCrashLastCopy({ steps: names.map((name) => ({ name })) })
  t.notOk(mayLose('kill') || mayLose('wipe') || mayLose('kill', 'arbiter-killed'))
  t.notOk(mayLose('stop', 'close-both', 'cut'))
  t.ok(mayLose('kill-both') && mayLose('close-standby', 'kill'))
})

/** Operations one after the other, at the times 10, 20 and so on. */
const inTurn = (...operations) =>
  operations.map((each, index) => {
    const at = 10 * (index + 1)
    return { began: at, beganAt: at, ended: at + 1, endedAt: at + 1, ...each }
  })

t.test('an undone call is a loss, except within a loss window', async (t) => {
  const operations = inTurn(
    { id: 'x', value: 1 },
    { id: 'y', value: 2 },
    { value: 2 },
    { value: 1 },
  )
  t.match(judge(operations, ['x'], []), { lost: 1, excused: 0, violations: [/^y was answered/] })
  t.match(judge(operations, ['x'], [{ from: 25, until: 35 }]), { lost: 1, excused: 0 })
  const excused = { lost: 0, excused: 1, duplicated: 0, violations: [] }
  t.same(judge(operations, ['x'], [{ from: 15, until: 35 }]), excused)
})

t.test('a loss window excuses neither a repeat nor any failure but an eviction', async (t) => {
  const windows = [{ from: 0, until: 100 }]
  t.match(judge(inTurn({ id: 'x', value: 1 }), ['x', 'x'], windows), {
    duplicated: 1,
    violations: [/twice/],
  })
  const failing = (code) => inTurn({ id: 'x', code, outcome: 'unknown' })
  t.same(judge(failing('ERR_HOTPAIR_EVICTED'), [], windows).violations, [])
  t.equal(judge(failing('ERR_HOTPAIR_EVICTED'), [], []).violations.length, 1)
  t.equal(judge(failing('ERR_HOTPAIR_CLOSED'), [], windows).violations.length, 1)
})
