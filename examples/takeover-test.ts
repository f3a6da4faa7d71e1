/**
 * Failover tests for an application, using `hotpair/testing` and the Node.js test runner. The whole
 * pair runs in this process in virtual time, so each test takes milliseconds.
 *
 *   node --test build-dev/examples/takeover-test.js
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { type SimulatedPair, simulatePair } from 'hotpair/testing'
import { makeApp, type State } from './tank.js'

/** The commands that the valve has received, after deduplication. */
function commands(pair: SimulatedPair<State>): readonly string[] {
  return pair.outputs('valve').map(({ data }) => Buffer.from(data).toString())
}

test('killing the primary loses no input and duplicates no output', async () => {
  const pair = await simulatePair({ app: makeApp, seed: 7 })
  const first = pair.primary
  assert.ok(first)
  for (let level = 1; level <= 90; level += 1) pair.feed(String(level))
  pair.kill(first)
  for (let level = 91; level <= 120; level += 1) pair.feed(String(level))
  await pair.until(() => pair.primary !== undefined && pair.primary !== first)
  pair.start(first)
  // Waits until the pair is in sync, then checks that nothing was lost and nothing diverged.
  await pair.assertWhole()
  assert.deepEqual(commands(pair), ['close at 100'])
  assert.equal(pair.state('a')?.level, 120)
  assert.deepEqual(pair.state('a'), pair.state('b'))
})

test('a command that the receiver refused is delivered after the takeover', async () => {
  const pair = await simulatePair({ app: makeApp })
  const first = pair.primary
  assert.ok(first)
  pair.refuse('valve')
  pair.feed('100')
  await pair.advance(50)
  assert.deepEqual(commands(pair), [])
  pair.kill(first)
  pair.accept('valve')
  await pair.until(() => commands(pair).length === 1)
  assert.notEqual(pair.outputs('valve')[0]?.member, first)
})

test('a hung primary is replaced, and sends nothing when it resumes', async () => {
  const pair = await simulatePair({ app: makeApp, hangAfterMs: 200 })
  const first = pair.primary
  assert.ok(first)
  pair.hang(first, 1_000)
  pair.feed('100')
  await pair.until(() => pair.primary !== first && commands(pair).length === 1, 400)
  await pair.assertWhole()
  assert.equal(pair.role(first), 'standby')
})

test('the timer that reopens the valve survives a restart of the primary', async () => {
  const pair = await simulatePair({ app: makeApp })
  pair.feed('100')
  await pair.until(() => commands(pair).length === 1)
  pair.restart(pair.primary ?? 'a')
  await pair.until(() => pair.isPaired)
  await pair.advance(10 * 60_000)
  await pair.assertWhole()
  assert.deepEqual(commands(pair), ['close at 100', 'open at 100'])
})
