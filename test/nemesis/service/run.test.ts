// suite: integration, timed
/** A short nemesis run with a service, storage and a witness, as real processes on loopback. */

import t from 'tap'
import { nemesis } from '../command.js'
import { serviceFaults } from './faults.js'

t.test('no answered call is lost', { timeout: 300_000 }, async (t) => {
  // A stall on a busy machine may cause a takeover, which is harmless: only calls are judged.
  // The seed begins with a kill of both, overlaps clean stops with a pause, and puts back an old disk.
  const args = '--service --minutes 0.25 --seed 3604 --window 1000 --hang-after 5000'.split(' ')
  const { code, output } = await nemesis([...args, '--faults', serviceFaults(false).join()])
  if (code !== 0) t.comment(output)
  t.equal(code, 0)
  const summary = JSON.parse(output.trimEnd().split('\n').at(-1))
  t.match(summary, { lost: 0, duplicated: 0, violations: { length: 0 } })
  t.ok(
    summary.faults > 0 && summary.outputs > 0,
    `${summary.faults} rounds, ${summary.outputs} answers`,
  )
})
