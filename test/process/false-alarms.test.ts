// suite: full
/**
 * No false takeover on an overloaded machine: a 30 ms window, all CPUs busy, event loops blocked
 * for 200 ms, and bursts of garbage.
 *
 * Heartbeats have their own thread, silence counts only while the receiver runs, and `hangAfterMs`
 * is 500, so none of this may cause a takeover. `FALSE_ALARM_SECONDS` sets the duration.
 */

import { fork } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { createRandom } from '../../examples/demo/random.js'
import { Driver, type MemberProcess } from './driver.js'

const { FALSE_ALARM_SECONDS = '60', FALSE_ALARM_SEED = '1' } = process.env
const seconds = Number(FALSE_ALARM_SECONDS)
const random = createRandom(Number(FALSE_ALARM_SEED))
const hog = fileURLToPath(new URL('./programs/hog.js', import.meta.url))

t.setTimeout((seconds + 120) * 1000)

const heartbeatMs = 10
const windowMs = 30
const hangAfterMs = 500
/** Two fifths of `hangAfterMs`: long, but not a hang. */
const blockMs = 200

async function requestDelays(driver: Driver, nodes: readonly MemberProcess[]): Promise<void> {
  for (const node of nodes) {
    node.delays = undefined
    node.send({ type: 'delays' })
  }
  await driver.until(() => nodes.every(({ delays }) => delays !== undefined), 'both answer')
}

/** How often a member's heartbeat thread woke so late that its peer heard nothing for a window. */
function silences({ delays }: MemberProcess): number {
  const late = delays?.beats.buckets.filter(({ belowMs }) => belowMs > windowMs - heartbeatMs)
  return (late ?? []).reduce((sum, { count }) => sum + count, 0)
}

/**
 * Counts the verdicts on `found` that no stall of the host explains: of its heartbeat thread for a
 * window, or of its event loop for `hangAfterMs`. One late heartbeat excuses one verdict.
 */
function falseAlarms(events: MemberProcess['events'], found: MemberProcess): number {
  const count = (verdict: string) =>
    events.filter((event) => event.type === 'verdict' && event.verdict === verdict).length
  const hasHung = (found.delays?.loopMs ?? 0) > 0.8 * hangAfterMs
  const unexplained = Math.max(0, count('unreachable') - silences(found))
  return unexplained + count('process-gone') + (hasHung ? 0 : count('hung'))
}

t.test(`no false alarm in ${seconds} s`, async (t) => {
  const driver = await Driver.open(t, { heartbeatMs, windowMs, hangAfterMs, warmup: true })
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  const nodes = [primary, standby]
  await requestDelays(driver, nodes)
  const before = nodes.map(({ events }) => events.length)
  const hogs = Array.from({ length: availableParallelism() }, () => fork(hog, { stdio: 'ignore' }))
  t.teardown(() => {
    for (const child of hogs) child.kill('SIGKILL')
  })
  const end = Date.now() + seconds * 1000
  let stalls = 0
  while (Date.now() < end) {
    for (const node of nodes) {
      if (random.next() < 0.5) continue
      const type = random.next() < 0.5 ? 'block' : 'litter'
      node.send({ type, milliseconds: blockMs })
      stalls += 1
    }
    driver.feed(10)
    // Blocks must not overlap, because they would add up to a longer one.
    await sleep(random.between(1.5 * blockMs, 3 * blockMs))
  }
  for (const child of hogs) child.kill('SIGKILL')
  await driver.untilAll()
  t.comment(`${stalls} blocks and storms of ${blockMs} ms each`)
  const events = nodes.map(({ events }, index) => events.slice(before[index]))
  await requestDelays(driver, nodes)
  t.equal(falseAlarms(events[0] ?? [], standby), 0, 'the primary has raised no false alarm')
  t.equal(falseAlarms(events[1] ?? [], primary), 0, 'nor has the standby')
  // Any other event is the consequence of a verdict.
  if (events.flat().some(({ type }) => type === 'verdict')) {
    t.comment(`held up by the host: ${JSON.stringify(events)}`)
    // A heartbeat thread that depended on the event loop would be late at every stall.
    const late = silences(primary) + silences(standby)
    t.ok(late < Math.max(2, stalls / 2), `${late} heartbeats a window late, not one per stall`)
  } else t.same(events, [[], []], 'neither member has changed anything')
  t.same(driver.delivered, driver.expected, 'the stream is that of one uninterrupted process')
})
