/** When closing a member would discard the state, and when it is worth waiting for the peer. */

import t from 'tap'
import { holdsLastCopy, isPeerJoining } from '#lib/core/last-copy.js'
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
  ['an empty member', starting(), false, false],
] as const) {
  t.strictSame([holdsLastCopy(state), isPeerJoining(state, a)], [isLast, waits], name)
}
