/** With two copies, a changed witness elects nobody until it is current (docs/PROTOCOL.md#changing-the-arbiter). */

import t from 'tap'
import { isBackupHeld, needsVote } from '#lib/core/cold-start.js'
import { mayBeForced } from '#lib/core/roles/force.js'
import { shouldChangeArbiter } from '#lib/core/roles/new-arbiter.js'
import { coldStartReason } from '#lib/health/readiness.js'
import { epochOf } from '#lib/util/branded.js'
import { claimId } from '#lib/util/claim-id.js'
import { Core, empty, exchange, force, otherHistory, recovered, soloRecord } from './disks.js'
import {
  decide,
  loading,
  other,
  peer,
  presence,
  primary,
  primaryPresence,
  standby,
} from './states.js'
import {
  a,
  actions,
  b,
  candidate,
  formerRecord,
  idle,
  ownRecord,
  tailChecked,
  timer,
  twoCopies,
  voter,
  withTwoCopies,
} from './two-copies.js'

const moved = { ...twoCopies, formerWitness: 'witness x:1' }
const left = { ...twoCopies, formerWitness: 'none' }
const notes = (effects) =>
  effects.filter(({ type }) => type === 'store-witness').map(({ isCurrent }) => isCurrent)

t.test('a member alone neither uses the new witness nor leaves the former one', async (t) => {
  t.match(actions(candidate(), tailChecked()), [{ type: 'claim' }])
  for (const input of [idle, tailChecked()])
    t.strictSame(actions(candidate({ twoCopies: moved }), input), [])
})

t.test('both members leave the former witness before they vote', async (t) => {
  const [first, second] = [a, b].map((config) =>
    new Core(config)
      .apply({ type: 'opened', formerWitness: moved.formerWitness })
      .apply({ type: 'kept', kept: formerRecord })
      .apply({ type: 'recovered', stored: recovered() }),
  )
  const vote = epochOf(1_001)
  for (const core of [first, second]) {
    exchange(first, second)
    t.equal(first.state.role, 'starting')
    t.strictSame(
      core.effects.filter(({ type }) => ['store-witness', 'store-vote', 'claim'].includes(type)),
      [
        { type: 'store-witness', isCurrent: false },
        { type: 'store-vote', vote },
      ],
    )
    core.apply({ type: 'vote-stored', vote })
  }
  exchange(first, second)
  t.match(first.state, { role: 'primary', epoch: vote, twoCopies: { formerWitness: 'none' } })
})

const beside = (stored, more = {}, own = recovered()) =>
  candidate({ twoCopies: moved, stored: own, peer: peer({ ...voter(stored), ...more }) })

t.test('only logs that were written with one copy need no vote', async (t) => {
  t.ok(needsVote(beside(recovered()), a.self))
  t.notOk(needsVote(beside(recovered(), { hasTwoCopies: undefined }), a.self))
  for (const log of [recovered({ isSolo: true }), recovered({ isComplete: false })]) {
    t.notOk(needsVote(beside(log), a.self))
    t.notOk(needsVote(beside(recovered(), {}, log), a.self))
  }
})

t.test('a member waits beside a new disk, until it is forced', async (t) => {
  for (const disk of [empty, recovered({ frames: 10, isRestored: true })]) {
    const [own, other] = [new Core(a), new Core(b)]
    own.apply({ type: 'opened', formerWitness: moved.formerWitness })
    own.apply({ type: 'kept', kept: undefined }).apply({ type: 'recovered', stored: recovered() })
    other.apply({ type: 'opened', formerWitness: 'none' })
    other.apply({ type: 'kept', kept: undefined }).apply({ type: 'recovered', stored: disk })
    exchange(own, other)
    t.strictSame([own.last('claim'), notes(own.effects)], [undefined, []])
    t.strictSame(notes(other.effects), [true])
    own.apply(force).apply({ type: 'kept', kept: undefined })
    t.ok(own.last('claim'))
  }
})

const foreignRecord = { ...soloRecord('b', 100), history: otherHistory }
const gaveWay = recovered({ epoch: epochOf(102), history: otherHistory, hasGivenWay: true })

