/** With two copies, a party's former folder does not count (docs/PROTOCOL.md#former-folders). */

import t from 'tap'
import { needsVote } from '#lib/core/cold-start.js'
import { isFormerRecord, isNewFolder } from '#lib/core/former-folders.js'
import { presenceOf } from '#lib/core/presence.js'
import { coldStartReason, readinessOf } from '#lib/health/readiness.js'
import { epochOf } from '#lib/util/branded.js'
import { lostFolderEpochs, noFolderEpochs } from '#lib/util/folder-epochs.js'
import { decodePresence, encodePresence } from '#lib/wire/presence.js'
import { Core, empty, force, otherHistory, recovered } from './disks.js'
import {
  baseEpoch,
  decide,
  followingPresence,
  heard,
  loading,
  other,
  peer,
  primary,
  primaryPresence,
  standby,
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
  tailChecked,
  twoCopies,
  voter,
  withTwoCopies,
} from './two-copies.js'

const hasTwoCopies = true
const asking = { type: 'load-asked', incarnation: other } as const
const postponed = [{ type: 'postpone-transfer' }]
const started = [{ type: 'start-transfer', to: other }]
const joiner = (over = {}) =>
  followingPresence({ role: 'loading', hasTwoCopies, folders, logEpoch: baseEpoch, ...over })
const leader = (over = {}) =>
  primaryPresence({ mode: 'solo', inSync: undefined, hasTwoCopies, folders, ...over })
const solo = (said, over = {}) =>
  primary({
    ...{ ...withTwoCopies, diskEpoch: baseEpoch, kept: ownRecord, mirror: undefined },
    ...{ peer: peer(said), ...over },
  })
const knowing = (more) => {
  const known = { ...folders, ...more }
  return { twoCopies, folders: known, storedFolders: known }
}

t.test('a joiner with its own log gets the transfer in the same epoch', async (t) => {
  t.strictSame(actions(solo(joiner()), asking), started)
  t.strictSame(actions(solo(joiner({ hasTwoCopies: undefined })), asking), started, 'one copy')
  t.strictSame(actions(solo(voter(recovered())), asking), postponed, 'its heartbeat is late')
  const unaware = joiner({ folders: noFolderEpochs })
  t.strictSame(actions(solo(unaware), asking), postponed, 'it lacks the folder epochs')
  const unstored = solo(joiner(), { storedFolders: undefined })
  t.strictSame(actions(unstored, asking), postponed, "the primary's disk lacks them")
})

t.test('a new folder gets it once the witness and both disks have its epoch', async (t) => {
  for (const logEpoch of [0, 99]) {
    const said = joiner({ logEpoch })
    const core = new Core(a, solo(said, knowing({ b: 100 }))).apply(asking)
    const next = { ...folders, b: 103 }
    t.strictSame(core.grant().folders, next)
    t.strictSame(core.last('store-folders').folders, next)
    const echo = heard(joiner({ logEpoch, epoch: epochOf(103), folders: next }))
    const stored = { type: 'folders-stored', folders: next } as const
    for (const input of [echo, stored])
      t.strictSame(actions(decide(core.state, input, a).state, asking), postponed)
    t.strictSame(actions(core.apply(stored, echo).state, asking), started)
  }
  const unread = solo(joiner({ logEpoch: 0 }), { kept: undefined })
  t.strictSame(actions(unread, asking), [{ type: 'read-arbiter' }, ...postponed])
})

t.test('a log without a folder epoch counts until its disk has the new epoch', async (t) => {
  const unnoted = { ...folders, b: 0 }
  const known = { ...knowing(unnoted), kept: { ...ownRecord, folders: unnoted } }
  const admitting = (logEpoch, over = {}) =>
    new Core(a, solo(joiner({ folders: unnoted, logEpoch }), { ...known, ...over })).apply(asking)
  t.equal(admitting(0).grant().folders.b, 103, 'an empty folder')
  const forced = { twoCopies: { ...twoCopies, sharedHistory: otherHistory } }
  t.equal(admitting(baseEpoch, forced).grant().folders.b, 103, 'a log of another history')
  const core = admitting(baseEpoch)
  t.equal(core.grant().folders.b, 0)
  core.apply(asking, { type: 'near', incarnation: other })
  const next = { ...folders, b: 103 }
  t.match(core.state, { mode: 'solo', mirror: other, folders: next })
  const waiting = core.state
  t.match(readinessOf(waiting, 'a').because, /b waits until both members have written/)
  const echo = heard(joiner({ epoch: epochOf(103), folders: next }))
  const stored = { type: 'folders-stored', folders: next } as const
  const modeAfter = (...inputs) => new Core(a, waiting).apply(...inputs).state.mode
  t.strictSame([modeAfter(echo), modeAfter(stored)], ['solo', 'solo'])
  t.equal(modeAfter(echo, stored), 'pairing')
  t.equal(modeAfter(asking, echo, stored, asking), 'solo', 'another stream must catch up first')
})

