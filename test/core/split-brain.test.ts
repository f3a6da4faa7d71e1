/**
 * Split-brain resolution: each transition, then every order in which two members can hear, count,
 * hang and die, explored with the real `step`.
 */

import t from 'tap'
import type { SplitBrainWork } from '#lib/api/events.js'
import type { Effect } from '#lib/core/effect.js'
import type { CoreInput } from '#lib/core/event.js'
import { isClosing, presenceOf } from '#lib/core/presence.js'
import { isRivalIdle } from '#lib/core/roles/split-brain.js'
import type { CoreConfig, FencedState, Presence, State } from '#lib/core/state.js'
import { epochOf, historyId } from '#lib/util/branded.js'
import {
  a,
  announce,
  baseEpoch,
  configOf,
  decide,
  fenced,
  heard,
  ignored,
  loading,
  other,
  peer,
  presence,
  primary,
  primaryPresence,
  recordOf,
  roleEmitted,
  self,
  standby,
  transition,
} from './states.js'

const theirs = epochOf(102)
/** The winner skips one of its own epochs above both. */
const next = epochOf(105)
const rival = primaryPresence({ mode: 'solo', epoch: theirs, inSync: undefined })
const halting: CoreConfig = { ...a, reunion: 'halt' }

const standDown: readonly Effect[] = [
  { type: 'close-gate' },
  { type: 'clear-timer', name: 'reopen' },
  { type: 'demote' },
  { type: 'drop-stream' },
]

function met(announced: Presence, over: Partial<FencedState> = {}): FencedState {
  return fenced({ peer: peer(announced), link: other, highest: theirs, met: theirs, ...over })
}

function weight(alone: number, whole = 100): SplitBrainWork {
  return { against: theirs, alone, from: 90, whole }
}

/** The peer, which is fenced and has counted its work. */
function counted(alone: number, over: Partial<Presence> = {}): Presence {
  const announced = { against: baseEpoch, alone, from: 90, whole: 100 }
  return presence({
    ...rival,
    role: 'fenced',
    mode: undefined,
    renounced: theirs,
    weight: announced,
    ...over,
  })
}

function beginsToMeet(name: string, announced: Presence): void {
  const to = met(announced)
  transition(name, {
    from: primary(),
    event: heard(announced),
    as: a,
    to,
    effects: [
      ...standDown,
      announce(to, a),
      roleEmitted(primary(), to, 'reunion'),
      { type: 'count-work' },
    ],
  })
}

beginsToMeet('a solo primary that hears another one stops and counts its work', rival)
beginsToMeet('so does one that hears that it was met', counted(3))

ignored(
  'one whose event loop hangs could not answer: it is left until it says something',
  primary({ peer: peer(rival, { hungIn: 7 }), highest: theirs }),
  heard(rival),
  a,
)

const arbitrated: CoreConfig = { ...a, hasArbiter: true }
t.test('with an arbiter there is nothing to compare: the lower epoch yields', (t) => {
  t.equal(decide(primary(), heard(rival), arbitrated).state.role, 'loading')
  t.end()
})

function goesOn(
  name: string,
  from: FencedState,
  event: CoreInput,
  seen: FencedState,
  config = a,
): void {
  const record = { ...recordOf('a', next), history: from.history }
  const { peer: view } = seen
  const to: State = primary({ peer: view, record, highest: next, epoch: next })
  transition(name, {
    from,
    event,
    as: config,
    to,
    effects: [
      {
        type: 'emit-split-brain',
        outcome: 'goes-on',
        epoch: baseEpoch,
        own: seen.weight,
        other: view?.presence.weight,
      },
      { type: 'store-record', record },
      announce(to, config),
      { type: 'open-gate' },
      { type: 'take-over', epoch: next, verdict: 'renounced', suspect: undefined },
      roleEmitted(from, to, 'reunion'),
      { type: 'emit-mode', mode: 'solo', epoch: next },
    ],
  })
}

