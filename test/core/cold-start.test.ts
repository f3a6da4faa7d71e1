/**
 * The cold start of members with `storage`: the newer state wins whichever member starts first, a
 * member without proof waits, and a history continues only if nothing can be missing from it.
 */

import t from 'tap'
import { compareStored } from '#lib/core/cold-start.js'
import { observerDraw, presenceOf } from '#lib/core/presence.js'
import type { CoreConfig, State, StoredState } from '#lib/core/state.js'
import { drawFrom } from '#lib/core/transition.js'
import { epochOf, type MemberId } from '#lib/util/branded.js'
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
  decide,
  fenced,
  heard,
  history,
  ignored,
  loading,
  other,
  peer,
  presence,
  primary,
  primaryPresence,
  starting,
} from './states.js'

const asA = withStorage('a')
const [e102, e103] = [epochOf(102), epochOf(103)]
const solo = recovered({ isSolo: true })
const unknownEnd = unusable({ epoch: epochOf(0), frameEpoch: epochOf(2 ** 48 - 1) })
const peerGone = { type: 'found', incarnation: other, verdict: 'process-gone' } as const

t.test('a member reads its disk first, and decides nothing meanwhile', async (t) => {
  const a = new Core(withStorage('a', { onLoss: 'go' })).apply({ type: 'opened' })
  t.strictSame(a.last('recover'), { type: 'recover' })
  t.match(a.last('announce'), { presence: { stored: recovering, isBlank: false } })
  a.apply(windowEnd, heard(primaryPresence({ mode: 'solo' })))
  t.equal(a.state.role, 'starting')
  a.apply({ type: 'recovered', stored: solo })
  t.equal(a.state.role, 'loading', 'then it follows the live primary')
})

t.test('the end of the recovery is announced, and restarts the start window', async (t) => {
  const stored = recovered()
  const { effects } = decide(starting({ stored: recovering }), { type: 'recovered', stored }, asA)
  t.strictSame(effects, [
    { type: 'set-timer', name: 'start', delay: asA.startWindow },
    {
      type: 'announce',
      presence: presence({ draw: 7n, stored, isBlank: false, epoch: baseEpoch, history }),
    },
  ])
})

for (const from of [primary(), starting(), starting({ stored: solo })]) {
  const stored = 'stored' in from ? 'that has recovered' : 'that is not recovering'
  const name = `a ${from.role} member ${stored} ignores the end of a recovery`
  ignored(name, from, { type: 'recovered', stored: empty }, asA)
}

const newerAndOlder: Readonly<Record<string, readonly [StoredState, StoredState]>> = {
  'more frames win within an epoch': [recovered({ frames: 51, isComplete: false }), recovered()],
  'a later epoch wins over more frames': [recovered({ epoch: e103, frames: 49 }), recovered()],
  'a solo primary wins over its follower': [recovered({ isSolo: true, frames: 49 }), recovered()],
  'a complete log wins over an equal one': [recovered(), recovered({ isComplete: false })],
  'a later history wins': [{ ...solo, history: otherHistory, epoch: e103, frames: 1 }, solo],
  'more frames win after a split brain': [
    { ...solo, frames: 51 },
    { ...solo, epoch: e102 },
  ],
  'a state without frames wins over an empty disk': [recovered({ frames: 0 }), empty],
  'an intact log wins over a damaged copy': [recovered(), unusable()],
  'a later epoch wins over a damaged log': [recovered({ epoch: e103, frames: 9 }), unusable()],
  'a solo primary wins over a log whose end is unknown': [solo, unknownEnd],
}

for (const [name, [newer, older]] of Object.entries(newerAndOlder)) {
  t.test(`${name}, on either member and in either order`, async (t) => {
    for (const member of ['a', 'b'] as const) {
      for (const isFirst of [true, false]) {
        const winner = new Core(withStorage(member)).start(newer)
        const loser = new Core(withStorage(member === 'a' ? 'b' : 'a')).start(older)
        if (isFirst) exchange(winner, loser)
        else exchange(loser, winner)
        t.match(winner.last('emit-role'), { role: 'primary', cause: 'recovered' })
        t.equal(winner.last('begin-history')?.over, 'stored')
        t.strictSame([loser.state.role, loser.last('begin-history')], ['loading', undefined])
      }
    }
  })
}

