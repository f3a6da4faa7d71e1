/** A cold start with disks that are empty or old copies: the records decide whether to wait. */

import t from 'tap'
import { compareStored, lacksRecordedState } from '#lib/core/cold-start.js'
import { observerDraw } from '#lib/core/presence.js'
import { mayBeForced } from '#lib/core/roles/force.js'
import { epochOf } from '#lib/util/branded.js'
import { claimId, diskEpochOf } from '#lib/util/claim-id.js'
import {
  Core,
  empty,
  exchange,
  force,
  recovered,
  reporting,
  soloRecord,
  unusable,
  windowEnd,
  withStorage,
} from './disks.js'
import { heard, history, peer, presence, standby, starting } from './states.js'

const solo = recovered({ isSolo: true })
const paired = {
  ...soloRecord('a', 101),
  inSync: ['a', 'b'].flatMap((id) => soloRecord(id, 1).inSync),
}
/** The record of a member that ran alone in `epoch`, with that epoch on its disk. */
const storedAlone = (member, epoch) => ({ ...soloRecord(member, epoch), claim: claimId(1n, epoch) })
const folderOf = (record, diskEpoch) => ({ record, highest: epochOf(record.epoch), diskEpoch })

/** `kept` is the arbiter's record, or null for an arbiter without one. */
function start(member, stored, { kept, folder, onLoss = 'wait' } = {}) {
  const core = new Core(withStorage(member, { hasArbiter: kept !== undefined, onLoss }))
  core.apply({ type: 'opened', remembered: folder }, { type: 'recovered', stored })
  return kept === undefined ? core : core.apply({ type: 'kept', kept: kept ?? undefined })
}

function meet([onA, onB], { folders = [], ...options } = {}) {
  const a = start('a', onA, { ...options, folder: folders[0] })
  const b = start('b', onB, { ...options, folder: folders[1] })
  // Both have drawn again from the same entropy.
  b.state = { ...b.state, draw: 5n }
  exchange(a, b)
  return { a, b }
}

const continues = ({ state }) => state.role === 'primary' || state.claim !== undefined
const restored = recovered({ isComplete: false, isRestored: true })
const closed = recovered({ isClosed: true })
const aloneOnB = folderOf(soloRecord('b', 104), 104)

const waiting = {
  'both are empty and the arbiter has a record': [[empty, empty], { kept: paired }],
  "both are empty and a's folder has a record": [[empty, empty], { folders: [folderOf(paired)] }],
  "both are empty and b's folder has a record": [
    [empty, empty],
    { folders: [undefined, aloneOnB] },
  ],
  'the folder of the empty disk shows that it ran alone': [
    [recovered(), empty],
    { folders: [undefined, aloneOnB] },
  ],
  'the state was loaded from a primary that never paired': [
    [empty, recovered()],
    { kept: storedAlone('a', 101) },
  ],
  'a member was closed beside its peer, and the arbiter never heard of it': [
    [closed, empty],
    { kept: paired },
  ],
  'the member that ran last has an old copy': [
    [solo, recovered()],
    { kept: storedAlone('a', 105) },
  ],
  'its folder shows that the disk is an old copy': [
    [recovered(), recovered({ epoch: epochOf(99) })],
    { folders: [undefined, aloneOnB] },
  ],
  'an old copy meets an empty disk': [[empty, recovered()], { folders: [undefined, aloneOnB] }],
}

for (const [name, [disks, options]] of Object.entries(waiting)) {
  t.test(`both wait if ${name}`, async (t) => {
    for (const core of Object.values(meet(disks, options))) {
      t.hasStrict(core.state, { role: 'starting', phase: 'waiting', claim: undefined })
      t.equal(compareStored(core.state, core.config), 'stuck')
      t.ok(lacksRecordedState(core.state, core.config))
    }
  })
}

const continuing = {
  'the pair is new': [[empty, empty], { kept: null }],
  "onLoss is 'go'": [[empty, empty], { kept: paired, folders: [folderOf(paired)], onLoss: 'go' }],
  'the state was in sync with the lost disk': [
    [recovered(), empty],
    { kept: paired, folders: [folderOf(paired, 101), folderOf(paired, 101)] },
  ],
  'the state is a restored backup': [
    [restored, empty],
    { kept: storedAlone('b', 104), folders: [folderOf(paired, 103), aloneOnB] },
  ],
  'a grant never reached a disk': [
    [recovered({ frames: 51 }), recovered()],
    { kept: { ...soloRecord('b', 104), claim: claimId(1n, epochOf(101)) } },
  ],
  'the old copy is that of the standby': [
    [recovered(), recovered({ epoch: epochOf(99), isSolo: true })],
    { folders: [undefined, folderOf(paired, 101)] },
  ],
  'the damaged disk had no later frame': [
    [recovered(), unusable({ epoch: epochOf(104) })],
    { kept: storedAlone('b', 104) },
  ],
}

for (const [name, [disks, options]] of Object.entries(continuing)) {
  t.test(`one member continues if ${name}`, async (t) => {
    t.equal(Object.values(meet(disks, options)).filter(continues).length, 1)
  })
}

