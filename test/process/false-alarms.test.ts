/**
 * No false takeover on a machine that is busy beyond reason: window 30 ms, both processors taken by
 * others, event loops that stand still for 200 ms, and storms of garbage.
 *
 * Beats come from a thread of their own and silence is counted in the listener's own time, so none
 * of this is a reason to take over; `hangAfterMs` is 500. `FALSE_ALARM_SECONDS` sets how long.
 */

import { fork } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { createRandom } from '../../examples/demo/random.js'
import { Outside, type Party } from './outside.js'

const { FALSE_ALARM_SECONDS = '60', FALSE_ALARM_SEED = '1' } = process.env
const seconds = Number(FALSE_ALARM_SECONDS)
const random = createRandom(Number(FALSE_ALARM_SEED))
const hog = fileURLToPath(new URL('./programs/hog.js', import.meta.url))

t.setTimeout((seconds + 120) * 1000)

const heartbeatMs = 10
const windowMs = 30
const hangAfterMs = 500
/** Of `hangAfterMs` two fifths: long, and no reason to act. */
const blockMs = 200

async function askDelays(outside: Outside, parties: readonly Party[]): Promise<void> {
  for (const party of parties) {
    party.delays = undefined
    party.send({ type: 'delays' })
  }
  await outside.until(() => parties.every(({ delays }) => delays !== undefined), 'both answer')
}

/** How often its beat thread woke so late that the other one had heard nothing for a window. */
function silences({ delays }: Party): number {
  const late = delays?.beats.buckets.filter(({ belowMs }) => belowMs > windowMs - heartbeatMs)
  return (late ?? []).reduce((sum, { count }) => sum + count, 0)
}

/**
 * What `told` names as found lost, and the host did not hold up: a beat thread for a window, or an
 * event loop for `hangAfterMs`. One late beat excuses one finding.
 */
function falseAlarms(told: Party['told'], found: Party): number {
  const count = (verdict: string) =>
    told.filter((event) => event.type === 'verdict' && event.verdict === verdict).length
  const hasHung = (found.delays?.loopMs ?? 0) > 0.8 * hangAfterMs
  const unexplained = Math.max(0, count('unreachable') - silences(found))
  return unexplained + count('process-gone') + (hasHung ? 0 : count('hung'))
}

t.test(`none in ${seconds} s`, async (t) => {
  const outside = await Outside.open(t, { heartbeatMs, windowMs, hangAfterMs })
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(50)
  const parties = [primary, standby]
  await askDelays(outside, parties)
  const before = parties.map(({ told }) => told.length)
  const hogs = Array.from({ length: availableParallelism() }, () => fork(hog, { stdio: 'ignore' }))
  t.teardown(() => {
    for (const child of hogs) child.kill('SIGKILL')
  })
  const end = Date.now() + seconds * 1000
  let harms = 0
  while (Date.now() < end) {
    for (const party of parties) {
      if (random.next() < 0.5) continue
      const type = random.next() < 0.5 ? 'block' : 'litter'
      party.send({ type, milliseconds: blockMs })
      harms += 1
    }
    outside.feed(10)
    // One after the other: two at once would be a longer one.
    await sleep(random.between(1.5 * blockMs, 3 * blockMs))
  }
  for (const child of hogs) child.kill('SIGKILL')
  await outside.untilAll()
  t.comment(`${harms} blocks and storms of ${blockMs} ms each`)
  const told = parties.map(({ told }, index) => told.slice(before[index]))
  await askDelays(outside, parties)
  t.equal(falseAlarms(told[0] ?? [], standby), 0, 'the primary has lost nobody who lived')
  t.equal(falseAlarms(told[1] ?? [], primary), 0, 'nor has the standby')
  // What else is told follows from a finding.
  if (told.flat().some(({ type }) => type === 'verdict')) {
    t.comment(`held up by the host: ${JSON.stringify(told)}`)
    // A beat thread that had to wait for its event loop would be late at every harm.
    const late = silences(primary) + silences(standby)
    t.ok(late < Math.max(2, harms / 2), `${late} beats a window late, and not one at every harm`)
  } else t.same(told, [[], []], 'neither member has changed anything')
  t.same(outside.handedOn, outside.expected, 'the stream is that of one uninterrupted process')
})
