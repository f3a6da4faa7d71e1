/** A member starts alone only on evidence, and a primary gives way to a peer that refutes it. */

import t from 'tap'
import { positionSwap } from '#lib/core/claims.js'
import { lacksRecordedState } from '#lib/core/cold-start.js'
import { presenceOf } from '#lib/core/presence.js'
import { epochOf, incarnationOf } from '#lib/util/branded.js'
import { claimId, diskEpochOf, positionId, positionOf } from '#lib/util/claim-id.js'
import {
  Core,
  empty,
  exchange,
  force,
  meet,
  otherHistory,
  recovered,
  recovering,
  reporting,
  soloRecord,
  unusable,
  windowEnd,
  withStorage,
} from './disks.js'
import {
  baseEpoch,
  heard,
  history,
  other,
  peer,
  presence,
  primary,
  primaryPresence,
  recordOf,
  self,
  standby,
} from './states.js'

const arbitrated = { hasArbiter: true, permitKind: 'claim' } as const
const former = (member) => ({ member, incarnation: incarnationOf(3n) })
const both = { ...soloRecord('a', baseEpoch), inSync: [former('a'), former('b')] }
const at = (position, record = both) => ({ ...record, claim: positionId(baseEpoch, position) })
const read = (kept) => ({ type: 'kept', kept })
const timer = (name) => ({ type: 'timer', name })
const whole = recovered({ areAccepted: true })

/** Restarts a member that was in sync. */
function restart(member, stored, kept, remembered?) {
  const opened = { type: 'opened', permit: { kind: 'claim', epoch: baseEpoch }, remembered }
  const core = new Core(withStorage(member, arbitrated))
  return core.apply(opened, { type: 'recovered', stored }, read(kept))
}

/** Both have drawn again from the same entropy. */
function connect(a: Core, b: Core): void {
  if (b.state.role === 'starting') b.state = { ...b.state, draw: 5n }
  exchange(a, b)
}

t.test('a disk starts alone only if it reaches the recorded position', async (t) => {
  const solo = recovered({ isSolo: true })
  for (const [stored, record] of [
    [whole, both],
    [solo, soloRecord('a', baseEpoch)],
  ]) {
    t.ok(restart('a', stored, at(50, record)).apply(windowEnd).state.claim)
    const behind = restart('a', stored, at(51, record)).apply(windowEnd)
    t.equal(behind.state.claim, undefined)
    t.ok(lacksRecordedState(behind.state, behind.config))
    t.equal(positionOf(behind.apply(force, read(at(51, record))).grant().claim), 0, 'until forced')
  }
})

t.test('two disks wait unless one that can be used reaches the position', async (t) => {
  const continues = (onA, onB) => {
    const [a, b] = [restart('a', onA, at(51)), restart('b', onB, at(51))]
    connect(a, b)
    return [a, b].some(({ state }) => state.claim)
  }
  t.ok(continues(whole, { ...whole, frames: 51 }))
  t.notOk(continues(whole, whole))
  t.notOk(continues(whole, unusable({ frames: 51, isDamagedCopy: true })))
})

t.test('a primary raises the position only in its own record, between claims', async (t) => {
  const config = withStorage('a', arbitrated)
  const kept = { ...recordOf('a', baseEpoch, true), claim: 1n }
  const state = primary({ mode: 'paired', kept, diskEpoch: baseEpoch })
  const { next } = positionSwap(state, 7, config)
  t.same([positionOf(next.claim), diskEpochOf(next.claim)], [7, baseEpoch])
  t.same({ ...next, claim: 1n }, kept)
  for (const over of [
    { kept: next },
    { kept: undefined },
    { kept: soloRecord('b', 104) },
    { diskEpoch: epochOf(99) },
    { claim: { purpose: { type: 'go-solo' } } },
  ]) {
    t.equal(positionSwap({ ...state, ...over }, 7, config), undefined)
  }
})

