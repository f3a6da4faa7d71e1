/** A standby that receives many frames before its next turn. */

import t from 'tap'
import type { PairError } from '#lib/api/errors.js'
import type { App } from '#lib/api/options.js'
import { coreInputsFromServer } from '#lib/assembly/core-inputs.js'
import { parseLimits } from '#lib/config/index.js'
import type { ServerOptions } from '#lib/ports/server.js'
import { PeerConnection } from '#lib/server/context.js'
import { memoryOnly } from '#lib/server/durability.js'
import { createMachine } from '#lib/server/machine/create.js'
import { Replica } from '#lib/server/replica/replica.js'
import { SoloLog } from '#lib/server/replica/solo-log.js'
import { Standby } from '#lib/server/standby.js'
import { VersionComparison } from '#lib/server/versions/version-comparison.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { openReferenceOutbox } from '#lib/sim/outbox.js'
import { referenceSnapshot } from '#lib/sim/snapshot.js'
import { epochOf, historyId, incarnationOf } from '#lib/util/branded.js'
import { crc32c } from '#lib/wire/crc32c.js'

const epoch = epochOf(101)
const outboxBytes = 2_097_152
const bytes = 40_000
const lag = 100
/** Outputs that the primary has sent, one per frame. */
const sentCount = 95

const app: App<null> = {
  init: () => null,
  process: (_state, { frameNo }, ctx) => ctx.send(Buffer.alloc(bytes, frameNo)),
  deliver: () => {},
}

function openStandby(clock) {
  const faults: string[] = []
  const events = {
    ...coreInputsFromServer(incarnationOf(1n), () => {}),
    fault: (error: PairError) => faults.push(error.code),
    takeover: () => {},
    skipped: () => {},
    orphaned: () => {},
  }
  const limits = parseLimits({ outboxBytes, inputBytes: 1_000 })
  const outbox = openReferenceOutbox(outboxBytes)
  const loop = { markFrame: () => {}, announceBlock: () => () => {} }
  const replica = new Replica(createMachine(app), outbox, limits, loop, events)
  replica.init(historyId('1'.padStart(32, '0')))
  const options: ServerOptions<null> = {
    pair: 'p',
    app,
    limits,
    inFlight: 1,
    deliverTimeoutMs: 1_000,
    askReceiverTimeoutMs: 1_000,
    inDoubt: {},
    windowMs: 100,
    ackTimeoutMs: 1_000,
    digestEvery: 0,
    clock,
    outbox,
    snapshot: referenceSnapshot,
    isGateOpen: () => false,
    loop,
  }
  const versions = new VersionComparison({})
  const parts = { soloLog: new SoloLog(0), durability: memoryOnly, peer: new PeerConnection() }
  const standby = new Standby({ updateReads() {}, options, events, replica, versions, ...parts })
  standby.followFrom(epoch, 0)
  return { standby, replica, faults }
}

const data = new Uint8Array(1)

t.test('pair time does not run ahead while frames arrive without a turn', (t) => {
  let now = 0
  const clock = Object.assign(new VirtualClock(), { now: () => now })
  const { standby, replica } = openStandby(clock)
  for (let frameNo = 1; frameNo <= 40; frameNo += 1) {
    now = frameNo
    const origin = { kind: 'input', source: 's', seq: frameNo, stamp: 1_000 + now, data } as const
    standby.onMessage({ type: 'frame', epoch, frameNo, ...origin })
  }
  t.equal(replica.clock.offsetFrom(now, 1_000 + now), 0)
  t.end()
})

// Otherwise it would resend what the primary has sent, if that is more than the outbox holds.
t.test('notices are applied while a takeover processes the backlog', (t) => {
  const { standby, replica, faults } = openStandby(new VirtualClock())
  for (let frameNo = 1; frameNo <= lag; frameNo += 1) {
    const origin = { kind: 'input', source: 's', seq: frameNo, stamp: 1, data } as const
    standby.onMessage({ type: 'frame', epoch, frameNo, ...origin })
    const digest = crc32c(Buffer.alloc(bytes, frameNo))
    const sent = frameNo > sentCount ? [] : [{ channel: 0, number: frameNo, bytes, digest }]
    standby.onMessage({ type: 'progress', epoch, progressNo: frameNo, done: frameNo, sent })
  }
  standby.finish()
  const [channel] = replica.ledger.channels
  t.same(faults, [])
  t.equal(channel?.sent, sentCount)
  t.equal(channel?.produced, lag)
  t.equal(replica.ledger.isFull, false)
  t.end()
})
