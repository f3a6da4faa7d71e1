/** `force()` at a cold start: whose disk it may overrule, and how it salvages a damaged log. */

import t from 'tap'
import { mayBeForced } from '#lib/core/roles/force.js'
import type { StoredState } from '#lib/core/state.js'
import { epochOf } from '#lib/util/branded.js'
import {
  Core,
  empty,
  exchange,
  force,
  meet,
  recovered,
  recovering,
  reporting,
  unusable,
  windowEnd,
  withStorage,
} from './disks.js'
import { fenced, history, ignored, peer, starting } from './states.js'

const asA = withStorage('a')
const solo = recovered({ isSolo: true })
const salvaged = recovered({ frames: 20, isComplete: false })

t.test('a member cannot be forced before it has begun to read its files', async (t) => {
  const a = new Core(asA).apply(force)
  t.same([a.state.role, a.last('begin-history')], ['starting', undefined])
})

t.test('a member that waits for its peer can be forced, into a new history', async (t) => {
  const a = new Core(asA).start(recovered()).apply(windowEnd, force)
  t.match(a.last('emit-role'), { role: 'primary', cause: 'forced' })
  t.equal(a.last('begin-history')?.over, 'stored')
  t.not(a.last('begin-history')?.history, history)
  t.equal(new Core(asA).start(empty).apply(windowEnd, force).last('begin-history')?.over, 'nothing')
})

const refused: Readonly<Record<string, readonly [own: StoredState, peer: StoredState]>> = {
  'while the member is recovering': [recovering, empty],
  'over a log that cannot be salvaged': [unusable({ isSalvageable: false }), empty],
  'while the peer is recovering': [recovered(), recovering],
  'for an empty disk beside a full one': [empty, recovered()],
  'for an empty disk beside a damaged one': [empty, unusable()],
  'for the older of two states': [recovered({ frames: 49 }), recovered()],
  'for the loser of a split brain': [solo, recovered({ isSolo: true, frames: 51 })],
  'for a damaged log beside an intact copy': [unusable(), recovered()],
}

for (const [name, [stored, other]] of Object.entries(refused)) {
  ignored(
    `force is refused ${name}`,
    starting({ stored, peer: peer(reporting(other)) }),
    force,
    asA,
  )
}

t.test('a member without storage cannot overrule a disk, unless it holds state', async (t) => {
  const beside = peer(reporting(recovered()))
  t.notOk(mayBeForced(starting({ peer: beside })))
  t.ok(mayBeForced(fenced({ peer: beside })))
})

t.test('an older state can be forced over a newer log that is damaged', async (t) => {
  const { a, b } = meet([recovered(), unusable({ frames: 51 })])
  exchange(a.apply(force), b)
  t.strictSame([a.state.role, b.state.role], ['primary', 'loading'])
  t.not(a.last('begin-history')?.history, history)
})

t.test("either side of a split brain can be forced with reunion 'halt'", async (t) => {
  for (const member of ['a', 'b'] as const) {
    const pair = meet([solo, { ...solo, epoch: epochOf(102) }], { reunion: 'halt' })
    pair[member].apply(force)
    exchange(pair.a, pair.b)
    t.equal(pair[member].state.role, 'primary')
    t.equal(pair[member === 'a' ? 'b' : 'a'].state.role, 'loading')
  }
})

t.test('force salvages a damaged log, and then continues from it', async (t) => {
  const a = new Core(asA).start(unusable()).apply(force)
  t.strictSame(a.last('recover'), { type: 'recover', isSalvaging: true })
  t.match(a.last('announce'), { presence: { role: 'starting', stored: recovering } })
  a.apply({ type: 'recovered', stored: salvaged })
  t.match(a.last('emit-role'), { role: 'primary', cause: 'forced' })
  t.equal(a.last('begin-history')?.over, 'stored')
})

t.test('force ends without a primary if it is cancelled or the salvage fails', async (t) => {
  const salvaging = () => new Core(asA).start(unusable()).apply(force)
  const cancelled = salvaging().apply({ type: 'force-cancelled' })
  cancelled.apply({ type: 'recovered', stored: salvaged })
  const failed = salvaging().apply({
    type: 'recovered',
    stored: unusable({ isSalvageable: false }),
  })
  for (const { state } of [cancelled, failed]) t.match(state, { role: 'starting', isForced: false })
})

t.test('a salvaged log that is older than the state of the peer loses', async (t) => {
  const { a, b } = meet([unusable({ frames: 51 }), recovered()])
  exchange(a.apply(force, { type: 'recovered', stored: salvaged }), b)
  t.strictSame([a.state.role, b.state.role], ['loading', 'primary'])
})