t.test('of two equal states, that of the last primary wins', async (t) => {
  const { a } = meet([recovered(), recovered()])
  const { b } = meet([recovered({ epoch: e102 }), recovered({ epoch: e102 })])
  for (const winner of [a, b])
    t.match(winner.last('begin-history'), { history, wasLastPrimary: true })
})

t.test('a winner knows if its peer may have sent outputs after its log ended', async (t) => {
  t.equal(
    meet([empty, recovered()]).b.last('begin-history')?.wasLastPrimary,
    false,
    'it was standby',
  )
  const { a } = meet([recovered(), unusable({ epoch: e102 })])
  t.equal(a.last('begin-history')?.wasLastPrimary, false, 'its peer took over')
})

t.test('of two empty members, the draw lets one begin from init()', async (t) => {
  const { a, b } = meet([empty, empty])
  t.match(a.last('emit-role'), { role: 'primary', cause: 'draw-won' })
  t.equal(a.last('begin-history')?.over, 'nothing')
  t.equal(b.state.role, 'loading')
})

const undecided: Readonly<Record<string, readonly [StoredState, StoredState]>> = {
  'one is still recovering': [solo, recovering],
  'a damaged log has more frames': [recovered(), unusable({ frames: 51 })],
  'a damaged log has a later epoch': [solo, unusable({ epoch: e102, frameEpoch: e102 })],
  'the end of a damaged log is unknown': [recovered(), unknownEnd],
  'one disk is damaged and the other empty': [empty, unusable()],
  'both disks are damaged': [unusable(), unusable({ frames: 1 })],
}

for (const [name, disks] of Object.entries(undecided)) {
  t.test(`both members wait if ${name}, even with onLoss 'go'`, async (t) => {
    for (const { a, b } of [disks, [disks[1], disks[0]] as const].map((each) =>
      meet(each, { onLoss: 'go' }),
    )) {
      const roles = [a, b].map((core) => core.apply(windowEnd).state.role)
      t.strictSame(roles, ['starting', 'starting'])
    }
  })
}

t.test("both members wait after a split brain with reunion 'halt'", async (t) => {
  const { a, b } = meet([solo, { ...solo, epoch: e102 }], { reunion: 'halt' })
  for (const core of [a, b]) t.match(core.state, { role: 'starting', phase: 'waiting' })
})

/** Every combination of the values that the comparison can tell apart. */
function allDisks(): StoredState[] {
  const disks: StoredState[] = [empty, recovering, unknownEnd]
  for (const epoch of [baseEpoch, e102]) {
    for (const frames of [50, 51]) {
      for (const isSet of [false, true]) {
        const end = { epoch, frames }
        disks.push(unusable({ ...end, frameEpoch: isSet ? epoch : epochOf(99) }))
        disks.push(recovered({ ...end, isSolo: isSet, history: otherHistory }))
        disks.push(recovered({ ...end, isSolo: isSet }))
        disks.push(recovered({ ...end, isSolo: isSet, isComplete: false }))
      }
    }
  }
  return disks
}

const opposite = { wins: 'loses', loses: 'wins', tie: 'tie', pending: 'pending', stuck: 'stuck' }

/** The first rule that two members with these disks break. */
function brokenRule(
  disks: readonly [StoredState, StoredState],
  over: Partial<CoreConfig>,
): string | undefined {
  const [onA, onB] = disks
  const viewOfA = starting({ stored: onA, peer: peer(reporting(onB)) })
  const viewOfB = starting({ stored: onB, peer: peer(reporting(onA)) })
  const result = compareStored(viewOfA, withStorage('a', over))
  if (compareStored(viewOfB, withStorage('b', over)) !== opposite[result]) return 'they disagree'
  const { a, b } = meet(disks, over)
  const begun = [a, b].flatMap((core) => core.apply(windowEnd).last('begin-history') ?? [])
  const isDecided = result !== 'pending' && result !== 'stuck'
  if (begun.length !== Number(isDecided)) return `${begun.length} members began`
  const hasFiles = onA.kind !== 'empty' || onB.kind !== 'empty'
  if (hasFiles && begun[0]?.over === 'nothing') return 'an empty disk won'
  const obeyed = [obeysForce(viewOfA, asA, over), obeysForce(viewOfB, withStorage('b'), over)]
  if (result === 'stuck' && !obeyed.includes(true)) return 'neither member can be forced'
  const isLoserForced = (result === 'wins' && obeyed[1]) || (result === 'loses' && obeyed[0])
  return isLoserForced ? 'the loser can be forced while the winner begins' : undefined
}