t.test('a peer that is recovering is absent only while its disk stalls', async (t) => {
  const b = new Core(withStorage('b', arbitrated)).apply({ type: 'opened' })
  const a = restart('a', whole, both)
  const claims = () => a.hear(b).apply(timer('recovery')).state.claim !== undefined
  t.notOk(claims())
  b.apply({ type: 'recovering', isStalled: true }, { type: 'recovering', isStalled: false })
  t.same(b.state.stored, recovering)
  t.notOk(claims())
  b.apply({ type: 'recovering', isStalled: true })
  t.ok(claims())
  t.same(a.apply({ type: 'recovering', isStalled: true }).state.stored, whole, 'too late to matter')
})

t.test('a diverged standby has no permit until it is repaired', async (t) => {
  const honouring = primaryPresence({ honoursPermit: true, inSync: other })
  const state = standby({ primary: self, peer: peer(honouring, { incarnation: self }) })
  const b = new Core(withStorage('b', arbitrated), state).apply(heard(honouring, 0n, self))
  t.ok(b.state.permit)
  b.apply({ type: 'diverged', isDiverged: true })
  t.ok(b.last('remove-permit'))
  t.equal(b.apply({ type: 'permit-removed' }).state.permit, undefined)
  const resyncing = new Core(b.config, b.state).apply({ type: 'out-of-step', reason: 'state' })
  t.match(resyncing.state, { role: 'loading', isDiverged: true })
  t.ok(b.apply({ type: 'diverged', isDiverged: false }).state.permit)
})

t.test('a member that was in sync wins over a damaged copy that is a frame ahead', async (t) => {
  const crashed = { ...whole, isComplete: false }
  const damaged = unusable({ frames: 51, isComplete: false, isDamagedCopy: true })
  const { b } = meet([damaged, crashed])
  t.equal(b.state.role, 'primary')
  t.not(b.state.history, history, 'under a new history')
  t.equal(meet([damaged, recovered()]).b.state.role, 'starting', 'a joiner does not')
  t.equal(
    meet([unusable({ frames: 51 }), crashed]).b.state.role,
    'starting',
    'nor over intact files',
  )
})

/** Member a has started alone from an old copy, and b has returned with more. */
function reunite(onB = { ...whole, frames: 60 }) {
  const a = restart('a', whole, both).apply(windowEnd)
  const record = a.grant()
  const b = restart('b', onB, record).hear(a)
  a.hear(b).apply({ type: 'link-up', incarnation: other })
  return { a, b, record, onB }
}

t.test('a primary gives way to a peer that is ahead, which keeps the history', async (t) => {
  const { a, b, record, onB } = reunite()
  a.apply({ type: 'load-asked', incarnation: other, isAhead: true })
  t.match(a.last('emit-role'), { role: 'starting', cause: 'reunion' })
  t.ok(a.last('give-way'))
  t.equal(a.last('start-transfer'), undefined)
  a.apply({ type: 'recovered', stored: recovered({ epoch: record.epoch }) }, windowEnd)
  b.hear(a).apply({ type: 'recovered', stored: onB })
  connect(a, b)
  t.equal(a.state.claim, undefined, 'although its epoch is higher')
  t.ok(b.grant().epoch > record.epoch)
  t.equal(b.state.history, history)
  t.equal(a.hear(b).state.role, 'loading')
})

t.test('a member that has given way continues only if it is forced', async (t) => {
  const { a, record } = reunite()
  a.apply({ type: 'load-asked', incarnation: other, isAhead: true })
  a.apply({ type: 'recovered', stored: recovered({ epoch: record.epoch, isSolo: true }) })
  a.apply(heard(reporting(empty, a.state.draw)))
  a.apply({ type: 'found', incarnation: other, verdict: 'process-gone' }, windowEnd)
  t.equal(a.state.claim, undefined)
  t.ok(a.apply(force, read(record)).state.claim)
})

t.test('a primary stays if the peer is not ahead, or could not continue', async (t) => {
  const asked = { type: 'load-asked', incarnation: other }
  t.ok(reunite().a.apply(asked).last('start-transfer'))
  for (const over of [{ draw: 1n }, { settings: 1n }]) {
    const { a, b } = reunite()
    a.apply(heard({ ...presenceOf(b.state, b.config), ...over }), { ...asked, isAhead: true })
    t.equal(a.state.role, 'primary')
  }
  const silent = reunite().a.apply({ type: 'found', incarnation: other, verdict: 'unreachable' })
  t.equal(silent.apply({ ...asked, isAhead: true }).state.role, 'primary')
})

