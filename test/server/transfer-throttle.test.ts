/** The throttle of a page transfer that the primary's writes have outrun. */

import t from 'tap'
import { TransferThrottle } from '#lib/server/transfer/throttle.js'
import { HandClock } from '../peer/hand-clock.js'

t.test('pages slow the primary only while they are leaving', async (t) => {
  const clock = new HandClock()
  const throttle = new TransferThrottle({ clock, unacknowledgedBytes: 1_000, ackTimeoutMs: 500 })
  let sentBytes = 0
  throttle.beginPages(0, () => sentBytes)
  clock.move(100)
  throttle.pagesOutrun(399)
  throttle.beginPages(0, () => sentBytes)
  t.ok(throttle.isThrottled(1))
  clock.move(500)
  t.notOk(throttle.isThrottled(10_000), 'the follower has stalled')
  sentBytes += 4_096
  clock.move(10)
  t.notOk(throttle.isThrottled(10_010), 'the frames of the stall are not made up for')
  t.ok(throttle.isThrottled(10_011))
})