t.test('a joiner reports only a log that may count', async (t) => {
  const reported = (over) =>
    presenceOf(decide(candidate(over), heard(leader()), b).state, b).logEpoch
  t.equal(reported({}), baseEpoch)
  t.equal(reported({ stored: empty }), 0)
  t.equal(reported({ stored: recovered({ isRestored: true }) }), 0)
  t.equal(presenceOf(loading({ ...withTwoCopies, peer: peer(leader()) }), b).logEpoch, baseEpoch)
  const later = heard(leader({ epoch: epochOf(103) }))
  t.equal(decide(standby(withTwoCopies), later, b).state.logEpoch, baseEpoch)
  t.equal(decide(loading({ ...withTwoCopies, logEpoch: 0 }), later, b).state.logEpoch, 0)
})

t.test('a joiner without a vote file is a new folder, but can confirm its primary', async (t) => {
  const core = new Core(b, candidate({ folders: undefined, storedFolders: undefined })).apply(
    heard(leader()),
  )
  core.apply({ type: 'folders-stored', folders }).apply(heard(leader({ epoch: epochOf(103) })))
  const said = presenceOf(core.state, b)
  t.match(said, { logEpoch: baseEpoch, isFirstJoin: true })
  t.strictSame(decodePresence(encodePresence(said)), said)
  t.notOk(isNewFolder(followingPresence({ role: 'loading' }), 0), 'a joiner with one copy')
  const first = joiner({ isFirstJoin: true, repairNonce: 9 })
  t.match(actions(solo(first), asking), [{ type: 'claim' }])
  const repair = { nonce: 9, found: undefined, epoch: baseEpoch }
  t.match(actions(solo(first, { repair }), idle), [{ type: 'store-folders' }])
})

t.test('a follower stores what its primary announces, and announces its disk', async (t) => {
  const next = { ...folders, witness: 102 }
  const core = new Core(b, loading(withTwoCopies)).apply(heard(leader({ folders: next })))
  t.match(core.effects, [{ type: 'store-folders', folders: next }, { type: 'read-arbiter' }])
  t.strictSame(presenceOf(core.state, b).folders, folders)
  core.apply({ type: 'folders-stored', folders: next })
  t.strictSame(core.last('announce').presence.folders, next)
  t.strictSame(actions(core.state, heard(leader({ folders: undefined })), b), [])
  core.apply(heard(primaryPresence({ mode: 'solo', inSync: undefined })))
  t.strictSame(core.state.folders, { ...folders, witness: 0 }, 'a primary with one copy')
  t.strictSame(actions(standby(), { type: 'folders-stored', folders }, b), [])
})

t.test('each member keeps the later of both values, up to the epoch', async (t) => {
  const known = knowing({ b: 99 })
  const forgetful = { folders: noFolderEpochs }
  t.strictSame(actions(loading(known), heard(leader(forgetful)), b), [])
  const stores = (state, said, config) => actions(state, heard(said), config).at(0).folders
  t.strictSame(stores(solo(joiner()), joiner({ folders: known.folders }), a), known.folders)
  const ahead = knowing({ a: 999 })
  t.equal(stores(loading(ahead), leader(), b).a, baseEpoch)
  t.equal(stores(solo(joiner()), joiner({ folders: ahead.folders }), a).a, baseEpoch)
})

t.test('a primary notes its own folder before any transfer', async (t) => {
  const core = new Core(a, solo(joiner(), { ...knowing({ a: 0 }), diskEpoch: 99 }))
  t.strictSame(actions(core.state, asking), postponed)
  core.apply({ type: 'stored', epoch: baseEpoch })
  t.equal(core.last('store-folders').folders.a, baseEpoch)
})

t.test('a force makes the folder a new one', async (t) => {
  const waived = new Core(a, candidate({ outage: 'new' })).apply(force)
  t.equal(waived.last('store-folders').folders.a, waived.state.epoch)
  const kept = { ...formerRecord, history: otherHistory }
  const record = new Core(a, candidate({ kept })).apply(force, { type: 'kept', kept }).grant()
  t.equal(record.folders.a, record.epoch)
})

t.test('a log on a volume that is mounted later comes with its vote file', async (t) => {
  const core = new Core(a).start(empty).apply({ type: 'disk-changed' })
  core.apply({ type: 'recovered', stored: recovered(), voteFile: { vote: 103, folders } })
  t.match(core.state, { highest: 103, twoCopies: { vote: 103 }, folders })
  const salvaged = { kind: 'unusable' }
  const from = candidate({ stored: { kind: 'recovering' }, twoCopies: { ...twoCopies, salvaged } })
  const stored = recovered({ isSalvaged: true })
  t.equal(decide(from, { type: 'recovered', stored, voteFile: {} }, a).state.stored, salvaged)
})

