// suite: full
/**
 * A former primary sends nothing new when it resumes after being stopped through a takeover.
 *
 * Heartbeats of 10 ms and a window of 30 ms are the tightest timing allowed, so the last output of
 * the old epoch is close to the first of the new one. Each output that the resumed process sends in
 * its old epoch must:
 *
 * - have begun before the stop, except for one that had passed the gate but not entered `deliver`;
 * - be listed as in doubt by the takeover;
 * - have the same bytes as the new primary's output of that number, and be dropped by the receiver
 *   as known or stale.
 *
 * The whole stream must equal that of one uninterrupted process. `ZOMBIE_ROUNDS` sets the number of
 * rounds.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { createRandom } from '../../examples/demo/random.js'
import { type Arrival, Driver, type MemberProcess } from './driver.js'

const { ZOMBIE_ROUNDS = '200', ZOMBIE_SEED = '1' } = process.env
const rounds = Number(ZOMBIE_ROUNDS)
const random = createRandom(Number(ZOMBIE_SEED))

t.setTimeout(60_000 + rounds * 1_000)

/** The range covers resuming during the takeover and after the gate has closed for good. */
const asleepMs = [0, 60] as const

interface Counts {
  fenced: number
  late: number
  begunAwake: number
}

// Waits until the pair is in sync, and returns the primary first. Any stall of 30 ms counts as a
// failure here, so the roles can change at any time.
async function untilInSync(
  driver: Driver,
  pair: readonly [MemberProcess, MemberProcess],
): Promise<[MemberProcess, MemberProcess]> {
  const [a, b] = pair
  const leads = (one: MemberProcess, other: MemberProcess) =>
    one.mode === 'paired' && other.role === 'standby'
  await driver.until(() => leads(a, b) || leads(b, a), 'the pair is in sync')
  return leads(a, b) ? [a, b] : [b, a]
}

// One round: stops the busy primary, resumes it after the takeover, and returns its late outputs.
// Returns undefined if the standby's heartbeat thread also stalled for longer than its gate. The
// standby then must not take over (docs/PROTOCOL.md), and the primary continues.
async function stopAndResume(
  driver: Driver,
  zombie: MemberProcess,
  other: MemberProcess,
): Promise<Arrival[] | undefined> {
  const epoch = Math.max(...zombie.all('role').map((event) => event.epoch))
  const takeovers = other.all('takeover').length
  driver.feed(20)
  await sleep(random.between(0, 4))
  zombie.child.kill('SIGSTOP')
  driver.feed(20)
  const hasTakenOver = () => other.all('takeover').length > takeovers
  await driver.until(() => hasTakenOver() || other.role === 'fenced', 'the standby takes over')
  await sleep(random.between(...asleepMs))
  const since = driver.arrivals.length
  const wokenAt = Date.now()
  zombie.child.kill('SIGCONT')
  driver.feed(20)
  if (!hasTakenOver()) {
    await untilInSync(driver, [zombie, other])
    return undefined
  }
  await untilInSync(driver, [zombie, other])
  await driver.untilAll()
  const outputs = driver.arrivals.slice(since)
  return outputs
    .filter(({ pid, output }) => pid === zombie.pid && output.epoch <= epoch)
    .map((arrival) => ({
      ...arrival,
      at: arrival.at - wokenAt,
      begunAt: arrival.begunAt - wokenAt,
    }))
}

t.test(`${rounds} times, with heartbeats of 10 ms and a window of 30 ms`, async (t) => {
  const driver = await Driver.open(t, { heartbeatMs: 10, windowMs: 30, warmup: true })
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  const counts: Counts = { fenced: 0, late: 0, begunAwake: 0 }
  for (let round = 1; round <= rounds; round++) {
    const [zombie, other] = await untilInSync(driver, [primary, standby])
    const outputs = await stopAndResume(driver, zombie, other)
    if (outputs === undefined) {
      counts.fenced += 1
      round -= 1
      if (counts.fenced > rounds / 4) throw new Error('this machine is too busy for 30 ms')
      continue
    }
    const doubted = new Set(other.last('takeover')?.inDoubt.map(({ number }) => number))
    const awake = outputs.filter(({ begunAt }) => begunAt >= 0)
    const unlisted = outputs.filter(({ output }) => !doubted.has(output.number))
    const fresh = outputs.filter(
      ({ verdict, output: { number, data } }) =>
        !['known', 'stale'].includes(verdict.type) ||
        Buffer.from(data).toString() !== driver.expected[number - 1],
    )
    counts.late += outputs.length
    counts.begunAwake += awake.length
    if (awake.length > 1) t.fail(`round ${round}: ${awake.length} outputs begun when woken`)
    if (unlisted.length > 0) t.fail(`round ${round}: not listed as in doubt`, { unlisted })
    if (fresh.length > 0) t.fail(`round ${round}: differs from the stream`, { fresh })
  }
  t.comment(`${rounds} rounds: ${JSON.stringify(counts)}`)
  t.ok(counts.begunAwake <= rounds / 20, `${counts.begunAwake} begun when woken`)
  t.same(driver.delivered, driver.expected, 'the stream is that of one uninterrupted process')
  t.same(driver.forks, [], 'no number was given twice')
})