function obeysForce(state: State, config: CoreConfig, over: Partial<CoreConfig>): boolean {
  return decide(state, force, { ...config, ...over }).effects.length > 0
}

for (const reunion of ['more-work', 'halt'] as const) {
  t.test(`for any two disks, one member begins or can be forced (${reunion})`, async (t) => {
    // `reunion` matters only between solo primaries.
    const disks = allDisks().filter(
      (disk) => reunion !== 'halt' || ('isSolo' in disk && disk.isSolo),
    )
    const pairs = disks.flatMap((onA) => disks.map((onB) => [onA, onB] as const))
    const broken = pairs.flatMap((pair) => {
      const rule = brokenRule(pair, { reunion })
      return rule === undefined ? [] : [{ rule, pair }]
    })
    t.strictSame(broken.slice(0, 2), [], `${pairs.length} pairs`)
  })
}

t.test('the history continues only if nothing can be missing', async (t) => {
  const crashed = recovered({ isComplete: false })
  const cases: readonly (readonly [string, StoredState, StoredState, boolean])[] = [
    ['both logs are complete', recovered(), recovered(), true],
    ['the damaged log was complete', recovered(), unusable(), true],
    ['a complete solo log needs no peer', solo, empty, true],
    ['the winner crashed', { ...crashed, frames: 51 }, recovered(), false],
    ['a solo primary crashed', { ...crashed, isSolo: true }, recovered(), false],
    ['the peer crashed, and may have gone solo', recovered(), crashed, false],
    ['the peer lost its disk', recovered(), empty, false],
    ['both were solo', { ...solo, epoch: e103 }, solo, false],
  ]
  for (const [name, onA, onB, isContinued] of cases) {
    const { a } = meet([onA, onB])
    t.strictSame(
      [a.state.role, a.last('begin-history')?.history === history],
      ['primary', isContinued],
      name,
    )
  }
})

t.test('the new epoch is above the stored one, even if the clock went back', async (t) => {
  const a = new Core(asA).start({ ...solo, epoch: epochOf(5_001) }).apply(windowEnd)
  t.match(a.last('begin-history'), { history, epoch: 5_003, over: 'stored', wasLastPrimary: true })
})

t.test('without its peer, only a former solo primary begins', async (t) => {
  t.equal(new Core(asA).start(solo).state.role, 'starting', 'not within the start window')
  t.equal(new Core(asA).start(solo).apply(windowEnd).state.role, 'primary')
  for (const stored of [recovered(), empty, unusable()]) {
    const { state } = new Core(asA).start(stored).apply(windowEnd)
    t.match(state, { role: 'starting', phase: 'waiting' }, stored.kind)
  }
})

t.test('an older member that starts first waits for the newer one', async (t) => {
  const b = new Core(withStorage('b')).start(recovered()).apply(windowEnd)
  const a = new Core(asA).start({ ...solo, epoch: e103 })
  exchange(b, a)
  t.strictSame([a.state.role, b.state.role], ['primary', 'loading'])
})

t.test('a solo log is no proof once a later epoch of the peer is known', async (t) => {
  const roleWith = (member: MemberId, epoch: number) =>
    new Core(asA, starting({ record: soloRecord(member, epoch) })).start(solo).apply(windowEnd)
      .state.role
  t.equal(roleWith('b', 102), 'starting', 'from the folder')
  t.equal(roleWith('b', 100), 'primary', 'an earlier one does not count')
  t.equal(roleWith('a', 103), 'primary', 'nor does its own')
  const later = heard(reporting(recovered({ epoch: e102 })))
  const { state } = new Core(asA).start(solo).apply(later, peerGone, windowEnd)
  t.equal(state.role, 'starting', 'from a heartbeat')
})

