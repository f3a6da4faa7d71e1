/** Every invariant has a state or transition that violates it. */

import t from 'tap'
import { brokenInvariant } from '#lib/core/invariants.js'
import type { State } from '#lib/core/state.js'
import { epochOf, historyId, instant } from '#lib/util/branded.js'
import {
  a,
  b,
  baseEpoch,
  fenced,
  history,
  loading,
  other,
  primary,
  recordOf,
  standby,
  starting,
  stopped,
} from './states.js'

const after = epochOf(103)
const solo = primary()
const paired = primary({ mode: 'paired' })
const otherHistory = { ...recordOf('a', baseEpoch), history: historyId('f'.repeat(32)) }
const notByUs = {
  ...recordOf('a', baseEpoch),
  inSync: [{ member: 'b', incarnation: other } as const],
}

const offences: readonly [string, State, State][] = [
  ['the epoch is above the highest known epoch', standby(), standby({ highest: epochOf(99) })],
  ['the primary has no record', solo, primary({ record: undefined })],
  [
    "the primary's epoch has the peer's parity",
    solo,
    primary({ epoch: epochOf(102), highest: epochOf(102) }),
  ],
  [
    "the primary's record names another epoch, history or primary",
    solo,
    primary({ record: recordOf('a', after) }),
  ],
  [
    "the primary's record names another epoch, history or primary",
    solo,
    primary({ record: otherHistory }),
  ],
  [
    "the primary's record names another epoch, history or primary",
    solo,
    primary({ record: recordOf('b', baseEpoch) }),
  ],
  ["the primary's record does not name it as in sync", solo, primary({ record: notByUs })],
  [
    'the mode and the record disagree about the standby',
    solo,
    primary({ mode: 'paired', record: recordOf('a', baseEpoch) }),
  ],
  [
    'the mode and the record disagree about the standby',
    solo,
    primary({ record: recordOf('a', baseEpoch, true) }),
  ],
  [
    'the primary is pairing or paired without a follower',
    solo,
    { ...primary({ mode: 'pairing' }), mirror: undefined },
  ],
  ['a switchover is running without a standby', solo, primary({ switchingSince: instant(0) })],
  [
    'the highest known epoch decreased',
    starting({ highest: after }),
    starting({ highest: baseEpoch }),
  ],
  ['a stopped member changed its role', stopped(), starting()],
  ['a loading member became primary', loading(), primary()],
  ["the primary's epoch decreased", primary({ epoch: baseEpoch, highest: after }), lowered()],
  ['a paired primary went solo without a new epoch', paired, solo],
  ['the new epoch is not above all known epochs', fenced(), primary()],
]

function lowered(): State {
  const epoch = epochOf(99)
  return primary({ epoch, highest: after, record: recordOf('a', epoch) })
}

for (const [sentence, from, to] of offences) {
  t.test(sentence, (t) => {
    t.equal(brokenInvariant(from, to, a), sentence)
    t.end()
  })
}

t.test('valid states and transitions break no invariant', (t) => {
  const ways: readonly [State, State, typeof a][] = [
    [starting(), loading(), b],
    [loading(), standby(), b],
    [solo, paired, a],
    [paired, primary({ epoch: after, highest: after, record: recordOf('a', after) }), a],
    [fenced(), stopped({ epoch: after, highest: baseEpoch }), a],
    [stopped(), stopped(), a],
  ]
  for (const [from, to, config] of ways) t.equal(brokenInvariant(from, to, config), undefined)
  t.equal(history.length, 32)
  t.end()
})
