/** The `loading` role: a member cannot take over before it receives `in-sync`. */

import type { Effect } from '#lib/core/effect.js'
import type { CoreInput } from '#lib/core/event.js'
import type { LoadingState } from '#lib/core/state.js'
import { epochOf, historyId, millis } from '#lib/util/branded.js'
import {
  announce,
  b,
  baseEpoch,
  configOf,
  fenced,
  heard,
  heardRecord,
  history,
  ignored,
  loading,
  newborn,
  noEpoch,
  other,
  peer,
  presence,
  primaryPresence,
  roleEmitted,
  standby,
  starting,
  transition,
} from './states.js'

const solo = primaryPresence({ mode: 'solo', inSync: undefined })
const dropLoad: Effect = { type: 'abandon-transfer' }
/** What is held stays so: it was accepted. */
const keepLoad: Effect = { type: 'stop-acknowledging' }
const noAsk: Effect = { type: 'clear-timer', name: 'ask' }
const noStart: Effect = { type: 'clear-timer', name: 'start' }
const startTimer: Effect = { type: 'set-timer', name: 'start', delay: millis(1_000) }
const toldInSync: CoreInput = { type: 'told-in-sync', incarnation: other, epoch: baseEpoch }
const following = loading({ phase: 'catching-up', hasState: true })

transition('it requests a transfer as soon as the link to its primary is up', {
  from: loading({ link: undefined }),
  event: { type: 'link-up', incarnation: other },
  as: b,
  to: loading(),
  effects: [noAsk, { type: 'request-transfer' }],
})

transition('it asks nobody else', {
  from: loading({ link: undefined }),
  event: { type: 'link-up', incarnation: newborn },
  as: b,
  to: loading({ link: newborn }),
  effects: [],
})

transition('it asks for another load when the link is back, and keeps what it holds until then', {
  from: following,
  event: { type: 'link-down', incarnation: other },
  as: b,
  to: loading({ hasState: true, link: undefined }),
  effects: [keepLoad],
})

const installed = loading({ phase: 'catching-up', hasState: true })
transition('with a snapshot installed it is not empty, and keeps its failure count', {
  from: loading({ failures: 3 }),
  event: { type: 'load-installed', epoch: baseEpoch, history },
  as: b,
  to: { ...installed, failures: 3 },
  effects: [announce(installed, b)],
})

const quicker = epochOf(103)
const ahead = loading({ phase: 'catching-up', hasState: true, epoch: quicker, highest: quicker })
transition('a snapshot of a higher epoch counts: the data link can overtake heartbeats', {
  from: loading(),
  event: { type: 'load-installed', epoch: quicker, history },
  as: b,
  to: ahead,
  effects: [announce(ahead, b)],
})
ignored('a heartbeat from before that epoch changes nothing', ahead, heard(solo), b)
ignored(
  'a snapshot of a lower epoch does not count',
  loading(),
  { type: 'load-installed', epoch: epochOf(99), history },
  b,
)
ignored(
  'a snapshot without a link does not count',
  loading({ link: undefined }),
  { type: 'load-installed', epoch: epochOf(103), history },
  b,
)
ignored(
  'a snapshot of another history in the same epoch does not count',
  loading(),
  { type: 'load-installed', epoch: baseEpoch, history: historyId('f'.repeat(32)) },
  b,
)

const inSync = standby({ peer: peer(solo) })
transition('only the word of its primary on the data stream makes it a standby', {
  from: following,
  event: toldInSync,
  as: b,
  to: inSync,
  effects: [announce(inSync, b), roleEmitted(following, inSync, 'paired')],
})

const doubting = standby({ peer: peer(solo), distrustsBefore: 4n })
transition('the word may be older than its own stall: it stands by and distrusts', {
  from: { ...following, distrustsBefore: 4n },
  event: toldInSync,
  as: b,
  to: doubting,
  effects: [announce(doubting, b), roleEmitted(following, doubting, 'paired')],
})

ignored('in-sync means nothing without a snapshot', loading(), toldInSync, b)
ignored(
  'in-sync of another epoch means nothing',
  following,
  { ...toldInSync, epoch: epochOf(99) },
  b,
)
ignored(
  'the word of another incarnation means nothing',
  following,
  { ...toldInSync, incarnation: newborn },
  b,
)

const asking = primaryPresence({ askRenounce: baseEpoch })
const steppedDown = loading({ failures: 8, peer: peer(asking), renounced: baseEpoch })
transition('without a stream, it steps down when a primary that has paired with it asks', {
  from: loading({ failures: 8 }),
  event: heard(asking),
  as: b,
  to: steppedDown,
  effects: [announce(steppedDown, b)],
})
ignored('it steps down only once', steppedDown, heard(asking), b)
const askingAnother = { ...asking, inSync: newborn }
ignored(
  'it does not step down for another incarnation',
  loading({ peer: peer(askingAnother) }),
  heard(askingAnother),
  b,
)

transition('after a stall it distrusts until its next heartbeat is answered', {
  from: following,
  event: { type: 'stalled', seq: 4n },
  as: b,
  to: { ...following, distrustsBefore: 4n },
  effects: [],
})

transition('an answer to that heartbeat in the same epoch ends the distrust', {
  from: { ...following, distrustsBefore: 4n },
  event: heard(solo, 4n),
  as: b,
  to: { ...following, peer: peer(solo, { answered: 4n }) },
  effects: [],
})

transition('an answer to an older heartbeat does not', {
  from: { ...following, distrustsBefore: 4n },
  event: heard(solo, 3n),
  as: b,
  to: { ...following, distrustsBefore: 4n, peer: peer(solo, { answered: 3n }) },
  effects: [],
})

