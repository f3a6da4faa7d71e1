/** A lost record while only one member has two copies (docs/PROTOCOL.md#restoring-a-lost-record). */

import t from 'tap'
import { needsVote } from '#lib/core/cold-start.js'
import { presenceOf } from '#lib/core/presence.js'
import { primaryPeer } from '#lib/core/transition.js'
import { coldStartReason, readinessOf } from '#lib/health/readiness.js'
import { epochOf } from '#lib/util/branded.js'
import { positionId } from '#lib/util/claim-id.js'
import { lostFolderEpochs, noFolderEpochs } from '#lib/util/folder-epochs.js'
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
import {
  a,
  actions,
  b,
  bothRecord,
  candidate,
  folders,
  formerRecord,
  idle,
  ownRecord,
  timer,
  twoCopies,
  withTwoCopies,
} from './two-copies.js'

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
    const core = new Core(a, primary({ ...withTwoCopies, kept: ownRecord })).apply(lost(ownRecord))
    const echo = { repairNonce: core.state.repair.nonce, folders: noFolderEpochs, logEpoch }
    return core.apply(heard(followingPresence({ role: 'loading', ...echo }))).last('claim')
  }
  t.match(claimAfter(baseEpoch), { expected: undefined, next: { epoch: 103, history } })
  t.equal(claimAfter(0), undefined)
})

const asked = { type: 'load-asked', incarnation: other } as const
const isServed = (core) => core.last('start-transfer') !== undefined
const noted = { folders, storedFolders: folders }
const ofMembers = { ...folders, witness: 0 }
const oneCopyPrimary = { folders: ofMembers, storedFolders: ofMembers }
const joiner = (over = {}) => followingPresence({ role: 'loading', logEpoch: baseEpoch, ...over })

for (const [copies, config, own, said] of [
  [2, a, withTwoCopies, {}],
  [1, plainA, oneCopyPrimary, { hasTwoCopies: true }],
]) {
  t.test(`a primary with copies: ${copies} admits a new folder by a claim`, async (t) => {
    const joining = (logEpoch, over = {}) => {
      const view = peer(joiner({ ...said, folders: own.folders, logEpoch }))
      return new Core(config, primary({ ...own, kept: ownRecord, peer: view, ...over })).apply(
        asked,
      )
    }
    t.ok(isServed(joining(baseEpoch)))
    t.notOk(isServed(joining(undefined)), 'before its heartbeat')
    t.notOk(isServed(joining(0, { kept: 'lost' })))
    const core = joining(0)
    const next = { ...own.folders, b: core.grant().epoch }
    t.strictSame([core.state.epoch, core.last('store-folders').folders], [103, next])
    t.notOk(isServed(core.apply({ type: 'folders-stored', folders: next }, asked)))
    t.match(readinessOf(core.state, 'a').because, /b waits until both members have written/)
    const echo = joiner({ ...said, folders: next, logEpoch: 0, epoch: epochOf(103) })
    t.ok(isServed(core.apply(heard(echo), asked)))
  })
}

t.test(
  'a member of a mixed pair asks each second whether it may do without its vote file',
  async (t) => {
    const said = joiner({ hasTwoCopies: true, folders: noFolderEpochs })
    const from = primary({ kept: ownRecord, peer: peer(said), mirror: undefined })
    const core = new Core(plainA, from).apply(asked)
    core.grant()
    t.strictSame(core.last('set-timer'), { type: 'set-timer', name: 'folders', delay: 1_000 })
    const next = { ...noFolderEpochs, b: 103 }
    t.notOk(isServed(core.apply(heard({ ...said, folders: next }), asked)))
    const again = core.last('set-timer')
    const overdue = (state, config) => decide(state, timer('folders'), config).effects
    t.strictSame(overdue(core.state, plainA), [{ type: 'bypass-folders' }, again])
    t.ok(isServed(core.apply({ type: 'folders-bypassed' }, asked)))
    t.strictSame(presenceOf(core.state, plainA).folders, next)
    core.apply({ type: 'folders-stored', folders: next })
    t.strictSame(overdue(core.state, plainA), [], 'once they are stored')
    const { state: closed } = core.apply({ type: 'close-asked' })
    t.strictSame(closed.bypassedFolders, next, 'it outlasts a change of the role')
    t.equal(decide(closed, { type: 'folders-bypassed' }, plainA).state, closed)
  },
)