t.test('folder epochs from a recovery apply to a peer that was heard before', async (t) => {
  const former = peer(voter(recovered({ epoch: folders.b - 1 })))
  const from = candidate({ stored: { kind: 'recovering' }, folders: undefined, peer: former })
  for (const found of [{ voteFile: { folders } }, { loggedFolders: folders }]) {
    const event = { type: 'recovered', stored: recovered(), ...found }
    t.strictSame(decide(from, event, a).state.peer.presence.stored, empty)
  }
})

t.test('a lost record is restored once both disks have the new epoch of the witness', async (t) => {
  const repair = { nonce: 9, found: undefined, epoch: baseEpoch }
  const next = { ...folders, witness: 102 }
  const modes = { loading: {}, standby: { mode: 'paired', mirror: other, kept: bothRecord } }
  for (const [role, over] of Object.entries(modes)) {
    const core = new Core(a, solo(joiner({ role }), { repair, ...over })).apply(idle)
    t.equal(core.last('store-folders'), undefined, 'the folder may return while nobody echoes')
    core.apply(heard(joiner({ role, repairNonce: 9 })))
    t.strictSame(core.last('store-folders').folders, next)
    t.ok(isFormerRecord(core.state, ownRecord))
    core.apply({ type: 'record-lost', found: undefined, newest: ownRecord })
    core.apply({ type: 'folders-stored', folders: next })
    t.equal(core.last('claim'), undefined)
    core.apply(heard(joiner({ role, repairNonce: 9, folders: next })))
    t.notOk(isFormerRecord(core.state, core.grant()))
  }
})

t.test('the echo of a former folder restores no record', async (t) => {
  const repair = { nonce: 9, found: undefined, epoch: baseEpoch }
  const said = joiner({ logEpoch: 99, repairNonce: 9 })
  const begins = (over) =>
    actions(solo(said, { ...knowing({ b: 100 }), repair, ...over }), idle).length > 0
  t.notOk(begins({}))
  t.ok(begins({ admitted: other }))
})

t.test('only a vote elects a primary beside an empty witness', async (t) => {
  const beside = (kept) => candidate({ kept, peer: peer(voter(recovered())) })
  t.ok(needsVote(beside('nothing'), 'a'))
  t.notOk(needsVote(beside(formerRecord), 'a'))
})

t.test("a peer's former folder counts as empty, also after a restart", async (t) => {
  const seen = (stored) =>
    new Core(a).apply({ type: 'opened', folders: { ...folders, b: 103 } }, heard(voter(stored)))
      .state.peer.presence
  t.match(seen(recovered()), { stored: empty, ballot: undefined })
  t.ok(seen(recovered({ epoch: epochOf(103) })).ballot)
  t.ok(seen(recovered({ isRestored: true })).stored.isRestored)
  const waiting = candidate({ ...knowing({ b: 103 }), outage: 'new' })
  const { state } = decide(waiting, heard(voter(recovered())), a)
  t.match(coldStartReason(state, 'a'), /member b has files from before .* start the witness/)
})

const replaced = { ...formerRecord, epoch: epochOf(104), folders: { ...folders, a: 104 } }

t.test('a member that finds its folder replaced neither fetches nor claims', async (t) => {
  const core = new Core(a, candidate()).apply({ type: 'kept', kept: replaced }, tailChecked())
  t.match(core.state.stored, { kind: 'unusable', isSalvageable: true })
  t.equal(core.last('claim') ?? core.last('fetch-tail'), undefined)
  t.match(coldStartReason(core.state, 'a'), /files from before its storage folder was last/)
  core.apply(force)
  t.strictSame(core.last('recover'), { type: 'recover', isSalvaging: true, isFormer: true })
  const unrelated = { ...replaced, history: otherHistory }
  t.equal(decide(candidate(), { type: 'kept', kept: unrelated }, a).state.stored.kind, 'recovered')
})

t.test('nor does it claim after a comparison of the disks', async (t) => {
  const said = { ...voter(recovered({ frames: 9 })), drawEcho: candidate().draw }
  const claims = (kept) => {
    const from = candidate({ kept, peer: peer(said), election: { windows: 2, tail: 'closed' } })
    return actions(from, heard(said)).some(({ type }) => type === 'claim')
  }
  t.ok(claims({ ...replaced, folders }))
  t.notOk(claims(replaced))
})