function asksLater(name: string, event: CoreInput, failures: number, delay: number): void {
  transition(name, {
    from: { ...following, failures },
    event,
    as: b,
    to: { ...following, phase: 'asking', failures: failures + 1 },
    effects: [dropLoad, { type: 'set-timer', name: 'ask', delay: millis(delay) }],
  })
}

asksLater('a failed transfer is requested again after 20 ms', { type: 'load-failed' }, 0, 20)
asksLater('the wait doubles', { type: 'load-failed' }, 3, 160)
asksLater('the wait ends growing at 2 s', { type: 'load-failed' }, 1_000, 2_000)
asksLater('a lasting failure waits 4 s', { type: 'load-failed', isLasting: true }, 0, 4_000)
asksLater('and at most 30 s', { type: 'load-failed', isLasting: true }, 9, 30_000)
asksLater('a gap in the tail is a failed load', { type: 'out-of-step', reason: 'gap' }, 0, 20)
asksLater('a refused resumption is one too', { type: 'resume-refused', incarnation: other }, 0, 20)

transition('it asks when that time has come', {
  from: loading(),
  event: { type: 'timer', name: 'ask' },
  as: b,
  to: loading(),
  effects: [{ type: 'request-transfer' }],
})
ignored(
  'not over a link that is down',
  loading({ link: undefined }),
  { type: 'timer', name: 'ask' },
  b,
)
ignored('not if a snapshot is installed', following, { type: 'timer', name: 'ask' }, b)
ignored('not at another time', loading(), { type: 'timer', name: 'start' }, b)
ignored('a heartbeat without news changes nothing', loading(), heard(solo), b)

const later = primaryPresence({ mode: 'solo', epoch: epochOf(103), inSync: undefined })
const again = loading({
  peer: peer(later),
  epoch: epochOf(103),
  highest: epochOf(103),
  record: heardRecord(epochOf(103)),
  hasState: true,
  renounced: baseEpoch,
})
transition('a new epoch of its primary restarts the transfer', {
  from: { ...following, renounced: baseEpoch, failures: 2 },
  event: heard(later),
  as: b,
  to: again,
  effects: [dropLoad, noAsk, noStart, announce(again, b), { type: 'request-transfer' }],
})

const lostPeer = peer(solo, { condition: 'unreachable' })
const found: CoreInput = { type: 'found', incarnation: other, verdict: 'unreachable' }
const blank = starting({
  draw: 9n,
  peer: lostPeer,
  link: other,
  record: heardRecord(baseEpoch),
  highest: baseEpoch,
})
transition('an empty member that loses its primary looks for another', {
  from: loading(),
  event: found,
  as: b,
  to: blank,
  effects: [
    dropLoad,
    noAsk,
    announce(blank, b),
    roleEmitted(loading(), blank, 'peer-lost'),
    startTimer,
  ],
})

function fencedFrom(from: LoadingState) {
  const { peer: view, link, record, highest, renounced } = from
  return fenced({ peer: view, link, record, highest, renounced })
}

const old = loading({ hasState: true, peer: lostPeer })
transition('one with an older state keeps it and acts on nothing', {
  from: loading({ hasState: true, renounced: noEpoch }),
  event: found,
  as: b,
  to: fencedFrom(old),
  effects: [
    keepLoad,
    noAsk,
    announce(fencedFrom(old), b),
    roleEmitted(loading(), fencedFrom(old), 'peer-lost'),
  ],
})

const hungPeer = { ...lostPeer, hungIn: 7 }
const besideHung = loading({ hasState: true, peer: hungPeer })
const warned = { ...fencedFrom(besideHung), suspect: 7 }
transition('it remembers the frame in which its primary hung', {
  from: { ...besideHung, peer: { ...peer(solo), hungIn: 7 } },
  event: found,
  as: b,
  to: warned,
  effects: [keepLoad, noAsk, announce(warned, b), roleEmitted(loading(), warned, 'peer-lost')],
})

transition('policy go lets it go on after the start window', {
  from: loading({ hasState: true }),
  event: found,
  as: configOf('b', 'go'),
  to: fencedFrom(old),
  effects: [
    keepLoad,
    noAsk,
    announce(fencedFrom(old), b),
    roleEmitted(loading(), fencedFrom(old), 'peer-lost'),
    startTimer,
  ],
})

const stopping = presence({ role: 'stopped', epoch: baseEpoch })
const left = { ...blank, peer: peer(stopping) }
transition('a primary that says that it stops is lost', {
  from: loading(),
  event: heard(stopping),
  as: b,
  to: left,
  effects: [
    dropLoad,
    noAsk,
    announce(left, b),
    roleEmitted(loading(), left, 'peer-lost'),
    startTimer,
  ],
})

const readAgain = standby({ kept: undefined, peer: following.peer })
transition('told that it is in sync, it reads an arbiter again that had lost its record', {
  from: { ...following, kept: 'lost' },
  event: toldInSync,
  as: { ...b, hasArbiter: true },
  to: readAgain,
  effects: [
    announce(readAgain, b),
    roleEmitted(following, readAgain, 'paired'),
    { type: 'read-arbiter' },
  ],
})

transition('it counts as empty once it has released its state', {
  from: loading({ hasState: true }),
  event: { type: 'state-released' },
  as: b,
  to: loading(),
  effects: [announce(loading(), b)],
})
ignored('no other role releases its state', standby(), { type: 'state-released' }, b)