t.test('members that both have two copies announce only what their vote files have', async (t) => {
  const own = { ...folders, witness: 0 }
  const announced = (said) => {
    const unstored = standby({ twoCopies, folders: own, peer: peer(said) })
    return presenceOf(decide(unstored, { type: 'folders-bypassed' }, b).state, b).folders
  }
  t.strictSame(announced(leader()), noFolderEpochs)
  t.strictSame(announced(primaryPresence({ folders: own })), own)
})

t.test('a member announces the folder epochs only to a peer that can read them', async (t) => {
  const announced = (own, said) =>
    presenceOf(primary({ ...noted, ...own, peer: peer(joiner(said)) }), a).folders
  t.strictSame(announced({}, { hasTwoCopies: true }), folders)
  t.strictSame(announced({ twoCopies }, { folders }), folders)
  t.equal(announced({ twoCopies }, {}), undefined)
  t.equal(announced({}, { folders }), undefined)
})

t.test('members that both have one copy forget the folder epochs', async (t) => {
  const after = (state, config = plainA) => decide(state, idle, config).state.folders
  t.strictSame(after(primary({ ...noted, mirror: undefined, peer: undefined })), folders)
  t.strictSame(after(primary({ ...noted, mirror: other })), noFolderEpochs)
  t.strictSame(after(loading(noted), plainB), noFolderEpochs)
  t.strictSame(after(standby({ ...noted, peer: peer(leader()) }), plainB), folders)
  t.strictSame(actions(standby(), idle, plainB), [], 'without them, they write nothing')
})

t.test('a force gives a folder epoch only to a member that has them', async (t) => {
  const forced = (over) => {
    const core = new Core(plainA, starting({ stored: recovered(), phase: 'waiting', ...over }))
    core.apply({ type: 'force-asked' }, { type: 'kept', kept: formerRecord }).grant()
    return core.state
  }
  const { folders: own, epoch } = forced(noted)
  t.equal(own.a, epoch)
  t.equal(forced({}).folders, undefined)
})

t.test('a log of another history does not count beside a primary with one copy', async (t) => {
  const said = heard(leader({ hasTwoCopies: undefined, folders: ofMembers }))
  const reported = (stored) => presenceOf(decide(candidate({ stored }), said, b).state, b).logEpoch
  t.equal(reported(recovered()), baseEpoch)
  t.equal(reported(recovered({ history: otherHistory })), 0)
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
  const paired = (...view) => primary({ mode: 'paired', ...withTwoCopies, ...beside(...view) })
  const restarted = reporting(recovered())
  t.equal(roleAfter(paired(restarted), a), 'starting')
  const steppedDown = followingPresence({ role: 'loading', renounced: baseEpoch })
  t.equal(roleAfter(paired(steppedDown), a), 'starting')
  t.equal(roleAfter(standby({ ...withTwoCopies, ...beside(restarted) }), b), 'starting')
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

t.test('it does not step down for a log below the folder epoch', async (t) => {
  for (const [config, own, said] of [
    [a, { twoCopies }, {}],
    [plainA, {}, { hasTwoCopies: true }],
  ]) {
    const stepsDown = (over) => {
      const known = { ...own, folders: { ...folders, b: 99 }, kept: 'lost' }
      const restarted = heard({ ...reporting(recovered(over)), ...said }, 0n, newborn)
      const core = new Core(
        config,
        primary({ mode: 'paired', peer: peer(followingPresence(said)), ...known }),
      )
      return core.apply(restarted, lost(bothRecord)).state.role === 'starting'
    }
    t.ok(stepsDown({ epoch: epochOf(99) }), 'a log from before a switchover')
    t.ok(stepsDown({ epoch: epochOf(1_002), history: otherHistory }), 'a forced peer')
    t.notOk(stepsDown({ epoch: epochOf(97) }))
  }
})

for (const [copies, config, state, said] of [
  [2, a, candidate, {}],
  [
    1,
    plainA,
    (over) => starting({ stored: recovered(), folders, ...over }),
    { hasTwoCopies: true },
  ],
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

t.test('so does one with two copies, if a log cannot vote', async (t) => {
  const claims = (own, theirs) => {
    const said = { ...reporting(recovered({ frames: 49, ...theirs })), hasTwoCopies: true }
    const from = candidate({ stored: recovered(own), kept: 'lost', peer: peer(said) })
    return new Core(a, from).apply(lost(bothRecord)).last('claim') !== undefined
  }
  t.ok(claims({}, { isComplete: false }))
  t.ok(claims({ isComplete: false }, {}))
  t.notOk(claims({}, {}))
})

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
      readinessOf(loading({ ...noted, logEpoch, peer: peer(leader()) }), 'b', conditions),
      readinessOf(primary({ ...withTwoCopies, peer: view }), 'a', conditions),
    ].map(({ because }) => because)
  }
  for (const reason of reasons(0)) t.match(reason, /cannot join while the witness is unreachable/)
  for (const reason of reasons(baseEpoch)) t.match(reason, /is receiving the state/)
})

