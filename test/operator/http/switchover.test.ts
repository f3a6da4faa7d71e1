/**
 * How long nobody ruled is part of what a switchover took, also where the event loop stands still
 * between its end and the answer.
 */

import t from 'tap'
import { EventLog } from '#lib/operator/event-log.js'
import { Switching } from '#lib/operator/http/switchover.js'
import { systemClock } from '#lib/runtime/clock.js'
import { instant } from '#lib/util/branded.js'
import { echo, openPair, soon } from '../../member/support.js'

t.test('a late answer makes the silence no longer', async (t) => {
  const { first } = await openPair(t, echo)
  let lateMs = 0
  first.on('switchover', () => {
    lateMs = 1_000
  })
  const clock = { ...systemClock, now: () => instant(systemClock.now() + lateMs) }
  const parts = { other: undefined, clock }
  const switching = new Switching({ member: first, id: 'a' }, new EventLog(first, 'a'), parts)
  const { tookMs = 0, silentMs = 0 } = await soon(switching.begin({}, undefined), 'b rules')
  t.ok(silentMs > 0 && silentMs <= tookMs, `${silentMs} ms of ${tookMs} ms`)
})
