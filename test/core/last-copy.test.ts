/** When closing a member would discard the state, and when it is worth waiting for the peer. */

import t from 'tap'
import {
  hasClaimedAfterExit,
  holdsLastCopy,
  isPeerCutOff,
  isPeerExcluded,
  isPeerJoining,
  isPeerReturning,
  mayStillResume,
} from '#lib/core/last-copy.js'
import { observerDraw } from '#lib/core/presence.js'
import {
  a,
  fenced,
  followingPresence,
  peer,
  presence,
  primary,
  standby,
  starting,
} from './states.js'

const joining = presence({ role: 'loading' })
const dead = peer(followingPresence(), { condition: 'process-gone' })

for (const [name, state, isLast, waits] of [
  ['a paired primary', primary({ mode: 'paired' }), false, false],
  ['a primary during a transfer', primary(), true, true],
  [
    'before the peer knows that it is in sync',
    primary({ mode: 'paired', peer: peer(joining) }),
    true,
    true,
  ],
  ['without a peer', primary({ peer: undefined }), true, false],
  ['with a dead standby', primary({ mode: 'paired', peer: dead }), true, false],
  ['with a stopped peer', primary({ peer: peer(presence({ role: 'stopped' })) }), true, false],
  ['with an observer', primary({ peer: peer({ ...joining, draw: observerDraw }) }), true, false],
  ['with other settings', primary({ peer: peer({ ...joining, settings: 1n }) }), true, false],
  ['a standby', standby(), false, false],
  ['a standby of a dead primary', standby({ peer: dead }), true, false],
  ['fenced beside an empty peer', fenced({ peer: peer(presence()) }), true, false],
  ['in a split brain', fenced({ peer: peer(followingPresence()), met: 8 }), true, false],
  ['an empty member', starting(), false, false],
] as const) {
  t.strictSame([holdsLastCopy(state), isPeerJoining(state, a)], [isLast, waits], name)
}

const alive = peer(followingPresence())
const silent = (heard) => peer(heard, { condition: 'unreachable' })
const claim = { purpose: { type: 'go-solo' } }

for (const [name, state, isCutOff, isReturning] of [
  ['an unreachable standby', primary({ peer: silent(followingPresence()) }), true, false],
  [
    'a peer that had stopped',
    primary({ peer: silent(presence({ role: 'stopped' })) }),
    false,
    false,
  ],
  ['a dead peer', primary({ peer: dead }), false, false],
  ['no peer', primary({ peer: undefined }), false, false],
  ['the primary of a standby', standby({ peer: silent(followingPresence()) }), false, false],
  ['a peer that is back during a claim', primary({ peer: alive, claim }), false, true],
  ['a peer without a claim', primary({ peer: alive }), false, false],
  [
    'a standby that is asked to step down',
    primary({ mode: 'paired', hasAsked: true }),
    false,
    true,
  ],
  ['the living primary of a standby', standby({ peer: alive }), false, false],
  ['a rival that knows the work', fenced({ peer: alive, met: 8, weight: {} }), false, true],
  ['a rival that does not', fenced({ peer: alive, met: 8 }), false, false],
  ['the peer of a fenced member', fenced({ peer: alive }), false, false],
] as const) {
  t.strictSame([isPeerCutOff(state, a), isPeerReturning(state, a)], [isCutOff, isReturning], name)
}

const restarted = peer(presence(), { incarnation: 99n })
const claiming = (seen) => primary({ mode: 'paired', peer: seen, claim })
const solo = (seen) => primary({ mode: 'solo', peer: seen })
const stopped = peer(presence({ role: 'stopped' }), { condition: 'process-gone' })

for (const [name, state, hasClaimed, isExcluded] of [
  ['a claim after the verdict', claiming(dead), true, false],
  ['a claim after a restart', claiming(restarted), true, false],
  ['a claim for an unreachable standby', claiming(silent(followingPresence())), false, false],
  ['a verdict without a claim', primary({ mode: 'paired', peer: dead }), false, false],
  ['a granted claim', solo(dead), false, true],
  ['a peer that is back', solo(alive), false, false],
  ['a peer that has closed', solo(stopped), false, false],
  ['the claim of a standby', standby({ peer: dead, claim }), false, false],
] as const) {
  t.strictSame(
    [hasClaimedAfterExit(state), isPeerExcluded(state, a)],
    [hasClaimed, isExcluded],
    name,
  )
}

for (const [name, state, mayResume] of [
  ['a silent standby', fenced({ peer: silent(followingPresence()) }), true],
  ['a standby that has stepped down', fenced({ peer: peer(joining) }), true],
  ['a successor', fenced({ peer: peer(presence({ role: 'primary' })) }), false],
  ['no peer', fenced({ peer: undefined }), false],
  ['a member that has resumed', primary({ peer: peer(joining) }), false],
] as const) {
  t.equal(mayStillResume(state), mayResume, name)
}
