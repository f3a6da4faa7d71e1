/** The value of `/readyz` for each state of the core and each problem. */

import t from 'tap'
import type { Problem, ProblemKind } from '#lib/api/problems.js'
import type { State } from '#lib/core/state.js'
import { canServe, isInterrupted } from '#lib/health/readiness.js'
import { Health } from '#lib/member/health.js'
import { instant, type MemberId } from '#lib/util/branded.js'
import {
  baseEpoch,
  fenced,
  followingPresence,
  loading,
  newborn,
  peer,
  presence,
  primary,
  primaryPresence,
  standby,
  starting,
  stopped,
} from '../core/states.js'
import { eventually } from '../support/timing.js'

type Conditions = Partial<Parameters<typeof canServe>[2]>

/** This member is always `a`. */
function of(members: readonly MemberId[], kind: ProblemKind): { problems: Problem[] } {
  return { problems: members.map((member) => ({ kind, member, message: '' })) }
}

const own = (kind: ProblemKind) => of(['a'], kind)
const peers = (kind: ProblemKind) => of(['b'], kind)
const gone = { condition: 'process-gone' } as const
const solo = primary({ peer: undefined, link: undefined })
const paired = primary({ mode: 'paired' })
const bereft = primary({ mode: 'paired', peer: peer(followingPresence(), gone) })
const replaced = primary({ mode: 'paired', peer: peer(presence(), { incarnation: newborn }) })
const orphan = standby({ peer: peer(primaryPresence(), gone) })
const matching = { mixed: { awaitsHandover: false } }
const differing = { mixed: { awaitsHandover: true } }

const serving: Readonly<Record<string, readonly [State, Conditions?]>> = {
  'a paired primary': [paired],
  'a solo primary': [solo],
  'a solo primary without its arbiter': [solo, own('arbiter-unreachable')],
  'a paired primary without its arbiter': [paired, own('arbiter-unreachable')],
  'a primary that has just lost its standby': [bereft],
  'a primary without its broker': [paired, own('broker-unreachable')],
  'a primary that need not wait for its disk': [solo, own('storage-failing')],
  'a primary whose standby is unusable': [paired, own('standby-unusable')],
  "a primary whose standby's disk fails": [paired, peers('storage-blocking')],
  'a standby': [standby()],
  'a standby that has just lost its primary': [orphan],
  'a standby that is taking over': [solo, { role: 'standby' }],
  'a standby without its arbiter': [standby(), own('arbiter-unreachable')],
  'a standby after the record was lost': [standby(), { isRecordLost: true }],
  'a standby while the broker is down': [standby(), of(['a', 'b'], 'broker-unreachable')],
  "a standby whose primary's disk fails": [standby(), peers('storage-blocking')],
  'other code with the same results': [standby(), matching],
  'other code with other results': [loading(), differing],
}

const notServing: Readonly<Record<string, readonly [State, Conditions?]>> = {
  'a starting member': [starting()],
  'a first primary that still writes its record': [solo, { role: 'starting' }],
  'a loading member': [loading()],
  'a fenced member': [fenced()],
  'a closed member': [stopped()],
  'a closing primary': [solo, { isClosing: true }],
  'a closing standby': [standby(), { isClosing: true }],
  'a primary that has waited too long': [bereft, { isOverdue: true }],
  'a primary that waits for an unreachable arbiter': [bereft, own('arbiter-unreachable')],
  'the same after its standby has restarted': [replaced, own('arbiter-unreachable')],
  'a primary that waits for an unwritable arbiter': [bereft, own('arbiter-unwritable')],
  'a primary that waits to be forced': [bereft, { isRecordLost: true }],
  'a primary that waits for its disk': [solo, own('storage-blocking')],
  'a primary with an expired certificate': [solo, own('service-certificate-invalid')],
  'a standby that has waited too long': [orphan, { isOverdue: true }],
  'a standby that cannot claim': [orphan, own('arbiter-unreachable')],
  'a standby after a stall': [standby({ distrustsBefore: 7n })],
  'a standby that would wait for its disk': [standby(), own('storage-blocking')],
  'a standby with an expired certificate': [standby(), own('service-certificate-invalid')],
  'a standby that clients cannot use': [standby(), peers('standby-unusable')],
  'a standby that alone lacks the broker': [standby(), own('broker-refused')],
  'a standby that alone lacks a stream': [standby(), own('stream-unusable')],
  'other code that is still loading': [loading(), matching],
  'other code without an arbiter': [standby(), { ...matching, ...peers('arbiter-unreachable') }],
  'other results without an arbiter': [loading(), { ...differing, ...peers('arbiter-unwritable') }],
  'other results without a record': [loading(), { ...differing, isRecordLost: true }],
  'other results, and no transfer': [
    loading(),
    { ...differing, ...peers('state-not-transferable') },
  ],
  'other results, and no primary': [loading({ peer: orphan.peer }), differing],
}

t.test('a member is ready if it serves, or would after a clean stop of the primary', async (t) => {
  const usual = { problems: [], isClosing: false, isRecordLost: false, isOverdue: false }
  for (const [name, [state, conditions]] of Object.entries({ ...serving, ...notServing })) {
    const all = { ...usual, role: state.role, mixed: undefined, ...conditions }
    t.equal(canServe(state, 'a', all), name in serving, name)
  }
})

t.test('calls are interrupted while a member waits for its peer or the arbiter', async (t) => {
  const handover = { former: baseEpoch, phase: 'sent', since: instant(1) } as const
  const waiting = [
    ...[bereft, replaced, orphan, standby({ link: undefined }), standby({ handover })],
    ...[{ link: undefined }, { hasAsked: true }, { distrustsBefore: 7n }].map((change) => ({
      ...paired,
      ...change,
    })),
  ]
  const working = [solo, paired, standby(), { ...paired, switchingSince: instant(1) }]
  for (const state of [...waiting, ...working]) {
    t.equal(isInterrupted(state, {}), waiting.includes(state))
  }
  t.equal(
    isInterrupted(solo, { isAccepting: false }),
    true,
    'a new primary does not accept inputs yet',
  )
  const isWaiting = (state) => isInterrupted(state, { isAckOverdue: true })
  t.same([solo, primary({ mode: 'pairing' })].map(isWaiting), [false, true], 'a hung joiner')
})

t.test('an interruption is overdue only if it lasts, and only while it does', async (t) => {
  const server = {
    agreement: { windowMs: 0 },
    replica: { frames: 0 },
    isPrimary: true,
    peerCauses: {},
    shareProblems() {},
    replicator: { probe: { watch() {} } },
  }
  const owner = { server, state: bereft, arbitration: {}, resources: {}, setCounters() {} }
  const health: Health<unknown> = Reflect.construct(Health, [{ app: {}, stateCheckMs: 0 }, owner])
  health.start()
  t.teardown(() => health.close())
  t.equal(health.isOverdue, false)
  await eventually(() => health.isOverdue, 'it is overdue')
  owner.state = solo
  t.equal(health.isOverdue, false)
})
