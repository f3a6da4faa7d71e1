/** The procedures of docs/UPGRADING.md with `hotpair run`, under traffic. */

import t from 'tap'
import { enterScratchFolder, secret, writeJson } from '../compat/support.js'
import { eventually } from '../member/support.js'
import { hotpair } from './commands.js'
import { DeployedPair, token } from './deployed-pair.js'

t.setTimeout(300_000)
enterScratchFolder()

const options = { timeout: 120_000 }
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
})

t.test('a witness is added and moved, and then grants a failover', options, async (t) => {
  const pair = await DeployedPair.create(t, 'witnesses')
  await pair.startBoth()
  const finish = await pair.startCalling()
  for (const name of ['first', 'second']) {
    await pair.useWitness(name)
    await pair.roll()
  }
  await pair.stop('first')

  const { primary, standby } = await pair.roles()
  await pair.untilStatus(primary, ({ readiness }) => readiness.isReady)
  await pair.stop(primary, 'SIGKILL')
  await finish()
  const { arbiter } = pair.settings
  const file = writeJson('record.json', { pair: 'bank', secret, arbiter })
  const { out } = await hotpair(t, ['record', '--config', file])
  t.equal(JSON.parse(out).primary, standby, 'the second witness has recorded it')
})

t.test(
  'a token is rotated, and a standby with only the new one is unusable',
  options,
  async (t) => {
    const pair = await DeployedPair.create(t, 'tokens')
    const next = 'fake-next-token-of-the-clients'
    await pair.startBoth()
    const finishOld = await pair.startCalling()
    const { primary, standby } = await pair.roles()

    pair.token = next
    await pair.stop(standby)
    pair.start(standby)
    const isUnusable = reports('standby-unusable')
    await pair.untilStatus(standby, (status) => status.role === 'standby' && isUnusable(status))
    t.equal(await pair.probe(standby, '/readyz'), 503)
    t.equal((await pair.untilStatus(primary, isUnusable)).readiness.isReady, false)

    pair.token = [token, next]
    await pair.roll()
    await finishOld()
    const finishNew = await pair.startCalling(next)
    pair.token = next
    await pair.roll()
    await finishNew()
    t.match(await pair.depositOverHttp(primary, token), { code: 'ERR_HOTPAIR_UNAUTHORIZED' })
  },
)
