/** When a primary with stuck deliveries, a failed disk or a lost broker steps down, and when it stays. */

import t from 'tap'
import type { CoreInput } from '#lib/core/event.js'
import type { CoreConfig, PrimaryState } from '#lib/core/state.js'
import {
  a,
  announce,
  b,
  baseEpoch,
  decide,
  fenced,
  followingPresence,
  heard,
  ignored,
  loading,
  newborn,
  other,
  peer,
  presence,
  primary,
  roleEmitted,
  standby,
  transition,
} from './states.js'

const switches: CoreConfig = { ...a, onStuckDeliver: 'switch' }
const stuck: CoreInput = { type: 'stuck', hasDelivered: false }
const stuckAgain: CoreInput = { type: 'stuck', hasDelivered: true }
const diskFailed: CoreInput = { type: 'disk-failed' }
const brokerLost: CoreInput = { type: 'broker-lost' }
const paired = primary({ mode: 'paired' })
const given = primary({ mode: 'paired', isGiven: true })

function givesAway(
  name: string,
  from: PrimaryState,
  event: CoreInput,
  cause = 'deliver-stuck',
): void {
  const { peer: view, link, record, highest } = from
  const to = fenced({ peer: view, link, record, highest })
  transition(name, {
    from,
    event,
    as: switches,
    to,
    effects: [
      { type: 'close-gate' },
      { type: 'clear-timer', name: 'reopen' },
      { type: 'demote' },
      { type: 'drop-stream' },
      announce(to, switches),
      roleEmitted(from, to, cause),
    ],
  })
}

givesAway('stuck, it steps down, so that the standby takes over', paired, stuck)
givesAway(
  'a primary that followed a step-down switches only after it has delivered',
  given,
  stuckAgain,
)
givesAway('a primary whose disk blocks input steps down', given, diskFailed, 'disk-failed')
givesAway('a primary that alone has lost its broker steps down', given, brokerLost, 'broker-lost')
ignored('and not before: roles do not go to and fro', given, stuck, switches)
ignored('by default it tries again', paired, stuck, a)

const hung = peer(followingPresence(), { hungIn: 0 })
const unpaired = peer(presence({ role: 'loading', epoch: baseEpoch, renounced: baseEpoch }))
const keeps: Readonly<Record<string, PrimaryState>> = {
  'it is solo': primary(),
  'the other is still pairing': primary({ mode: 'pairing' }),
  'its own right is in doubt': primary({ mode: 'paired', distrustsBefore: 4n }),
  'the link is down': primary({ mode: 'paired', link: undefined }),
  'the other is linked as another': primary({ mode: 'paired', link: newborn }),
  'the other is lost': primary({
    mode: 'paired',
    peer: peer(followingPresence(), { condition: 'unreachable' }),
  }),
  'the other is hung': primary({ mode: 'paired', peer: hung }),
  'the other has not heard that it is in sync': primary({ mode: 'paired', peer: unpaired }),
}
for (const [why, from] of Object.entries(keeps)) {
  ignored(`it stays primary while ${why}`, from, stuck, switches)
  ignored(`it stays primary without a broker while ${why}`, from, brokerLost, a)
  ignored(`it stays primary with a failed disk while ${why}`, from, diskFailed, a)
}

for (const from of [standby(), loading(), fenced()]) {
  ignored(`in role ${from.role} nothing is delivered`, from, stuck, { ...switches, self: 'b' })
}

t.test('a received handover is remembered through going solo and pairing again', (t) => {
  const renounced = followingPresence({ role: 'loading', renounced: baseEpoch })
  const { state } = decide(given, heard(renounced), switches)
  t.match(state, { role: 'primary', mode: 'solo', isGiven: true })
  t.end()
})

t.test('a takeover after a verdict does not count as given', (t) => {
  const gone: CoreInput = { type: 'found', incarnation: other, verdict: 'process-gone' }
  t.match(decide(standby(), gone, b).state, { role: 'primary', isGiven: false })
  t.end()
})