const more = met(rival, { weight: weight(4) })
const seen = met(counted(3), { weight: weight(4) })
goesOn('the member that accepted more continues, above both epochs', more, heard(counted(3)), seen)
goesOn(
  'it may hear before it has counted',
  met(counted(3)),
  { type: 'weighed', alone: 4, from: 90, whole: 100 },
  seen,
)
const none = { weight: weight(1) }
goesOn(
  "policy 'halt' lets one go on beside another that has accepted nothing",
  met(rival, none),
  heard(counted(0)),
  met(counted(0), none),
  halting,
)
const gone = peer(rival, { condition: 'process-gone' })
goesOn(
  'the survivor continues when the peer is lost',
  more,
  { type: 'found', incarnation: other, verdict: 'process-gone' },
  { ...more, peer: gone },
)
goesOn(
  'or hangs',
  more,
  { type: 'hung', incarnation: other, frameNo: 0 },
  { ...more, peer: peer(rival, { hungIn: 0 }) },
)
const closed = presence({ role: 'stopped', epoch: theirs, renounced: theirs })
goesOn('or is closed', more, heard(closed), { ...more, peer: peer(closed) })

function yields(name: string, own: SplitBrainWork, announced: Presence): void {
  const from = met(rival, { weight: own })
  const { met: _, ...to } = met(announced, { weight: own })
  const reported = { epoch: baseEpoch, own, other: announced.weight } as const
  transition(name, {
    from,
    event: heard(announced),
    as: a,
    to,
    effects: [{ type: 'emit-split-brain', outcome: 'yields', ...reported }],
  })
}

yields('the member that accepted less waits for the peer to become primary', weight(2), counted(3))
yields('with equal counts the higher epoch continues', weight(3), counted(3))
const ahead = { against: baseEpoch, alone: 3, from: 92, whole: 100 }
yields(
  'frames that were in flight to this member count too',
  weight(4),
  counted(3, { weight: ahead }),
)
const apart = historyId('ffffffffffffffffffffffffffffffff')
yields(
  'in two histories all counts, not only what was accepted since',
  weight(50, 99),
  counted(3, { history: apart }),
)

const both = met(counted(3), { weight: weight(4) })
const { met: _, ...halted } = { ...both, isHalted: true }
transition("policy 'halt': if both have accepted something, an operator decides", {
  from: more,
  event: heard(counted(3)),
  as: halting,
  to: halted,
  effects: [
    {
      type: 'emit-split-brain',
      outcome: 'halts',
      epoch: baseEpoch,
      own: weight(4),
      other: counted(3).weight,
    },
  ],
})
ignored(
  'the start window does not end that',
  halted,
  { type: 'timer', name: 'start' },
  {
    ...halting,
    onLoss: 'go',
  },
)

const winnerPresence = primaryPresence({ mode: 'solo', epoch: epochOf(106), inSync: undefined })
const loads = loading({
  peer: peer(winnerPresence),
  epoch: epochOf(106),
  highest: epochOf(106),
  record: { ...recordOf('b', epochOf(106)) },
  hasState: true,
  renounced: baseEpoch,
})
transition('it loads from one that went on before this member knew', {
  from: more,
  event: heard(winnerPresence),
  as: a,
  to: loads,
  effects: [
    {
      type: 'emit-split-brain',
      outcome: 'yields',
      epoch: baseEpoch,
      own: weight(4),
      other: undefined,
    },
    { type: 'clear-timer', name: 'start' },
    announce(loads, a),
    roleEmitted(more, loads, 'reunion'),
    { type: 'request-transfer' },
  ],
})

