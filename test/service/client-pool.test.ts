/** The health of a pair whose clients use all of `maxClients`. */

import { connect } from 'hotpair/client'
import t from 'tap'
import { judge } from '#lib/health/verdict.js'
import { eventually } from '../support/timing.js'
import { openServers } from './support.js'

t.test('a full pool is a warning, and only a refusal puts the pair at risk', async (t) => {
  const { primary } = await openServers(t, { init: () => ({}), commands: {} }, { maxClients: 1 })
  const open = () => connect({ endpoints: [primary.address] })
  const health = () => {
    const status = primary.member.status()
    return [judge([status]).state, ...status.problems.map(({ kind }) => kind)].join()
  }
  const client = await open()
  t.equal(health(), 'ok,clients-full')
  await t.rejects(open(), { code: 'ERR_HOTPAIR_TOO_MANY_CLIENTS' })
  t.equal(health(), 'at-risk,clients-full,clients-refused')
  await client.close()
  await eventually(() => health() === 'ok', 'the slot is free')
})
