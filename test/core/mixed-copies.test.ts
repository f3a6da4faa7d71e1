/** A lost record while only one member has two copies (docs/PROTOCOL.md#restoring-a-lost-record). */

import t from 'tap'
import { hasPeerOlderFolder } from '#lib/core/cold-start.js'
import { presenceOf } from '#lib/core/presence.js'
import { primaryPeer } from '#lib/core/transition.js'
import { coldStartReason, readinessOf } from '#lib/health/readiness.js'
import { epochOf } from '#lib/util/branded.js'
import { positionId } from '#lib/util/claim-id.js'
import { noFolderEpochs } from '#lib/util/folder-epochs.js'
import {
  Core,
  empty,
  otherHistory,
  recovered,
  recovering,
  reporting,
  withStorage,
} from './disks.js'
import {
  baseEpoch,
  decide,
  followingPresence,
  heard,
  history,
  loading,
  newborn,
  other,
  peer,
  primary,
  primaryPresence,
  standby,
  starting,
} from './states.js'
import { a, b, bothRecord, candidate, formerRecord, ownRecord, twoCopies } from './two-copies.js'

const ids = ['a', 'b'] as const
const [plainA, plainB] = ids.map((id) => withStorage(id, { hasArbiter: true }))
const lost = (newest, found = undefined) => ({ type: 'record-lost', found, newest }) as const
const leader = (over = {}) =>
  primaryPresence({ mode: 'solo', inSync: undefined, hasTwoCopies: true, ...over })
const repairNonce = 9

t.test('a joiner with one copy echoes the nonce with the epoch of its log', async (t) => {
  const joined = (stored, said = leader({ repairNonce })) => {
    const core = new Core(plainB, starting({ stored, kept: ownRecord })).apply(heard(said))
    t.equal(presenceOf(core.state, plainB).repairNonce, undefined, 'not while it has the record')
    return presenceOf(core.apply(lost(ownRecord)).state, plainB)
  }
  t.has(joined(recovered()), { repairNonce, folders: noFolderEpochs, logEpoch: baseEpoch })
  t.has(joined(empty), { repairNonce, logEpoch: 0 })
  const later = recovered({ epoch: epochOf(102), history: otherHistory })
  t.has(joined(later), { logEpoch: 0 }, 'a later log of another history')
  const oneCopy = leader({ repairNonce, hasTwoCopies: undefined })
  t.equal(joined(recovered(), oneCopy).repairNonce, undefined, 'a primary with one copy')
  t.equal(presenceOf(loading({ kept: 'lost' }), plainB).folders, undefined)
})

t.test('a solo primary restores the record after that echo, unless the log is empty', async (t) => {
  const claimAfter = (logEpoch) => {
    const core = new Core(a, primary({ twoCopies, kept: ownRecord })).apply(lost(ownRecord))
    const echo = { repairNonce: core.state.repair.nonce, folders: noFolderEpochs, logEpoch }
    return core.apply(heard(followingPresence({ role: 'loading', ...echo }))).last('claim')
  }
  t.match(claimAfter(baseEpoch), { expected: undefined, next: { epoch: 103, history } })
  t.equal(claimAfter(0), undefined)
})

t.test('a joiner with one copy and a new folder gets the state only after a claim', async (t) => {
  const asked = { type: 'load-asked', incarnation: other } as const
  const joining = (logEpoch, over = {}) => {
    const view = peer(followingPresence({ role: 'loading', logEpoch }))
    return new Core(a, primary({ twoCopies, kept: ownRecord, peer: view, ...over })).apply(asked)
  }
  const isServed = (core) => core.last('start-transfer') !== undefined
  t.ok(isServed(joining(baseEpoch)))
  t.ok(isServed(joining(0, { twoCopies: { ...twoCopies, isWaived: true } })), 'after a force')
  t.notOk(isServed(joining(undefined)), 'before its heartbeat')
  t.notOk(isServed(joining(0, { kept: 'lost' })))
  const core = joining(0, { twoCopies: { ...twoCopies, folders: noFolderEpochs } })
  t.notOk(isServed(core))
  t.equal(core.grant().folders.b, 103)
  t.ok(isServed(core.apply(asked)))
})

t.test(
  'a member with one copy follows no primary with two that its log has replaced',
  async (t) => {
    const follows = (stored, said = leader()) =>
      primaryPeer(starting({ stored, peer: peer(said) }), plainB) !== undefined
    const epoch = epochOf(102)
    t.notOk(follows(recovered({ epoch })))
    t.ok(follows(recovered()))
    t.ok(follows(recovered({ epoch, history: otherHistory })))
    t.ok(follows(recovered({ epoch }), leader({ hasTwoCopies: undefined })))
    t.notOk(follows(empty), 'without a log, it needs a record')
    t.notOk(follows(recovered({ isRestored: true })))
    t.ok(primaryPeer(loading({ peer: peer(leader()) }), plainB))
  },
)