const counting = { ...rival, role: 'fenced', mode: undefined } as const
transition('the peer has stopped as well, and has not counted yet', {
  from: more,
  event: heard(counting),
  as: a,
  to: met(counting, { weight: weight(4) }),
  effects: [],
})
ignored('the peer stays primary until it detects the split brain', more, heard(rival), a)
ignored(
  'counted twice means nothing',
  fenced(),
  { type: 'weighed', alone: 1, from: 0, whole: 1 },
  a,
)
const hanging = fenced({ peer: peer(rival, { hungIn: 0 }) })
transition('a hang means nothing to one that meets nobody', {
  from: fenced({ peer: peer(rival) }),
  event: { type: 'hung', incarnation: other, frameNo: 0 },
  as: a,
  to: hanging,
  effects: [],
})

/** Two members, their pending work, and the newest heartbeat in transit to each. */
interface Scene {
  readonly states: readonly [State, State]
  readonly isCounting: readonly [boolean, boolean]
  readonly heartbeats: readonly [Presence | undefined, Presence | undefined]
  /** Who has died. */
  readonly dead: 0 | 1 | undefined
}

const names = ['a', 'b'] as const
const configs = [a, { ...configOf('b'), incarnation: other }] as const
const inputs = [4, 3] as const

function withAt<Of>(pair: readonly [Of, Of], at: 0 | 1, value: Of): readonly [Of, Of] {
  return at === 0 ? [value, pair[1]] : [pair[0], value]
}

/** Member `at` handles `input`; its new presence is then in transit to the peer. */
function after(scene: Scene, at: 0 | 1, input: CoreInput): Scene {
  const { state, effects } = decide(scene.states[at], input, configs[at])
  const announced = effects.findLast((effect) => effect.type === 'announce')
  const twin = at === 0 ? 1 : 0
  const hasToCount = effects.some(({ type }) => type === 'count-work')
  return {
    ...scene,
    states: withAt(scene.states, at, state),
    isCounting: withAt(scene.isCounting, at, scene.isCounting[at] || hasToCount),
    heartbeats: announced ? withAt(scene.heartbeats, twin, announced.presence) : scene.heartbeats,
  }
}

/** What may happen next, each with its name. */
function* whatNext(scene: Scene, mayDie: boolean): Generator<[string, Scene]> {
  for (const at of [0, 1] as const) {
    const twin = at === 0 ? 1 : 0
    if (scene.dead === at) continue
    const incarnation = at === 0 ? other : self
    const heartbeat = scene.heartbeats[at]
    if (heartbeat) {
      const rest = { ...scene, heartbeats: withAt(scene.heartbeats, at, undefined) }
      yield [`${names[at]} hears`, after(rest, at, heard(heartbeat, 0n, incarnation))]
    }
    if (scene.isCounting[at]) {
      const rest = { ...scene, isCounting: withAt(scene.isCounting, at, false) }
      const alone = inputs[at]
      yield [
        `${names[at]} counts`,
        after(rest, at, { type: 'weighed', alone, from: 90, whole: 100 }),
      ]
    }
    const isKnown = scene.states[at].peer?.condition === 'process-gone'
    if (scene.dead === twin && !isKnown && heartbeat === undefined) {
      const found = { type: 'found', incarnation, verdict: 'process-gone' } as const
      yield [`${names[at]} finds it gone`, after(scene, at, found)]
    }
    if (mayDie && scene.dead === undefined) yield [`${names[at]} dies`, { ...scene, dead: at }]
  }
}

function textOf(scene: Scene): string {
  return JSON.stringify(scene, (_, value) => (typeof value === 'bigint' ? `${value}` : value))
}

