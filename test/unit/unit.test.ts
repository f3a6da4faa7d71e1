/**
 * The delivery marks of the peer's dead server reach the local server before the verdict.
 */

import t from 'tap'
import type { CoreInput } from '#lib/core/event.js'
import type { HeartbeatPort, HeartbeatState, PeerMarks } from '#lib/ports/heartbeat.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { Unit } from '#lib/unit/unit.js'
import { epochOf, millis } from '#lib/util/branded.js'
import { encodePresence } from '#lib/wire/presence.js'

const marks: PeerMarks = { incarnation: 7n, epoch: 1001, channels: [{ begun: 4, sent: 3 }] }

const presence = (epoch: number) =>
  encodePresence({
    ...{ role: 'primary', mode: 'paired', isBlank: false, epoch: epochOf(epoch) },
    ...{ history: undefined, draw: 0n, drawEcho: 0n, inSync: undefined, settings: 1n },
    ...{ renounced: epochOf(0), claimed: epochOf(0), askRenounce: epochOf(0) },
    ...{ lost: undefined, weight: undefined },
  })

function stage(told: PeerMarks | undefined) {
  const trail: string[] = []
  let view = {
    ...{ suspicion: 'alive', verdict: 'none', verdictAtMs: 0, peerIncarnation: 7n },
    ...{ answeredSeq: 1n, ownSeq: 1n, heardAtMs: 1, presence: presence(1001) },
    ...{ stallCount: 0, gateLapses: 0, sameMember: 0, refused: 0, roundTripMs: 0, linksUp: 1 },
    ...{ peerLoopStallMs: 0, isPeerBusy: false, peerInFrame: 0, steppedDownEpoch: 0n },
  } as HeartbeatState
  const heartbeat = { view: () => view, peerMarks: () => told } as unknown as HeartbeatPort
  const unit = new Unit(heartbeat, {
    clock: new VirtualClock(),
    heartbeatMs: millis(100),
    post: (input: CoreInput) => trail.push(input.type),
    emit: () => {},
    peerHeard: () => {},
    peerMarks: ({ incarnation }) => trail.push(`marks of ${incarnation}`),
  })
  const look = (news: Partial<HeartbeatState>) => {
    view = { ...view, ...news }
    trail.length = 0
    unit.poll()
    return [...trail]
  }
  look({})
  return look
}

t.test('the marks are reported once, before the verdict', async (t) => {
  const look = stage(marks)
  t.same(look({ verdict: 'process-gone' }), ['marks of 7', 'found'])
  t.same(look({ heardAtMs: 2 }), [])
})

t.test('the marks are reported before a new incarnation seen in the same poll', async (t) => {
  const look = stage(marks)
  t.same(look({ peerIncarnation: 8n, presence: presence(0) }), ['marks of 7', 'heard'])
})

t.test('the marks of an earlier incarnation are not reported', async (t) => {
  const look = stage({ ...marks, incarnation: 6n })
  t.same(look({ verdict: 'process-gone' }), ['found'])
  t.same(look({ peerIncarnation: 8n, verdict: 'none', presence: presence(0) }), ['heard'])
})

t.test('there are no marks without a unit process', async (t) => {
  const look = stage(undefined)
  t.same(look({ verdict: 'process-gone' }), ['found'])
})
