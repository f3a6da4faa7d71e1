/** Pair health, judged from the members that respond, and the page's headline for it. */

import t from 'tap'
import { problemKinds } from '#lib/api/problems.js'
import { summarize } from '#lib/cli/query.js'
import { readinessOf } from '#lib/health/readiness.js'
import { judge } from '#lib/health/verdict.js'
import { headlineOf } from '#lib/operator/page/health.js'
import { type PairStatus, pairHealthOf } from '#lib/operator/status.js'
import { pairOf } from '../cli/statuses.js'
import { newborn, peer, presence, primary, standby } from '../core/states.js'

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

t.test('with two copies, a replaced primary is no split brain unless it was forced', async (t) => {
  const at = (member, epoch, place) => ({
    ...status(member, 'primary', false),
    ...{ epoch, storage: { secondCopy: { at: place } } },
  })
  t.match(judge([at('a', 5, 'none'), at('b', 6, 'witness')]), { state: 'at-risk', primary: 'b' })
  t.match(judge([at('a', 7, 'witness'), at('b', 6, 'none')]), { state: 'at-risk', primary: 'a' })
  t.equal(judge([at('a', 5, 'waived'), at('b', 6, 'witness')]).state, 'split')
  t.equal(judge([at('a', 7, 'waived'), at('b', 6, 'witness')]).state, 'split')
})

const paired = primary({ mode: 'paired' })

/** Member a is primary. A problem is written `member:kind`. */
function having(names: readonly string[], { a = paired, b = standby(), ...conditions } = {}) {
  const problems = names.map((name) => ({ member: name[0], kind: name.slice(2), message: '' }))
  const viewOf = (state, id) => ({
    problems,
    mode: state.mode,
    readiness: readinessOf(state, id, { problems, ...conditions }),
  })
  return pairOf(viewOf(a, 'a'), viewOf(b, 'b'))
}

t.test('the status, the command and the page give one verdict', async (t) => {
  for (const [names, state, canSwitchOver, line, headline] of [
    ['b:storage-failing', 'ok', true, /b can take over$/, 'Yes, member b'],
    ['a:arbiter-unreachable', 'ok', false, /b can take over$/, 'Yes, member b'],
    ['a:overloaded', 'at-risk', true, 'b can take over', 'Yes, but member a'],
    ['a:keys-full', 'at-risk', true, 'b can take over', 'Yes, but member a'],
    ['b:arbiter-unreachable', 'at-risk', false, 'CANNOT', 'No,'],
    ['a:arbiter-unwritable', 'at-risk', false, 'CANNOT', 'No,'],
    ['a:state-not-transferable', 'at-risk', false, 'no new standby', 'Only once'],
    ['a:state-not-transferable a:arbiter-unreachable', 'at-risk', false, 'no new', 'Only once'],
    ['a:standby-unusable', 'at-risk', false, 'CANNOT', 'No,'],
    ['b:diverged', 'at-risk', true, 'different results', 'different results'],
    ['a:effect-unknown', 'at-risk', true, 'and should', 'switch over'],
    ['a:service-certificate-invalid', 'at-risk', true, 'and should', 'switch over'],
    ['b:service-certificate-invalid', 'at-risk', false, 'CANNOT', 'No,'],
    ['a:broker-unreachable', 'at-risk', true, 'a cannot use the broker', 'Yes, but member a'],
    ['b:broker-unreachable', 'at-risk', false, 'CANNOT', 'No,'],
    ['a:storage-blocking a:arbiter-unreachable', 'down', true, /no calls.*should/, 'switch over'],
    ['a:storage-blocking b:storage-failing', 'down', false, 'no calls', /no calls$/],
  ]) {
    const pair = having(names.split(' '))
    t.has(pair.outlook, { state, canSwitchOver, primary: 'a', ruler: 'a' }, names)
    t.match([summarize(pair).answer, headlineOf(pair).answer], [line, headline], names)
  }
})

t.test('a second problem never improves the verdict, whichever members respond', async (t) => {
  const all = problemKinds.flatMap((kind) => [`a:${kind}`, `b:${kind}`])
  const order = ['ok', 'at-risk', 'down', 'yes', 'once', 'diverged', 'no']
  const stalled = standby({ distrustsBefore: 7n })
  for (const situation of [{}, { a: primary() }, { b: stalled }, { isRecordLost: true }]) {
    const ranksOf = (...names) =>
      [{}, { a: gone }, { b: gone }]
        .map((unseen) => pairHealthOf({ ...having(names, situation).members, ...unseen }))
        .flatMap(({ state, failover }) => [order.indexOf(state), order.indexOf(failover)])
    const improving = [[], ...all.map((name) => [name])].flatMap((first) => {
      const before = ranksOf(...first)
      return all.filter((second) => ranksOf(...first, second).some((rank, at) => rank < before[at]))
    })
    t.same(improving, [])
  }
})

t.test('a pair whose primary waits for its peer or the arbiter is down', async (t) => {
  const a = { ...paired, peer: peer(presence(), { incarnation: newborn }) }
  t.match(having([], { a }).outlook, { state: 'at-risk', because: 'has restarted' })
  t.has(having(['a:arbiter-unreachable'], { a }).outlook, { state: 'down', failover: 'no' })
  t.has(having([], { a, isRecordLost: true }).outlook, { state: 'down' })
  t.has(having([], { isOverdue: true }).outlook, { state: 'down' })
})

t.test('a pair whose follower sees a blocked primary is down', async (t) => {
  const outlookOf = (conditions, peer, a?) => {
    const readiness = readinessOf(standby(), 'b', conditions)
    const { members } = pairOf({}, { readiness, peer: { role: 'primary', ...peer } })
    return pairHealthOf({ ...members, ...(a && { a }) })
  }
  const stalled = { condition: 'alive', vouchAgeMs: 2_000 }
  const down = { state: 'down', primary: 'a', because: 'blocked event loop' }
  for (const a of [undefined, gone]) {
    t.match(outlookOf({ isPrimaryBlocked: true }, stalled, a), { ...down, failover: 'yes' })
    const withoutArbiter = { isPrimaryBlocked: true, isArbiterUnreachable: true }
    t.match(outlookOf(withoutArbiter, stalled, a), { ...down, failover: 'no' })
  }
  const cutOff = outlookOf({ isOverdue: true }, { ...stalled, vouchAgeMs: 0 }, gone)
  t.equal(cutOff.state, 'at-risk', 'the primary may serve alone')
})

t.test('members of other releases are judged by their roles and known problems', async (t) => {
  const failoverOf = (kind, more = {}) => {
    const readiness = { isReady: false, because: '' }
    return pairOf({ readiness, problems: [{ kind, member: 'a' }], ...more }).outlook.failover
  }
  t.equal(failoverOf('state-not-transferable'), 'once')
  for (const more of [{ mode: 'solo' }, { arbiter: { isRecordLost: true } }, { peer: undefined }]) {
    t.equal(failoverOf('state-not-transferable', more), 'no')
  }
  t.equal(failoverOf('of-a-later-release'), 'no')
})

t.test('without a primary, each report is shown once and whole', async (t) => {
  const quoted = 'x; member b reports: y'
  const problems = [
    { member: 'a', kind: 'transfer-failing', message: quoted },
    { member: 'b', kind: 'storage-unusable', message: 'y' },
  ]
  const reports = `member a reports: ${quoted}; member b reports: y`
  const views = ['a', 'b'].map((member) => {
    return {
      member,
      role: 'starting',
      problems,
      readiness: { because: `${member} waits; ${reports}` },
    }
  })
  t.equal(judge(views).because, `a waits; ${reports}; b waits`)
})