/** Walks through every order, and returns how each may end. */
function endsOf(mayDie: boolean): Map<string, string> {
  const soloPrimary = (config: CoreConfig, epoch: typeof baseEpoch): State => {
    const record = { ...recordOf('a', epoch), primary: config.self }
    const inSync = [{ member: config.self, incarnation: config.incarnation }]
    return primary({ epoch, highest: epoch, record: { ...record, inSync }, peer: undefined })
  }
  const states = [soloPrimary(configs[0], baseEpoch), soloPrimary(configs[1], theirs)] as const
  const heartbeats = [presenceOf(states[1], configs[1]), presenceOf(states[0], configs[0])] as const
  const first: Scene = { states, heartbeats, isCounting: [false, false], dead: undefined }
  const seen = new Set([textOf(first)])
  const ends = new Map<string, string>()
  let front: [string, Scene][] = [['', first]]
  while (front.length > 0) {
    const nextFront: [string, Scene][] = []
    for (const [way, scene] of front) {
      let isOver = true
      for (const [name, then] of whatNext(scene, mayDie)) {
        if (!name.endsWith('dies')) isOver = false
        const text = textOf(then)
        if (seen.has(text)) continue
        seen.add(text)
        nextFront.push([`${way} ${name},`, then])
      }
      const roles = scene.states.map(({ role }, at) => (scene.dead === at ? 'dead' : role))
      if (isOver) ends.set(roles.join(' '), way)
    }
    front = nextFront
  }
  return ends
}

t.test('in whatever order they hear and count, the one with more goes on', (t) => {
  t.strictSame([...endsOf(false).keys()], ['primary loading'])
  t.end()
})

// A member that yielded holds less than its peer had, so `onLoss` applies: here it waits.
t.test('if one dies before the decision, the survivor becomes primary', (t) => {
  const ends = endsOf(true)
  for (const [roles, way] of ends) {
    t.ok(/^(primary loading|primary dead|dead primary|dead fenced)$/.test(roles), `${roles}:${way}`)
  }
  t.ok(ends.has('dead primary') && ends.has('primary dead'), [...ends.keys()].join())
  t.end()
})

t.test('a late heartbeat from before the pairing starts no split brain', async (t) => {
  const solo = primaryPresence({ mode: 'solo', inSync: undefined })
  const silent: CoreInput = { type: 'found', incarnation: other, verdict: 'unreachable' }
  const { state } = decide(standby({ peer: peer(solo) }), silent, configOf('b'))
  const after = (late: Presence) => decide(state, heard(late), configOf('b')).state.role
  t.equal(after(solo), 'primary')
  t.equal(after({ ...solo, epoch: epochOf(baseEpoch + 2) }), 'fenced')
})

t.test('a closing primary lets its rival count first', async (t) => {
  const closing = { ...a, isClosing: true }
  t.equal(decide(primary(), heard(rival), closing).state.role, 'primary')
  t.equal(decide(primary(), heard(counted(0)), closing).state.role, 'fenced')
})

t.test('a member that yields to a closing rival continues if that one ends', async (t) => {
  const stopped = heard({ ...rival, role: 'stopped' })
  const winner = { ...rival, epoch: epochOf(rival.epoch + 10) }
  for (const closing of [{ draw: 3n }, {}]) {
    const own = { ...met(counted(5, closing)), weight: undefined }
    const yielded = decide(own, { type: 'weighed', ...weight(0) }, a).state
    const loading = decide(yielded, heard({ ...winner, ...closing }), a).state
    t.equal(loading.role, 'loading')
    for (const state of [yielded, loading]) {
      const alone = decide(state, stopped, a).state
      const { role } = decide(alone, { type: 'timer', name: 'start' }, a).state
      t.equal(role, closing.draw ? 'primary' : 'fenced')
    }
  }
  const isAnnounced = (config) => isClosing(presenceOf(primary(), { ...a, ...config }))
  t.ok(isAnnounced({ isClosing: true }))
  t.notOk(isAnnounced({ isClosing: true, hasArbiter: true }))
})

t.test('a rival is idle if it has no frame that this member lacks', async (t) => {
  const own = weight(5)
  t.ok(isRivalIdle(met(counted(0)), own))
  t.notOk(isRivalIdle(met(counted(1)), own))
  t.notOk(isRivalIdle(met(counted(0)), { ...own, from: 89 }), 'a frame that was in flight')
  t.notOk(isRivalIdle(met(counted(0, { history: historyId('f'.repeat(32)) })), own))
  t.notOk(isRivalIdle(met(rival), own), 'it has not counted')
})