t.test('a primary gives way to a backup only if neither member has two copies', async (t) => {
  const asked = { type: 'load-asked', incarnation: other, isAhead: true, isRestored: true }
  t.equal(reunite().a.apply(asked).state.role, 'starting')
  const { a, b } = reunite()
  a.apply(heard({ ...presenceOf(b.state, b.config), hasTwoCopies: true }), asked)
  t.equal(a.state.role, 'primary')
})

t.test('a primary gives way beside no claim but one that merely records it', async (t) => {
  const roleAfter = (input) =>
    reunite().a.apply(input, { type: 'load-asked', incarnation: other, isAhead: true }).state.role
  t.equal(roleAfter({ type: 'stored', epoch: reunite().record.epoch }), 'starting')
  t.equal(roleAfter(read(soloRecord('b', 2_002))), 'primary')
})

for (const hasStorage of [false, true]) {
  const over = { hasArbiter: true, hasStorage }
  const newcomer = () =>
    new Core(withStorage('b', over))
      .apply({ type: 'opened' }, { type: 'recovered', stored: empty }, read(undefined))
      .apply(windowEnd)
  const holder = () =>
    new Core(withStorage('a', over), primary({ kept: { ...recordOf('a', baseEpoch), claim: 1n } }))

  t.test(`an empty member does not depose a primary (storage: ${hasStorage})`, async (t) => {
    const [a, b] = [holder(), newcomer()]
    const first = b.grant()
    t.ok(b.state.epoch > a.state.epoch)
    t.equal(a.hear(b).state.role, 'primary')
    t.equal(b.hear(a).state.role, 'starting')
    t.equal(a.apply(read(first)).grant().history, history, 'whose first record is replaced')
    b.apply({ type: 'recovered', stored: recovered({ history: otherHistory, frames: 0 }) })
    t.match(b.hear(a).state, { role: 'loading', history })
  })

  t.test(`nor by replacing a lost record (storage: ${hasStorage})`, async (t) => {
    const a = holder()
    a.state = { ...a.state, kept: 'lost' }
    t.equal(a.apply(read(newcomer().grant())).grant().history, history)
  })

  t.test(`an empty member follows such a primary (storage: ${hasStorage})`, async (t) => {
    const [a, b] = [new Core(withStorage('a', over)).start(empty), newcomer()]
    b.grant()
    t.equal(b.hear(a).apply(heard(reporting(recovered()), 0n, self)).state.role, 'primary')
    t.equal(a.hear(b).hear(b).state.role, 'loading')
  })

  t.test(`of two such primaries, the earlier yields (storage: ${hasStorage})`, async (t) => {
    const [a, b] = [holder(), newcomer()]
    a.state = { ...a.state, assumesNewPair: true }
    b.grant()
    t.same([b.hear(a).state.role, a.hear(b).state.role], ['primary', 'loading'])
  })

  t.test(`nor with a grant that comes after its heartbeat (storage: ${hasStorage})`, async (t) => {
    const b = newcomer().hear(holder())
    b.grant()
    t.equal(b.state.role, 'loading')
    t.equal(b.last('begin-history'), undefined)
  })
}

t.test('a first start that has stored nothing is repeated without an operator', async (t) => {
  const first = { ...soloRecord('a', baseEpoch), claim: claimId(1n, epochOf(0)) }
  const folder = (diskEpoch) => ({ record: first, highest: baseEpoch, diskEpoch })
  const begins = (kept, onA, onB) => {
    const [a, b] = [restart('a', empty, kept, onA), restart('b', empty, kept, onB)]
    connect(a, b)
    return [a, b].some(({ state }) => state.claim)
  }
  t.ok(begins(first, folder(0), folder(0)))
  const second = { ...first, history: otherHistory, epoch: epochOf(baseEpoch + 2) }
  t.ok(begins(second, folder(0), folder(0)), 'also if the folders have missed its repetition')
  for (const diskEpoch of [baseEpoch, undefined]) t.notOk(begins(second, folder(diskEpoch)))
  t.notOk(begins(first, folder(baseEpoch)), 'unless a folder shows a stored state')
  t.notOk(begins({ ...first, claim: claimId(1n, baseEpoch) }, folder(0)), 'or the arbiter does')
  t.ok(restart('a', empty, first, folder(0)).apply(windowEnd).state.claim, 'also alone')
  const a = new Core(withStorage('a')).apply({ type: 'opened', remembered: folder(0) })
  const b = new Core(withStorage('b')).start(empty)
  connect(a.apply({ type: 'recovered', stored: empty }), b)
  t.equal(a.state.role, 'primary', 'and without an arbiter')
  const [begun, follower] = ['a', 'b'].map((member) =>
    new Core(withStorage(member))
      .apply({ type: 'opened', remembered: folder(0) })
      .apply({ type: 'recovered', stored: empty }),
  )
  begun.state = { ...begun.state, draw: 4n }
  connect(begun, follower)
  t.equal(begun.state.role, 'primary', 'even if a peer that has heard of it wins the draw')
})

