/**
 * A mirror that lags when it takes over: what its primary has sent is not sent again, however much
 * more it is than the outbox holds.
 */

import t from 'tap'
import type { PairError } from '#lib/api/errors.js'
import type { App } from '#lib/api/options.js'
import { coreInputsFromServer } from '#lib/assembly/core-inputs.js'
import { VersionComparison } from '#lib/server/mixed-version.js'
import { Replica } from '#lib/server/replica/replica.js'
import { SoloLog } from '#lib/server/replica/solo-log.js'
import { Standby } from '#lib/server/standby.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { openReferenceOutbox } from '#lib/sim/outbox.js'
import { referenceSnapshot } from '#lib/sim/snapshot.js'
import { epochOf, historyId, incarnationOf } from '#lib/util/branded.js'
import { crc32c } from '#lib/wire/crc32c.js'

const epoch = epochOf(101)
const outboxBytes = 2_097_152
const bytes = 40_000
const lag = 100
/** Outputs that the primary has sent, one a frame. */
const sentCount = 95

const app: App<null> = {
  init: () => null,
  process: (_state, { frameNo }, ctx) => ctx.send(Buffer.alloc(bytes, frameNo)),
  deliver: () => {},
}

t.test('what was sent of the frames that it holds is passed over', (t) => {
  const clock = new VirtualClock()
  const faults: string[] = []
  const events = {
    ...coreInputsFromServer(incarnationOf(1n), () => {}),
    fault: (error: PairError) => faults.push(error.code),
    ...{ takeover: () => {}, skipped: () => {}, orphaned: () => {} },
  }
  const limits = { outboxBytes, sources: 4, channels: 4, timers: 4 }
  const loop = { markFrame: () => {}, announceBlock: () => () => {} }
  const replica = new Replica(app, openReferenceOutbox(outboxBytes), limits, loop, events)
  replica.init(historyId('1'.padStart(32, '0')))
  const following = new Standby(
    replica,
    {
      ...{ clock, snapshot: referenceSnapshot, region: undefined, windowMs: 100 },
      ...{ soloLog: new SoloLog(0), versions: new VersionComparison({}) },
      ...{ stateBytes: 1_000, unacknowledgedBytes: 1_000_000, packetBytes: 10_000 },
      ...{ lagFrames: 1_000, queueBytes: 10_000 },
    },
    events,
  )
  following.followOn(epoch, 0)
  const data = new Uint8Array(1)
  for (let frameNo = 1; frameNo <= lag; frameNo += 1) {
    const origin = { kind: 'input', source: 's', seq: frameNo, stamp: 1, data } as const
    following.onMessage({ type: 'frame', epoch, frameNo, ...origin })
    const digest = crc32c(Buffer.alloc(bytes, frameNo))
    const sent = frameNo > sentCount ? [] : [{ channel: 0, number: frameNo, bytes, digest }]
    following.onMessage({ type: 'progress', epoch, progressNo: frameNo, done: frameNo, sent })
  }
  following.finish()
  const [channel] = replica.ledger.channels
  t.same(faults, [])
  t.equal(channel?.sent, sentCount)
  t.equal(channel?.produced, lag)
  t.equal(replica.ledger.isFull, false)
  t.end()
})
