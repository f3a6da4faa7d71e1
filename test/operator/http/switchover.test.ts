// suite: integration
/** `silentMs` stays within `tookMs`, even if the event loop stalls before the response. */

import t from 'tap'
import { EventLog } from '#lib/operator/event-log.js'
import { SwitchoverHandler } from '#lib/operator/http/switchover.js'
import { systemClock } from '#lib/runtime/clock.js'
import { instant } from '#lib/util/branded.js'
import { echo, openPair } from '../../member/support.js'
import { soon } from '../../support/timing.js'

t.test('a late answer makes the silence no longer', async (t) => {
  const { first } = await openPair(t, echo)
  let lateMs = 0
  first.on('switchover', () => {
    lateMs = 1_000
  })
  const clock = { ...systemClock, now: () => instant(systemClock.now() + lateMs) }
  const parts = { member: first, eventLog: new EventLog(first, 'a'), peerClient: undefined, clock }
  const handler = new SwitchoverHandler(parts)
  const { tookMs = 0, silentMs = 0 } = await soon(handler.run({}, undefined), 'b is primary')
  t.ok(silentMs > 0 && silentMs <= tookMs, `${silentMs} ms of ${tookMs} ms`)
})
