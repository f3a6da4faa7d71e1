// suite: integration
/** Which events the status takes from the event log. */

import { EventEmitter } from 'node:events'
import t from 'tap'
import { PairError } from '#lib/api/errors.js'
import { EventLog } from '#lib/operator/event-log.js'

t.test('results that differ between versions are not kept as a divergence', async (t) => {
  const member = new EventEmitter()
  const log = new EventLog(member, 'b')
  const loseSync = (code) => {
    member.emit('fault', { type: 'fault', error: new PairError(code, 'a difference') })
    member.emit('resync', { type: 'resync', member: 'b', reason: 'divergence' })
  }
  loseSync('ERR_HOTPAIR_RESULTS_DIFFER')
  t.equal(log.latest.resync, undefined)
  t.equal(log.last, 2, 'both events are listed')
  loseSync('ERR_HOTPAIR_DIVERGED')
  t.equal(log.latest.resync?.reason, 'divergence')
})