t.test('a member in sync steps down once its peer has left with its own log', async (t) => {
  const newest = { ...bothRecord, inSync: ids.map((member) => ({ member, incarnation: other })) }
  const roleAfter = (state, config) => decide(state, lost(newest), config).state.role
  const beside = (said, over = {}) => ({ kept: 'lost', peer: peer(said, over) })
  const paired = (...view) => primary({ mode: 'paired', twoCopies, ...beside(...view) })
  const restarted = reporting(recovered())
  t.equal(roleAfter(paired(restarted), a), 'starting')
  const steppedDown = followingPresence({ role: 'loading', renounced: baseEpoch })
  t.equal(roleAfter(paired(steppedDown), a), 'starting')
  t.equal(roleAfter(standby({ twoCopies, ...beside(restarted) }), b), 'starting')
  t.equal(roleAfter(standby(beside({ ...restarted, hasTwoCopies: true })), plainB), 'starting')
  t.equal(roleAfter(standby(beside(restarted)), plainB), 'standby', 'both have one copy')
  for (const [name, ...view] of [
    ['its partner', followingPresence()],
    ['an empty peer', reporting(empty)],
    ['a backup', reporting(recovered({ isRestored: true }))],
    ['a peer that still reads its disk', reporting(recovering)],
    ['other settings', { ...restarted, settings: 1n }],
    ['a lost peer', restarted, { condition: 'unreachable' }],
  ])
    t.equal(roleAfter(paired(...view), a), 'primary', name)
})

t.test('a restarted peer must have the log that was in sync', async (t) => {
  const stepsDown = (over, newest = bothRecord, config = plainA) => {
    const said = { ...reporting(recovered(over)), hasTwoCopies: config === plainA }
    const view = peer(said, { incarnation: newborn })
    const own = { kept: 'lost', peer: view, ...(config === a && { twoCopies }) }
    const state = primary({ mode: 'paired', ...own })
    return decide(state, lost(newest), config).state.role === 'starting'
  }
  const areAccepted = true
  t.ok(stepsDown({ areAccepted }))
  t.ok(stepsDown({ epoch: epochOf(102) }))
  t.ok(stepsDown({ areAccepted }, { ...bothRecord, epoch: epochOf(102) }), 'a cancelled switchover')
  t.notOk(stepsDown({}), 'the log of a joiner')
  t.ok(stepsDown({}, bothRecord, a), 'to which a primary with two copies has given an epoch')
  t.notOk(stepsDown({ areAccepted, epoch: epochOf(99) }))
  t.notOk(stepsDown({ areAccepted, history: otherHistory }))
})

for (const [copies, config, state, said] of [
  [2, a, candidate, {}],
  [1, plainA, (over) => starting({ stored: recovered(), ...over }), { hasTwoCopies: true }],
]) {
  t.test(`the winner of the comparison restores the record, with copies: ${copies}`, async (t) => {
    const after = (stored, event, over = {}) => {
      const view = peer({ ...reporting(stored), ...said, ...over })
      return new Core(config, state({ kept: 'lost', peer: view })).apply(event)
    }
    const [behind, ahead] = [49, 51].map((frames) => recovered({ frames }))
    const older = { ...formerRecord, epoch: epochOf(99) }
    for (const found of [undefined, older]) {
      const core = after(behind, lost({ ...bothRecord, epoch: epochOf(5_000) }, found))
      t.match(core.last('claim'), { expected: found, next: { history, epoch: 5_001 } })
      t.equal(core.state.kept, 'lost')
      core.grant()
      t.match(core.state, { role: 'primary', history })
    }
    const former = recovered({ epoch: epochOf(99) })
    t.ok(after(former, lost(formerRecord)).last('claim'), 'a peer that was not in sync')
    t.notOk(after(ahead, lost(bothRecord)).last('claim'), 'the loser')
    t.notOk(after(behind, lost(bothRecord), { drawEcho: 0n }).last('claim'), 'before the echo')
    const further = { ...bothRecord, claim: positionId(baseEpoch, 60, true) }
    t.notOk(after(behind, lost(further)).last('claim'), 'both disks are behind the lost record')
  })
}

t.test('the status says why a joiner with one copy and no log waits', async (t) => {
  const blank = starting({ stored: empty, kept: 'nothing', peer: peer(leader()) })
  t.match(coldStartReason(blank, 'b'), /no record to show that member a is still the primary/)
  t.match(coldStartReason({ ...blank, kept: undefined, outage: 'new' }, 'b'), /start the witness/)
  const unserved = loading({ logEpoch: 0, peer: peer(leader({ repairNonce })) })
  t.match(readinessOf(unserved, 'b').because, /waits for member a to restore/)
  const reasons = (logEpoch) => {
    const view = peer(followingPresence({ role: 'loading', logEpoch }))
    const conditions = { isArbiterUnreachable: true }
    return [
      readinessOf(loading({ logEpoch, isFirstJoin: true, peer: peer(leader()) }), 'b', conditions),
      readinessOf(primary({ twoCopies, peer: view }), 'a', conditions),
    ].map(({ because }) => because)
  }
  for (const reason of reasons(0)) t.match(reason, /cannot join while the witness is unreachable/)
  for (const reason of reasons(baseEpoch)) t.match(reason, /is receiving the state/)
})

t.test(
  'beside an empty witness, the winner waits for the folder that it was paired with',
  async (t) => {
    const start = (stored, over = {}, said = { hasTwoCopies: true }) => {
      const state = starting({ stored: recovered(), record: bothRecord, kept: 'nothing', ...over })
      return new Core(plainA, state).apply(heard({ ...reporting(stored), ...said }, 0n, newborn))
    }
    const former = recovered({ epoch: epochOf(99), areAccepted: true })
    const waiting = start(former)
    t.notOk(waiting.last('claim'))
    t.match(coldStartReason(waiting.state, 'a'), /without the witness's record it cannot tell/)
    t.notOk(
      hasPeerOlderFolder({ ...waiting.state, stored: empty }, 'a'),
      'without a log of its own',
    )
    t.ok(start(recovered({ areAccepted: true })).last('claim'))
    t.ok(start(former, { record: ownRecord }).last('claim'), 'after it has run alone')
    t.ok(start(former, { kept: formerRecord }).last('claim'), 'with a record')
    t.ok(start(former, {}, {}).last('claim'), 'both have one copy')
  },
)
