/** A follower that hangs or acknowledges too late does not block its primary. */

import t from 'tap'
import type { CoreInput } from '#lib/core/event.js'
import { armedEpoch } from '#lib/core/presence.js'
import {
  a,
  b,
  baseEpoch,
  decide,
  decideAll,
  heard,
  loading,
  newborn,
  other,
  presence,
  primary,
  recordOf,
} from './states.js'

const hung: CoreInput = { type: 'hung', incarnation: other, frameNo: 0 }
const late: CoreInput = { type: 'ack-timeout' }
const asked: CoreInput = { type: 'load-asked', incarnation: other }
const near: CoreInput = { type: 'near', incarnation: other }
const covered: CoreInput = { type: 'covered', incarnation: other }
const rejoin: readonly CoreInput[] = [{ type: 'timer', name: 'rejoin' }, asked, near]
const pairing = primary({ mode: 'pairing' })

for (const event of [hung, late]) {
  t.test(`pairing ends on '${event.type}', and the follower must wait`, async (t) => {
    const { state, effects } = decide(pairing, event, a)
    t.match(state, { mode: 'solo', epoch: baseEpoch })
    t.same(effects.slice(0, 2), [{ type: 'drop-stream' }, { type: 'cancel-pairing' }])
    t.same(decide(state, asked, a).effects, [{ type: 'postpone-transfer' }])
    t.same(decideAll(state, [...rejoin, covered], a).state.record, recordOf('a', baseEpoch, true))
  })
}

t.test('the wait doubles, but not for a restarted follower', async (t) => {
  const { state, effects } = decideAll(pairing, [late, ...rejoin, late, ...rejoin, late], a)
  t.same(
    effects.flatMap((each) => (each.type === 'set-timer' ? [each.delay] : [])),
    [501, 1001, 2001],
  )
  const restart: CoreInput[] = [
    heard(presence({ role: 'loading' }), 0n, newborn),
    { type: 'link-up', incarnation: newborn },
    { type: 'load-asked', incarnation: newborn },
  ]
  t.same(decideAll(state, restart, a).effects, [{ type: 'start-transfer', to: newborn }])
})

t.test('the grant for a dropped stream does not pair the next one', async (t) => {
  const config = { ...a, hasArbiter: true }
  const from = { ...pairing, kept: { ...recordOf('a', baseEpoch), claim: 1n } }
  const { state } = decideAll(from, [covered, late, ...rejoin], config)
  const granted = decide(state, { type: 'granted', claim: state.claim?.record.claim ?? 0n }, config)
  t.match(granted.state, { mode: 'pairing' })
  t.same(granted.effects, [{ type: 'begin-pairing' }])
})

t.test('the standby of an idle pair is asked to step down if it keeps hanging', async (t) => {
  const { state, effects } = decide(primary({ mode: 'paired' }), hung, a)
  t.same(effects, [{ type: 'set-timer', name: 'hang', delay: a.ackTimeout }])
  const timer: CoreInput = { type: 'timer', name: 'hang' }
  t.match(decide(state, timer, a).state, { hasAsked: true })
  t.match(decideAll(state, [{ type: 'vouched', incarnation: other }, timer], a).state, {
    hasAsked: false,
  })
})

t.test('a follower that hangs before it reads in-sync can step down', async (t) => {
  const from = loading({ phase: 'catching-up', hasState: true })
  t.equal(armedEpoch(from), baseEpoch)
  const inputs: CoreInput[] = [
    { type: 'fenced', epoch: baseEpoch },
    { type: 'told-in-sync', incarnation: other, epoch: baseEpoch },
  ]
  t.match(decideAll(from, inputs, b).state, {
    role: 'loading',
    phase: 'asking',
    renounced: baseEpoch,
  })
})
