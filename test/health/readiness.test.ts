/**
 * Whether the standby could take over now, and the reason given, for each state of the core.
 */

import t from 'tap'
import type { State } from '#lib/core/state.js'
import { readinessOf } from '#lib/health/readiness.js'
import { empty, recovered, reporting } from '../core/disks.js'
import {
  baseEpoch,
  fenced,
  followingPresence,
  loading,
  peer,
  presence,
  primary,
  recordOf,
  standby,
  starting,
  stopped,
} from '../core/states.js'

const inSync = peer(followingPresence())
const paired = { mode: 'paired', peer: inSync } as const

const cases: readonly (readonly [string, State, isReady: boolean, because: RegExp])[] = [
  ['a pair', primary(paired), true, /^member b is in sync in epoch 101/],
  ['a lost link', primary({ ...paired, link: undefined }), true, /data link is down$/],
  ['a stalled primary', primary({ ...paired, distrustsBefore: 7n }), false, /^member a stalled/],
  ['a hung standby', primary({ ...paired, peer: { ...inSync, hungIn: 3 } }), false, /hangs$/],
  [
    'a silent standby',
    primary({ ...paired, peer: { ...inSync, condition: 'unreachable' } }),
    false,
    /was in sync, but is unreachable$/,
  ],
  ['no peer', primary({ mode: 'solo', peer: undefined }), false, /^member b has not been seen$/],
  [
    'an empty peer',
    primary({ mode: 'solo', peer: peer(presence({ role: 'starting' })) }),
    false,
    /^member b is starting$/,
  ],
  [
    'a loading peer',
    primary({ mode: 'solo', peer: peer(presence({ role: 'loading' })) }),
    false,
    /^member b is receiving the state$/,
  ],
  ['a standby', standby(), true, /^member a is in sync with member b/],
  ['a stalled standby', standby({ distrustsBefore: 7n }), false, /^member a stalled/],
  ['loading itself', loading(), false, /^member a is receiving/],
  ['fenced', fenced(), false, /possibly outdated state/],
  ['empty', starting(), false, /has no state/],
  ['closed', stopped(), false, /is closed$/],
]

for (const [name, state, isReady, because] of cases) {
  t.test(name, async (t) => {
    t.match(readinessOf(state, 'a'), { isReady, because })
  })
}

t.test('an unreachable arbiter blocks takeover and pairing', async (t) => {
  const away = { isArbiterUnreachable: true }
  t.match(readinessOf(standby(), 'a', away), {
    isReady: false,
    because: /cannot take over .* while the arbiter/,
  })
  const pairing = primary({ mode: 'pairing', peer: peer(presence({ role: 'loading' })) })
  t.match(readinessOf(pairing, 'a', away), {
    isReady: false,
    because: /cannot become the standby while the arbiter/,
  })
})

t.test('the record lists an absent peer', async (t) => {
  const state = starting({ peer: undefined, record: recordOf('a', baseEpoch) })
  t.match(readinessOf(state, 'b'), { isReady: false, because: /waits for member a, which may/ })
})

t.test('an observer is never ready', async (t) => {
  t.match(readinessOf(standby(), 'a', { observer: 'a' }), {
    isReady: false,
    because: /^member a is an observer/,
  })
})

t.test('a member that waits for a missing disk names the remedy', async (t) => {
  const reason = (stored, theirs) => {
    const state = starting({ phase: 'waiting', stored, peer: theirs && peer(reporting(theirs)) })
    return readinessOf(state, 'a', { lacksRecordedState: true }).because
  }
  t.match(reason(empty, empty), /has run before.*force a member to start from init/)
  t.match(reason(empty, recovered()), /mount or restore the newer disk, or force member b/)
  t.match(reason(recovered(), empty), /member b may have run without it/)
  t.match(reason(recovered(), recovered()), /a later state than either disk has/)
  t.match(reason(recovered(), undefined), /start member b if it has that state, or force member a/)
})
