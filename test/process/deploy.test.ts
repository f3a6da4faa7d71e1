/** The procedures of docs/UPGRADING.md with `hotpair run`, under traffic. */

import t from 'tap'
import { enterScratchFolder, jsonLines } from '../compat/support.js'
import { eventually } from '../member/support.js'
import { DeployedPair, token } from './bank.js'

t.setTimeout(300_000)
t.jobs = 2
enterScratchFolder()

const options = { timeout: 300_000 }
const reports = (kind) => (status) => status.problems.some((problem) => problem.kind === kind)

t.test('a version that changes every reply is deployed and rolled back', options, async (t) => {
  const pair = await DeployedPair.create(t, 'versions')
  await pair.useWitness('witness')
  await pair.startBoth()
  const finish = await pair.startCalling()
  const { primary, standby } = await pair.roles()
  await pair.untilAnswered()

  pair.factor = 2
  await pair.restart(standby, '--quiet')
  t.match(await pair.untilStatus(standby, reports('results-differ')), { role: 'loading' })
  await pair.untilReady(standby)
  t.same(await pair.depositOverHttp(standby), { result: 1 }, 'the primary answers for its peer')
  await eventually(() => pair.running[standby].err.includes('"deposit"'), 'a warning with --quiet')
  await pair.stop('witness')
  await pair.untilStatus(standby, reports('arbiter-unreachable'))
  t.equal(await pair.probe(standby, '/readyz'), 503, 'it could not get back in sync')
  t.equal(await pair.probe(primary, '/readyz'), 200)
  await pair.resumeWitness('witness')
  await pair.untilReady(standby)
  await pair.restart(primary)
  await pair.untilAnswered()
  t.equal(pair.answers.at(-1), 2)

  pair.factor = 1
  await pair.roll()
  await finish()
  t.same(
    pair.answers.filter((answer, at) => answer !== pair.answers[at - 1]),
    [1, 2, 1],
    'one version answers at a time',
  )
  t.notOk(pair.faults.includes('ERR_HOTPAIR_DIVERGED'))

  const last = await pair.roles()
  await pair.stop('witness')
  await pair.untilStatus(last.standby, reports('arbiter-unreachable'))
  t.equal(
    await pair.probe(last.standby, '/readyz'),
    200,
    'the same code needs no arbiter for a stop',
  )
  await pair.stop(last.standby, 'SIGKILL')
  await pair.untilStatus(last.primary, ({ peer }) => peer.condition !== 'alive')
  t.equal(await pair.probe(last.primary, '/readyz'), 503, 'the primary waits for the arbiter')
  await pair.resumeWitness('witness')
  await pair.untilReady(last.primary)
  t.same(await pair.depositOverHttp(last.primary), { result: 1 })
})

// One pair serves for both changes, because starting processes takes most of the time.
t.test('a witness is added and moved while the token is rotated', options, async (t) => {
  const pair = await DeployedPair.create(t, 'settings')
  const next = 'fake-next-token-of-the-clients'
  await pair.startBoth()
  const finishOld = await pair.startCalling()
  const { primary, standby } = await pair.roles()

  pair.token = next
  await pair.stop(standby)
  pair.start(standby)
  const isUnusable = reports('standby-unusable')
  await pair.untilStatus(standby, (status) => status.role === 'standby' && isUnusable(status))
  t.equal(await pair.probe(standby, '/readyz'), 503, 'a standby with only the new token')
  t.equal((await pair.untilStatus(primary, isUnusable)).readiness.isReady, false)

  pair.token = [token, next]
  await pair.useWitness('first')
  await pair.roll()
  await finishOld()

  const finishNew = await pair.startCalling(next)
  pair.token = next
  await pair.useWitness('second')
  await pair.roll()
  await pair.stop('first')
  t.match(await pair.depositOverHttp(primary, token), { code: 'ERR_HOTPAIR_UNAUTHORIZED' })

  const last = await pair.roles()
  await pair.untilStatus(last.primary, ({ readiness }) => readiness.isReady)
  await pair.stop(last.primary, 'SIGKILL')
  await finishNew()
  const records = jsonLines(pair.running.second.out).filter(({ type }) => type === 'record')
  t.equal(records.at(-1).record.primary, last.standby, 'the second witness granted the failover')
})