t.test('an old copy of a solo primary does not start alone', async (t) => {
  const alone = (options) => continues(start('a', solo, options).apply(windowEnd))
  t.ok(alone({ kept: storedAlone('a', 101), folder: folderOf(soloRecord('a', 101), 101) }))
  t.notOk(alone({ kept: storedAlone('a', 105) }))
  t.notOk(alone({ folder: folderOf(soloRecord('a', 105), 105) }))
})

t.test('a member knows without its peer that its disk is behind a record', async (t) => {
  const lacks = ({ state, config }) => lacksRecordedState(state, config)
  const kept = storedAlone('a', 105)
  t.strictSame(
    [empty, solo, unusable()].map((disk) => lacks(start('a', disk, { kept }))),
    [true, true, false],
  )
  t.ok(lacks(start('b', recovered(), { folder: aloneOnB })))
  t.notOk(lacks(start('a', empty)))
  t.notOk(lacks(new Core(withStorage('b'), standby())))
  t.notOk(lacks(new Core(withStorage('b'), starting())))
})

t.test('an empty disk waits beside an observer if its folder has a record', async (t) => {
  const observer = heard(presence({ draw: observerDraw }))
  const begins = (folder) => continues(start('a', empty, { folder }).apply(observer, windowEnd))
  t.strictSame([begins(undefined), begins(folderOf(paired, 101))], [true, false])
})

t.test('force continues from an old copy, and overrules the peer', async (t) => {
  const { a, b } = meet([empty, recovered()], { folders: [undefined, aloneOnB] })
  t.notOk(mayBeForced(a.state), 'not from the empty disk')
  t.hasStrict(b.apply(force).last('begin-history'), { over: 'stored', isOverriding: true })
})

t.test('either of two outdated members can be forced, and the record follows', async (t) => {
  const kept = storedAlone('a', 105)
  const { a, b } = meet([solo, recovered()], { kept })
  t.ok(mayBeForced(a.state))
  t.equal(diskEpochOf(b.apply(force, { type: 'kept', kept }).grant().claim), 101)
  t.equal(b.state.role, 'primary')
})

t.test('without a record, an old copy of the peer does not vouch for the history', async (t) => {
  const historyIn = (epoch) =>
    meet([recovered({ epoch: epochOf(epoch) }), closed]).a.last('begin-history').history
  t.not(historyIn(104), history)
  t.equal(historyIn(103), history, 'the peer may have closed before its successor took over')
})

t.test("a split brain and onLoss 'go' override the frames of the loser", async (t) => {
  const overrides = (...args) => meet(...args).a.last('begin-history').isOverriding
  t.equal(overrides([solo, recovered()]), undefined)
  t.equal(overrides([solo, recovered()], { onLoss: 'go' }), true)
  t.equal(overrides([{ ...solo, frames: 51 }, solo]), true)
})

t.test('a standby that is fenced after its peer has restarted compares at once', async (t) => {
  const restarted = peer(reporting(solo), { incarnation: 21n })
  const from = standby({ peer: restarted, kept: paired })
  const b = new Core({ ...withStorage('b', { hasArbiter: true }), incarnation: 10n }, from)
  b.apply({ type: 'kept', kept: soloRecord('a', 103) })
  t.hasStrict(b.state, { role: 'starting', stored: { kind: 'recovering' } })
})

t.test('a member without storage that ties with one that has lost its disk waits', async (t) => {
  const from = starting({ peer: peer(reporting({ kind: 'empty', lostEpoch: epochOf(0) })) })
  t.equal(compareStored(from, { ...withStorage('a'), hasStorage: false }), 'stuck')
})

t.test('a standby of the same epoch beats an old copy of its solo primary', async (t) => {
  const areAccepted = true
  const later = recovered({ frames: 60, areAccepted })
  const winners = (...disks) =>
    Object.values(meet(disks))
      .filter(continues)
      .map(({ config }) => config.self)
  t.strictSame(winners({ ...solo, areAccepted }, later), ['b'])
  t.strictSame(
    winners({ ...solo, areAccepted }, recovered({ frames: 60 })),
    ['a'],
    'not a loading member',
  )
  t.strictSame(winners(solo, later), ['a'], 'release 0.2.0 would not agree')
})

t.test(
  'a waiting member recovers again when its disk changes, unless it has claimed',
  async (t) => {
    const b = start('b', recovered(), { folder: aloneOnB }).apply({ type: 'disk-changed' })
    t.strictSame([b.state.stored.kind, b.state.outdated], ['recovering', undefined])
    t.ok(
      continues(
        b.apply({ type: 'recovered', stored: { ...solo, epoch: epochOf(104) } }, windowEnd),
      ),
    )
    const claiming = start('a', solo, { kept: storedAlone('a', 101) }).apply(windowEnd)
    t.equal(claiming.apply({ type: 'disk-changed' }).state.stored, solo)
  },
)

t.test('a grant to a running member is no earlier history', async (t) => {
  const { state, config } = meet([empty, empty], { kept: paired }).a
  const kept = { ...paired, inSync: [{ member: 'a', incarnation: config.incarnation }] }
  t.equal(compareStored(state, config), 'stuck')
  t.equal(compareStored({ ...state, kept }, config), 'tie')
})