t.test('a witness without the record lets only a force choose beside a new disk', async (t) => {
  const backups = [45, 55].map((frames) => recovered({ frames, isRestored: true }))
  const options = [
    [true, true],
    [true, false],
    [false, true],
  ]
  for (const record of [undefined, foreignRecord])
    for (const disk of [empty, ...backups])
      for (const [onA, onB] of options) {
        const kept = { type: 'kept', kept: record }
        const own = new Core({ ...a, hasTwoCopies: onA }).start(recovered()).apply(kept)
        const other = new Core({ ...b, hasTwoCopies: onB }).start(disk).apply(kept)
        exchange(own, other)
        t.strictSame([own.last('claim'), other.last('claim')], [undefined, undefined])
        const later = disk.frames === 55 ? other : own
        later.apply(force, kept)
        later.apply({ type: 'granted', claim: later.last('claim').next.claim })
        t.equal(later.state.role, 'primary')
      }
})

t.test('an empty member begins a new pair only with its peer, or if it is forced', async (t) => {
  const kept = { type: 'kept', kept: undefined }
  const alone = (config) => new Core(config).start(empty).apply(kept, timer('start'))
  t.ok(alone({ ...a, hasTwoCopies: false }).last('claim'))
  t.equal(alone(a).last('claim'), undefined)
  t.ok(alone(a).apply(force, kept).last('claim'))
  const both = [alone(a), alone(b)]
  exchange(...both)
  t.equal(both.filter((core) => core.last('claim')).length, 1)
})

t.test('a member that has given way counts as a new disk', async (t) => {
  const over = { kept: foreignRecord, peer: peer(voter(gaveWay)) }
  t.ok(needsVote(candidate(over), a.self))
  t.ok(mayBeForced(candidate(over), a))
  t.ok(isBackupHeld(candidate({ ...over, stored: recovered({ isRestored: true }) })))
})

t.test('its own grant of a new history does not make a member wait', async (t) => {
  const grant = (diskEpoch) => {
    const claim = claimId(1n, epochOf(diskEpoch), true)
    return candidate({ kept: { ...soloRecord('a', 103), history: otherHistory, claim } })
  }
  t.notOk(needsVote(grant(101), 'a'))
  t.ok(needsVote(grant(101), 'b'))
  t.ok(needsVote(grant(0), 'a'), 'but that of a first start without its disk does')
})

t.test('a solo primary whose record is lost needs only one force', async (t) => {
  const core = new Core(a, primary({ ...withTwoCopies, kept: ownRecord }))
  core.apply({ type: 'record-lost', found: undefined, newest: ownRecord }, force)
  t.match(core.state, { role: 'primary', twoCopies: { isWaived: true } })
  t.equal(core.state.epoch, 1_001, 'above any epoch that the record may have had')
})

t.test('a waiting member uses the tail once the witness has its record again', async (t) => {
  const newest = { ...formerRecord, epoch: epochOf(102) }
  const core = new Core(a, candidate({ kept: newest }))
  core.apply({ type: 'record-lost', found: undefined, newest })
  t.match(coldStartReason(core.state, 'a'), /the witness has no record of that state/)
  for (const kept of [undefined, formerRecord]) core.apply({ type: 'kept', kept })
  t.equal(core.state.kept, 'lost', 'an old copy does not count')
  core.apply({ type: 'kept', kept: newest }, tailChecked())
  t.ok(core.last('claim'))
})

t.test('a new disk says why it does not follow a primary', async (t) => {
  const view = peer(presence({ role: 'primary', hasTwoCopies: true }))
  const reason = (kept) => coldStartReason(candidate({ stored: empty, kept, peer: view }), 'a')
  t.match(reason('nothing'), /no record to show that member b is still the primary.*force member b/)
  t.match(reason(formerRecord), /waits for member b, which is primary/)
})

t.test('two logs are compared beside a witness without the record', async (t) => {
  const [own, other] = [a, b].map((config) =>
    new Core(config).start(recovered()).apply({ type: 'kept', kept: undefined }),
  )
  exchange(own, other)
  t.match(own.last('store-vote'), { vote: 1_001 })
  t.equal(own.last('claim'), undefined)
})

