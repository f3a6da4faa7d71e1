/**
 * Could the other one take over now? What each member says of it, state by state.
 */

import t from 'tap'
import type { State } from '#lib/core/state.js'
import { readinessOf } from '#lib/member/readiness.js'
import {
  fenced,
  followingPresence,
  loading,
  peer,
  presence,
  primary,
  recordOf,
  reign,
  standby,
  starting,
  stopped,
} from '../core/states.js'

const inSync = peer(followingPresence())
const paired = { mode: 'paired', peer: inSync } as const

const cases: readonly (readonly [string, State, isReady: boolean, because: RegExp])[] = [
  ['a pair', primary(paired), true, /^member b is in sync in reign 101/],
  ['a lost link', primary({ ...paired, link: undefined }), true, /link between them is down$/],
  ['a pause', primary({ ...paired, distrustsBefore: 7n }), false, /^member a stood still/],
  ['a hung heir', primary({ ...paired, peer: { ...inSync, hungIn: 3 } }), false, /hangs$/],
  [
    'a silent heir',
    primary({ ...paired, peer: { ...inSync, condition: 'unreachable' } }),
    false,
    /was in sync, and is unreachable$/,
  ],
  ['nobody', primary({ mode: 'solo', peer: undefined }), false, /^member b has not been heard$/],
  [
    'a blank one',
    primary({ mode: 'solo', peer: peer(presence({ role: 'starting' })) }),
    false,
    /^member b is starting$/,
  ],
  [
    'one that loads',
    primary({ mode: 'solo', peer: peer(presence({ role: 'loading' })) }),
    false,
    /^member b loads the state$/,
  ],
  ['an heir', standby(), true, /^member a is in sync with member b/],
  ['an heir after a pause', standby({ distrustsBefore: 7n }), false, /^member a stood still/],
  ['loading itself', loading(), false, /^member a loads/],
  ['fenced', fenced(), false, /may lack something/],
  ['blank', starting(), false, /is blank/],
  ['closed', stopped(), false, /is closed$/],
]

for (const [name, state, isReady, because] of cases) {
  t.test(name, async (t) => {
    t.match(readinessOf(state, 'a'), { isReady, because })
  })
}

t.test('what cannot be before the arbiter answers', async (t) => {
  const away = { isArbiterAway: true }
  t.match(readinessOf(standby(), 'a', away), { isReady: false, because: /before the arbiter/ })
  const pairing = primary({ mode: 'pairing', peer: peer(presence({ role: 'loading' })) })
  t.match(readinessOf(pairing, 'a', away), { isReady: false, because: /when the arbiter has/ })
})

t.test('a record names somebody who is not heard', async (t) => {
  const state = starting({ peer: undefined, record: recordOf('a', reign) })
  t.match(readinessOf(state, 'b'), { isReady: false, because: /waits for member a, which may/ })
})

t.test('who observes takes over in no state', async (t) => {
  t.match(readinessOf(standby(), 'a', { observer: 'a' }), {
    isReady: false,
    because: /^member a observes/,
  })
})
