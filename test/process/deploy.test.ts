// suite: integration, alone
/** The procedures of docs/UPGRADING.md with `hotpair run`, under traffic. */

import t from 'tap'
import { jsonLines } from '../compat/support.js'
import { eventually } from '../support/timing.js'
import { BankClients, bank, createDeployment, token } from './bank.js'

t.jobs = 2

const reports = (kind) => (status) => status.problems.some((problem) => problem.kind === kind)

t.test('a version that changes every reply is deployed and rolled back', async (t) => {
  const pair = await createDeployment(t)
  const clients = new BankClients(t, pair)
  const first = pair.module
  await pair.startWitness()
  await pair.startBoth()
  const finish = await clients.startCalling()
  const { primary, standby } = await pair.roles()
  await clients.untilAnswered()

  pair.module = pair.write('second.mjs', bank(2))
  await pair.restart(standby, { flags: ['--quiet'] })
  t.match(await pair.untilStatus(standby, reports('results-differ')), { role: 'loading' })
  await pair.untilReady(standby)
  t.same(await clients.depositOverHttp(standby), { result: 1 }, 'the primary answers for its peer')
  await eventually(() => pair.running[standby].err.includes('"deposit"'), 'a warning with --quiet')
  await pair.stop('witness')
  await pair.untilStatus(standby, reports('arbiter-unreachable'))
  t.equal(await pair.probe(standby, '/readyz'), 503, 'it could not get back in sync')
  t.equal(await pair.probe(primary, '/readyz'), 200)
  await pair.startWitness()
  await pair.untilReady(standby)
  await pair.restart(primary)
  await clients.untilAnswered()
  t.equal(clients.answers.at(-1), 2)

  pair.module = first
  await pair.roll()
  await finish()
  t.same(
    clients.answers.filter((answer, at) => answer !== clients.answers[at - 1]),
    [1, 2, 1],
    'one version answers at a time',
  )
  t.notOk(pair.faultCodes.includes('ERR_HOTPAIR_DIVERGED'))

  const last = await pair.roles()
  await pair.stop('witness')
  await pair.untilStatus(last.standby, reports('arbiter-unreachable'))
  t.equal(
    await pair.probe(last.standby, '/readyz'),
    200,
    'the same code needs no arbiter for a stop',
  )
  await pair.kill(last.standby)
  await pair.untilStatus(last.primary, ({ peer }) => peer.condition !== 'alive')
  t.equal(await pair.probe(last.primary, '/readyz'), 503, 'the primary waits for the arbiter')
  await pair.startWitness()
  await pair.untilReady(last.primary)
  t.same(await clients.depositOverHttp(last.primary), { result: 1 })
})

// One pair serves for both changes, because starting processes takes most of the time.
t.test('a witness is added and moved while the token is rotated', async (t) => {
  const pair = await createDeployment(t)
  const clients = new BankClients(t, pair)
  const next = 'fake-next-token-of-the-clients'
  await pair.startBoth()
  const finishOld = await clients.startCalling()
  const { primary, standby } = await pair.roles()

  pair.settings.service.token = next
  await pair.stop(standby)
  pair.start(standby)
  const isUnusable = reports('standby-unusable')
  await pair.untilStatus(standby, (status) => status.role === 'standby' && isUnusable(status))
  t.equal(await pair.probe(standby, '/readyz'), 503, 'a standby with only the new token')
  t.equal((await pair.untilStatus(primary, isUnusable)).readiness.isReady, false)

  pair.settings.service.token = [token, next]
  await pair.startWitness('first')
  await pair.roll()
  await finishOld()

  const finishNew = await clients.startCalling(next)
  pair.settings.service.token = next
  await pair.startWitness('second')
  await pair.roll()
  await pair.stop('first')
  t.match(await clients.depositOverHttp(primary, token), { code: 'ERR_HOTPAIR_UNAUTHORIZED' })

  const last = await pair.roles()
  await pair.untilStatus(last.primary, ({ readiness }) => readiness.isReady)
  await pair.kill(last.primary)
  await finishNew()
  const records = jsonLines(pair.running.second.out).filter(({ type }) => type === 'record')
  t.equal(records.at(-1).record.primary, last.standby, 'the second witness granted the failover')
})