t.test('a salvaged log beats a longer damaged copy only as forced', async (t) => {
  const damaged = { ...unusable(), epoch: baseEpoch, frameEpoch: baseEpoch, frames: 90 }
  const stored = { ...damaged, isDamagedCopy: true }
  const [a, b] = ['a', 'b'].map((member) => new Core(withStorage(member)).start(stored))
  connect(a, b)
  a.apply(force, { type: 'recovered', stored: { ...whole, frames: 10 } })
  t.equal(a.last('begin-history').isOverriding, true)
})

t.test('a member with a damaged record file follows, but does not begin alone', async (t) => {
  const opened = { type: 'opened', remembered: { record: undefined, highest: 0, isDamaged: true } }
  const a = new Core(withStorage('a', { hasStorage: false })).apply(opened, windowEnd)
  t.match(a.state, { role: 'starting', phase: 'waiting' })
  t.equal(a.apply(heard(primaryPresence({ mode: 'solo' }))).state.role, 'loading')
  const stored = new Core(withStorage('a')).apply(opened, { type: 'recovered', stored: empty })
  const b = new Core(withStorage('b')).start(empty)
  connect(stored, b)
  t.same([stored.state.role, b.state.role], ['starting', 'starting'], 'nor beside an empty disk')
})

t.test('a restarted member consents once the arbiter has retired its former process', async (t) => {
  const record = { ...recordOf('a', baseEpoch, true), claim: claimId(1n, baseEpoch) }
  const a = new Core(
    withStorage('a', { hasArbiter: true }),
    primary({ mode: 'paired', kept: record }),
  )
  const restarted = (kept, remembered?) =>
    new Core({ ...withStorage('b', { hasArbiter: true }), incarnation: incarnationOf(21n) })
      .apply({ type: 'opened', remembered }, read(kept))
      .apply({ type: 'recovered', stored: recovered({ isComplete: false }) })
      .hear(a)
      .apply(timer('retire'))
  const later = soloRecord('b', 104)
  t.equal(restarted(later).state.claim, undefined, 'not if that has taken over')
  t.equal(restarted(record, { record: later, highest: 104 }).state.claim, undefined)
  t.equal(restarted(record).apply(heard(presence(), 0n, self)).state.consent, undefined)
  t.equal(restarted(undefined).state.claim, undefined)
  t.equal(diskEpochOf(restarted({ ...record, claim: 1n }).grant().claim), undefined)
  const plain = new Core({ ...restarted(record).config, hasStorage: false })
  t.ok(plain.apply({ type: 'opened' }, read(record)).hear(a).apply(timer('retire')).state.claim)
  const alone = new Core(restarted(record).config).apply({ type: 'opened' }, read(record))
  t.equal(alone.apply(timer('retire')).state.claim, undefined, 'nor without a peer')
  const late = restarted(record).apply(heard(primaryPresence({ mode: 'solo' }), 0n, self))
  late.grant()
  t.match(late.apply(timer('retire')).state, { role: 'loading', claim: undefined })
  const b = restarted(record)
  t.equal(b.state.consent, undefined)
  const next = b.grant()
  t.same({ ...next, claim: diskEpochOf(next.claim) }, { ...record, claim: baseEpoch })
  t.not(next.claim, record.claim)
  a.apply({ type: 'arbiter-reach', isReachable: false }).hear(b)
  t.match(a.state, { role: 'primary', mode: 'solo' })
})
