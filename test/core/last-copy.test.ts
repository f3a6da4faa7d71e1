/** When closing a member would discard the state, and when it is worth waiting for the peer. */

import t from 'tap'
import { holdsLastCopy, isPeerCutOff, isPeerJoining, isPeerReturning } from '#lib/core/last-copy.js'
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
  ['a rival that knows the work', fenced({ peer: alive, met: 8, weight: {} }), false, true],
  ['a rival that does not', fenced({ peer: alive, met: 8 }), false, false],
  ['the peer of a fenced member', fenced({ peer: alive }), false, false],
] as const) {
  t.strictSame([isPeerCutOff(state, a), isPeerReturning(state, a)], [isCutOff, isReturning], name)
}