t.test(
  'a backup names the remedy that fits its peer, and is forced without the witness',
  async (t) => {
    const stored = recovered({ isRestored: true })
    const beside = (over) => candidate({ stored, peer: peer({ ...voter(recovered()), ...over }) })
    t.match(coldStartReason(beside({}), 'a'), /check the witness's disk/)
    t.match(coldStartReason(beside({ hasTwoCopies: undefined }), 'a'), /b with storage.copies: 2/)
    t.match(coldStartReason(beside({ stored }), 'a'), /so has member b.*whose backup/)
    t.ok(mayBeForced({ ...beside({ stored }), outage: 'lasting' }, a))
  },
)

t.test('a restored backup needs no vote, also if it hears its peer first', async (t) => {
  const [own, other] = [new Core(a), new Core(b).start(empty)]
  own.apply({ type: 'opened', formerWitness: 'none' }).apply({ type: 'kept', kept: formerRecord })
  exchange(own, other)
  own.apply({ type: 'recovered', stored: recovered({ isRestored: true }) })
  t.match(coldStartReason(own.state, 'a'), /not mounted; start member b with .* force member a/)
  t.ok(own.apply(force, { type: 'kept', kept: formerRecord }).last('claim'))
  t.equal(own.state.twoCopies.formerWitness, undefined)
})

t.test('beside a restored backup, a member continues or can be forced', async (t) => {
  const tails = {
    closed: tailChecked({ isOpen: false }),
    failing: { type: 'tail-checked', tail: undefined },
  }
  for (const frames of [45, 50, 55])
    for (const formerWitness of [undefined, 'none', moved.formerWitness])
      for (const [name, checked] of Object.entries(tails)) {
        const kept = { type: 'kept', kept: formerRecord }
        const restored = new Core(a).start(recovered({ frames, isRestored: true })).apply(kept)
        const other = new Core(b).apply({ type: 'opened', formerWitness }, kept)
        other.apply({ type: 'recovered', stored: recovered() })
        exchange(restored, other)
        other.apply(timer('election'), timer('election'), checked)
        t.equal(restored.last('claim'), undefined)
        const { state: waiting } = restored
        if (!other.last('claim')) for (const core of [restored, other]) core.apply(force, kept)
        const claims = [restored, other].filter((core) => core.last('claim'))
        t.equal(claims.length, 1, `${frames} frames, ${formerWitness}, a ${name} tail`)
        t.notOk(mayBeForced({ ...waiting, outage: 'lasting' }, a), 'but not without the witness')
      }
})

t.test('the new witness counts once it names this primary, or the member is in sync', async (t) => {
  const noted = (state) => notes(actions(state, idle))
  t.strictSame(noted(standby({ twoCopies: left })), [true])
  t.strictSame(noted(primary({ twoCopies: left, kept: ownRecord })), [true])
  t.strictSame(noted(primary({ twoCopies: left, kept: formerRecord })), [])
  t.strictSame(noted(primary({ twoCopies: moved, kept: 'nothing' })), [false])
  t.strictSame(noted(loading({ twoCopies: moved, phase: 'asking' })), [])
  t.strictSame(noted(loading({ twoCopies: moved, phase: 'catching-up' })), [false])
  const following = standby({
    twoCopies: left,
    peer: peer(primaryPresence({ hasTwoCopies: true })),
  })
  t.strictSame(decide(following, idle, a).state.twoCopies, twoCopies)
})

t.test('only a primary that was forced to one copy adopts the witness of its peer', async (t) => {
  const solo = (more) =>
    primary({ peer: peer(presence({ role: 'starting' })), twoCopies: { ...twoCopies, ...more } })
  const arbiters = { used: 'x', configured: 'x', peer: 'y' }
  t.notOk(shouldChangeArbiter(solo({}), arbiters, other))
  const forced = solo({ isWaived: true })
  t.ok(shouldChangeArbiter(forced, arbiters, other))
  t.strictSame(notes(actions(forced, { type: 'arbiter-changed' })), [false])
})
