/** Pair health, judged from the members that respond, and the page's headline for it. */

import t from 'tap'
import type { Problem } from '#lib/api/problems.js'
import { headlineOf } from '#lib/operator/page/health.js'
import { type MemberStatus, type PairStatus, pairHealthOf } from '#lib/operator/status.js'
import { pairOf } from '../cli/statuses.js'

type Status = PairStatus['members']['a']

const gone = { unseen: 'connection refused' }

function status(member: 'a' | 'b', role: string, isReady: boolean, peerRole = 'primary'): Status {
  const readiness = { isReady, because: `from ${member}: ${isReady}` }
  const peer = { role: peerRole, condition: 'alive' }
  // No other field is needed. As from a 0.1.0 member, `problems` is absent.
  return { member, role, readiness, peer } as unknown as Status
}

t.test('the pair is ok only if both members are ready', async (t) => {
  const cases: readonly [Status, Status, string, string, string][] = [
    [status('a', 'primary', true), status('b', 'standby', true), 'ok', 'Yes, member b', 'from a'],
    [status('a', 'standby', true), status('b', 'primary', true), 'ok', 'Yes, member a', 'from b'],
    [status('a', 'primary', false), status('b', 'loading', false), 'at-risk', 'No, the', 'from a'],
    [status('a', 'primary', true), status('b', 'standby', false), 'at-risk', 'No, the', 'from b'],
    [status('a', 'primary', true), gone, 'ok', 'Yes, member b', 'from a'],
    [gone, status('b', 'standby', true), 'ok', 'Yes, member b', 'from b'],
    [gone, status('b', 'loading', false), 'at-risk', 'No, the', 'from b'],
    [gone, status('b', 'starting', false, 'starting'), 'down', 'Neither member', 'from b'],
    [gone, gone, 'down', 'Neither member', ''],
    [status('a', 'primary', false), status('b', 'primary', false), 'split', 'Both', 'partitioned'],
  ]
  for (const [a, b, state, answer, because] of cases) {
    const members = { a, b }
    const outlook = pairHealthOf(members)
    t.match(outlook, { state, because }, answer)
    const level = state === 'ok' ? 'yes' : 'no'
    t.match(headlineOf({ outlook, members }), { level, answer, reason: because })
  }
})

t.test('an untransferable state allows one failover, if nothing else prevents it', async (t) => {
  const problem = (kind: Problem['kind'], member: 'a' | 'b') => ({ kind, member, message: '' })
  const having = (...more: Problem[]): Partial<MemberStatus> => ({
    readiness: { isReady: false, because: '' },
    problems: [problem('state-not-transferable', 'a'), ...more],
  })
  const lostRecord = { name: 'etcd', isReachable: true, isRecordLost: true }
  const once = 'Only once: member b would take over, but no new standby could sync'
  const never = 'No, the service would stop'
  for (const [name, pair, answer] of [
    ['in sync', pairOf(having(), having()), once],
    ['only the primary responds', pairOf(having(), gone), once],
    ['only the standby responds', pairOf(gone, having()), once],
    ['the primary has no arbiter', pairOf(having(problem('arbiter-unreachable', 'a')), gone), once],
    ['the standby has none', pairOf(having(problem('arbiter-unreachable', 'b')), gone), never],
    ['unwritable arbiter', pairOf(having(problem('arbiter-unwritable', 'a')), having()), never],
    ['lost record', pairOf(having(), { ...having(), arbiter: lostRecord }), never],
    ['no standby', pairOf({ ...having(), mode: 'solo' }, gone), never],
    ['the peer is loading', pairOf(having(), { ...having(), role: 'loading' }), never],
  ] as const) {
    t.equal(pair.outlook.state, 'at-risk')
    t.same([headlineOf(pair).level, headlineOf(pair).answer], ['no', answer], name)
  }
})

t.test('a pair whose primary alone cannot use the broker can still fail over', async (t) => {
  const having = (...members: string[]) => {
    const problems = members.map((member) => ({ kind: 'broker-unreachable', member, message: '' }))
    return pairOf({ readiness: { isReady: false, because: '' }, problems })
  }
  t.has(having('a').outlook, { state: 'at-risk', blockedBy: 'broker' })
  t.match(headlineOf(having('a')), { level: 'no', answer: /^Yes, but member a/ })
  t.same(
    [having('b').outlook.blockedBy, having('a', 'b').outlook.blockedBy],
    [undefined, undefined],
  )
})

t.test('a switchover remedies a certificate only if nothing else is wrong', async (t) => {
  const invalid = { kind: 'service-certificate-invalid', member: 'a', message: '' }
  const remedyOf = (more: object[], changes = {}) => {
    const readiness = { isReady: false, because: '' }
    return pairOf({ readiness, problems: [invalid, ...more], ...changes }).outlook.remedy
  }
  t.equal(remedyOf([{ kind: 'service-certificate-expiring', member: 'b' }]), 'switchover')
  t.equal(remedyOf([{ ...invalid, member: 'b' }]), undefined)
  t.equal(remedyOf([{ kind: 'standby-unusable', member: 'a' }]), undefined)
  t.equal(remedyOf([], { mode: 'solo' }), undefined)
})