t.test('heartbeats carry the folder epochs only to a peer that keeps them', async (t) => {
  const known = knowing({ a: 2 ** 48 - 1, b: 2 ** 47 })
  const joining = loading({ ...known, logEpoch: 2 ** 48 - 2, peer: peer(leader()) })
  for (const state of [joining, solo(joiner(), known)]) {
    const said = presenceOf(state, a)
    t.strictSame(said.folders, known.folders)
    t.strictSame(decodePresence(encodePresence(said)), said)
  }
  t.equal(presenceOf(solo(followingPresence()), a).folders, undefined)
})

t.test('only a new folder waits for the repair of a damaged vote file', async (t) => {
  const damaged = (logEpoch) => joiner({ folders: lostFolderEpochs, logEpoch })
  t.strictSame(actions(solo(damaged(baseEpoch)), asking), started)
  t.strictSame(actions(solo(damaged(0), { admitted: other }), asking), postponed)
  const beside = solo(damaged(baseEpoch), { ...knowing({ witness: 102 }) })
  t.strictSame(actions(beside, asking), postponed, 'the witness has a later folder than its log')
})

t.test('without its vote file, a member counts no peer that may be a former one', async (t) => {
  const lost = { ...knowing(lostFolderEpochs), twoCopies: { ...twoCopies, formerWitness: 'none' } }
  const proposes = (epoch, over) => {
    const said = voter(recovered({ epoch: epochOf(epoch), frames: 9 }))
    const from = candidate({ ...lost, peer: peer(said), ...over })
    return actions(from, idle).some(({ type }) => type === 'store-vote')
  }
  const unread = { kept: undefined, outage: 'new' }
  t.ok(proposes(baseEpoch, unread))
  t.notOk(proposes(99, unread))
  const earlier = peer(voter(recovered({ epoch: epochOf(99) })))
  const waiting = candidate({ ...lost, peer: earlier, ...unread })
  t.match(
    coldStartReason(waiting, 'a'),
    /without its vote file .* start member b and the witness .* force member a, which gives up such calls/,
  )
  t.notMatch(coldStartReason({ ...waiting, stored: empty }, 'a'), /vote file/)
  t.ok(proposes(99, {}), 'the record has the folder epoch')
  t.notOk(proposes(99, { kept: { ...formerRecord, folders: { ...folders, b: 100 } } }))
  t.ok(proposes(99, { kept: { ...formerRecord, folders: undefined } }))
})

t.test('an election gives a member without its vote file the folder epochs', async (t) => {
  const vote = epochOf(1_001)
  const elected = (own, witnessEpoch, over = {}) => {
    const said = voter(recovered({ frames: 9 }), vote)
    const from = candidate({
      ...own,
      twoCopies: { ...own.twoCopies, vote, formerWitness: 'none' },
      peer: peer({ ...said, ballot: { ...said.ballot, witnessEpoch } }),
      ...{ highest: vote, election: { windows: 2, vote }, ...over },
    })
    const { role, folders, kept } = decide(from, idle, a).state
    return [role, folders.b, folders.witness, kept !== undefined]
  }
  const unread = { kept: undefined }
  const oneCopy = (epoch) => ({ kept: { ...formerRecord, epoch, folders: undefined } })
  for (const own of [{ folders: undefined }, knowing(lostFolderEpochs)]) {
    t.strictSame(elected(own, baseEpoch), ['primary', 1, baseEpoch, true])
    t.strictSame(elected(own, 102), ['primary', 1, 102, false], 'a former record')
    t.strictSame(elected(own, 102, unread), ['primary', 0, 102, false])
    for (const unknown of [0, 1])
      t.strictSame(elected(own, unknown), ['primary', 1, 2_001, false], 'nobody knows')
    t.strictSame(elected(own, 0, unread), ['primary', baseEpoch, 2_001, false])
    t.strictSame(elected(own, 0, oneCopy(baseEpoch)), ['primary', 0, baseEpoch, true], 'turned on')
    t.strictSame(elected(own, 0, oneCopy(99)), ['primary', baseEpoch, 2_001, false])
  }
  t.strictSame(elected(withTwoCopies, 100), ['primary', 1, baseEpoch, true], 'it has its file')
  t.strictSame(elected(withTwoCopies, 102), ['primary', 1, 102, false], 'it has missed a value')
})

t.test(
  'a standby with a damaged vote file uses no tail until it has the folder epochs',
  async (t) => {
    const lost = {
      ...knowing(lostFolderEpochs),
      twoCopies: { ...twoCopies, formerWitness: 'none' },
    }
    const core = new Core(b, standby({ ...lost, peer: peer(leader({ folders: undefined })) }))
    t.equal(core.apply(idle).last('store-witness'), undefined)
    core.apply(heard(leader({ mode: 'paired', inSync: b.incarnation })))
    core.apply({ type: 'folders-stored', folders })
    t.match(core.last('store-witness'), { isCurrent: true })
  },
)