t.test("onLoss 'go' begins a new history alone, but never over an unusable log", async (t) => {
  const config = withStorage('a', { onLoss: 'go' })
  const begin = (stored: StoredState) =>
    new Core(config).start(stored).apply(windowEnd).last('begin-history')
  t.equal(begin(recovered())?.over, 'stored')
  t.not(begin(recovered())?.history, history)
  t.equal(begin(empty)?.over, 'nothing')
  t.equal(begin(unusable()), undefined)
})

t.test('the report of a lost peer does not prove that nothing is missing', async (t) => {
  const a = new Core(withStorage('a', { onLoss: 'go' })).start(recovered())
  a.apply(heard(reporting(recovered(), 0n)), { ...peerGone, verdict: 'unreachable' }, windowEnd)
  t.equal(a.state.role, 'primary')
  t.not(a.last('begin-history')?.history, history)
})

t.test('a peer without storage counts as empty', async (t) => {
  const a = new Core(withStorage('a', { hasStorage: false })).apply({ type: 'opened' })
  const b = new Core(withStorage('b')).start(recovered())
  exchange(a, b)
  t.strictSame([a.state.role, b.state.role], ['loading', 'primary'], 'despite its higher draw')
  const draw = drawFrom({ entropy: 0n }, asA)
  t.ok(draw >= 2n ** 64n - 2n ** 32n, 'a 0.1.0 peer, which only compares draws, loses too')
})

t.test('the disk of an observer does not count', async (t) => {
  const config = withStorage('b', { isObserver: true })
  const observer = new Core(config, starting({ draw: observerDraw })).start(solo)
  t.strictSame(presenceOf(observer.state, config), presence({ draw: observerDraw }))
  const a = new Core(asA).start(empty)
  exchange(a, observer)
  t.equal(observer.apply(windowEnd).state.role, 'starting')
  t.equal(a.apply(windowEnd).last('begin-history')?.over, 'nothing')
})

t.test('a fenced member compares its state with that of a restarted peer', async (t) => {
  const a = new Core(asA, fenced())
  const b = new Core(withStorage('b')).start(recovered())
  a.hear(b)
  t.strictSame(a.last('recover'), { type: 'recover' })
  const announced = { role: 'starting', stored: recovering, renounced: baseEpoch }
  t.match(a.last('announce'), { presence: announced }, 'its step-down stays announced')
  exchange(a.apply({ type: 'recovered', stored: recovered({ frames: 51 }) }), b)
  t.strictSame([a.state.role, b.state.role], ['primary', 'loading'])
})

t.test('a fenced member stays fenced if there is nothing to compare', async (t) => {
  const restarted = heard(reporting(recovered()))
  const roles = [
    decide(fenced({ isHalted: true, suspect: 7 }), restarted, asA),
    decide(fenced(), restarted, { ...asA, hasStorage: false }),
    decide(fenced(), heard(presence()), asA),
  ].map(({ state }) => state.role)
  t.strictSame(roles, ['fenced', 'fenced', 'fenced'])
})

t.test('onSuspect applies to the frames that a fenced member has buffered', async (t) => {
  const recoverWith = (onSuspect: CoreConfig['onSuspect']) =>
    new Core({ ...asA, onSuspect }, fenced({ suspect: 7 }))
      .apply(heard(reporting(recovered())))
      .last('recover')
  t.strictSame(recoverWith('skip'), { type: 'recover', skip: 7 })
  t.strictSame(recoverWith('retry'), { type: 'recover' })
})

t.test('a member that loses its primary while loading reads its disk again', async (t) => {
  const b = new Core({ ...asA, self: 'b' }, loading()).apply(peerGone)
  t.match(b.state, { role: 'starting', stored: recovering })
  t.strictSame(b.last('recover'), { type: 'recover' })
})