t.test('beside an empty witness, a winner with one copy waits for the later folder', async (t) => {
  const start = (epoch, said = { hasTwoCopies: true }) => {
    const known = { folders: { ...folders, b: 99 }, kept: 'nothing' }
    const presence = { ...reporting(recovered({ epoch })), ...said }
    const core = new Core(plainA, starting({ stored: recovered(), ...known }))
    return core.apply(heard(presence, 0n, newborn))
  }
  const waiting = start(97)
  t.notOk(waiting.last('claim'))
  t.match(coldStartReason(waiting.state, 'a'), /b has files from before its storage folder/)
  t.ok(start(99).last('claim'))
  t.ok(start(97, {}).last('claim'), 'both have one copy')
})

t.test('without a folder epoch, the peer must have been in sync in the last epoch', async (t) => {
  const restarted = (over) =>
    heard({ ...reporting(recovered(over)), hasTwoCopies: true }, 0n, newborn)
  const start = (over, kept = 'nothing') =>
    new Core(plainA, starting({ stored: recovered(), kept })).apply(restarted(over))
  const stepsDown = (over) => {
    const core = new Core(plainA, primary({ mode: 'paired', kept: 'lost' }))
    return core.apply(restarted(over), lost(bothRecord)).state.role === 'starting'
  }
  const earlier = { epoch: epochOf(99), areAccepted: true }
  for (const goesOn of [(over) => start(over).last('claim'), stepsDown]) {
    t.ok(goesOn({ areAccepted: true }))
    t.notOk(goesOn({}), 'the log of a joiner')
    t.notOk(goesOn(earlier))
  }
  const solo = starting({ stored: recovered({ isSolo: true }), outage: 'new' })
  t.match(
    coldStartReason(decide(solo, restarted(earlier), plainA).state, 'a'),
    /waits for member b/,
  )
  t.ok(start(earlier, formerRecord).last('claim'), 'with a record')
  t.match(coldStartReason(start(earlier).state, 'a'), /without the witness's record it cannot tell/)
})

t.test('a primary beside a lost record names the remedies that lose nothing first', async (t) => {
  const reason = (state) => readinessOf(state, 'a', { isRecordLost: true }).because
  const gone = (said) => ({ ...peer(followingPresence(said)), condition: 'process-gone' }) as const
  const bereft = { mode: 'paired', kept: 'lost' } as const
  const remedies = /start the witness or member b with the folder that it last had, or force/
  t.match(reason(primary({ ...bereft, peer: gone({ hasTwoCopies: true }) })), remedies)
  t.match(reason(primary({ ...withTwoCopies, mode: 'solo' })), remedies)
  t.match(reason(primary({ ...bereft, peer: gone({}) })), /waits to be forced$/)
})

t.test('a member with one copy claims after its peer has returned to starting', async (t) => {
  const left = { ...reporting(recovered()), renounced: baseEpoch, hasTwoCopies: true }
  const from = standby({ kept: bothRecord, peer: peer(leader()) })
  const { state } = decide(from, heard(left), { ...b, hasTwoCopies: false })
  t.match(state, { role: 'standby', claim: { purpose: { type: 'take-over' } } })
})

t.test("without a record, a solo log that may have handed over needs its peer's log", async (t) => {
  const solo = recovered({ isSolo: true })
  const earlier = recovered({ epoch: baseEpoch - 2 })
  const needs = (other, over = {}, hasTwoCopies = true) => {
    const known = { stored: solo, kept: 'nothing', folders, ...over }
    return needsVote(starting({ ...known, peer: peer({ ...reporting(other), hasTwoCopies }) }), 'a')
  }
  t.ok(needs(empty))
  t.notOk(needs(earlier))
  t.ok(needs(earlier, { folders: lostFolderEpochs }), 'which may be a former one')
  t.notOk(needs(earlier, { folders: undefined }), 'while the option is only being turned on')
  t.notOk(needs(empty, { stored: { ...solo, isClosed: true } }))
  t.notOk(needs(empty, { stored: { ...solo, isComplete: false } }))
  t.notOk(needs(empty, { kept: formerRecord }))
  t.notOk(needs(empty, {}, false), 'without the option')
})
