/** The text of `hotpair status`. The first line always has the result. */

import t from 'tap'
import { statusText } from '#lib/cli/commands/status.js'
import { summarize } from '#lib/cli/query.js'
import { describeCause } from '#lib/operator/text/events.js'
import { historyId } from '#lib/util/branded.js'
import { night, pairOf, primary, service } from '../statuses.js'

process.env['TZ'] = 'UTC'

const show = (...pair: Parameters<typeof pairOf>) =>
  statusText(pairOf(...pair), { failures: [], hasColour: false })
const firstOf = (...pair: Parameters<typeof pairOf>) => show(...pair).split('\n')[0]

t.test('a healthy pair', async (t) => {
  const text = `OK  line-4: a is primary, b can take over
a became primary at 2026-12-20 03:10:00 (5 min ago): ${describeCause('takeover', 'hung')}

                 a                            b
role             primary, paired              standby
time in role     5 min                        4 min
epoch            7                            7
last frame       1,204,331                    1,204,331
lag              0 frames                     0 frames
unacknowledged   0 frames                     0 frames
outbox           0 outputs, 0 B               0 outputs, 0 B
peer heartbeat   42 ms ago                    61 ms ago
data link        up                           up
arbiter          reachable                    reachable
pid              4711                         unit 4712
link             rtt 0.16 ms, lost 0 of 600   rtt 0.16 ms, lost 0 of 600`
  t.equal(show(), text)
})

t.test('the first line says why the standby cannot take over', async (t) => {
  const because = 'member b is receiving the state'
  const readiness = { isReady: false, because }
  const line = 'AT RISK  line-4: a is primary, b CANNOT take over: '
  t.equal(firstOf({ readiness }, { role: 'loading', readiness }), `${line}${because}`)
  // Only the standby knows that it has stalled.
  t.equal(firstOf({}, { readiness }), `${line}${because}`)
  const gone = { isReady: false, because: 'member b is process-gone' }
  t.equal(firstOf({ readiness: gone }, { unseen: 'connection refused' }), `${line}${gone.because}`)
})

t.test('an unreachable primary counts while its standby receives heartbeats', async (t) => {
  t.equal(firstOf({ unseen: 'it hangs' }), 'OK  line-4: a is primary, b can take over')
  t.match(
    show({ unseen: 'it hangs' }),
    /\nrole +\? +standby\n.*\n {2}no status from a: it hangs; b receives its heartbeats \(primary\)$/s,
  )
})

t.test('an unreachable member is described by its peer', async (t) => {
  const peer = { role: 'standby', epoch: 7, condition: 'process-gone', vouchAgeMs: 0 } as const
  const gone = show({ peer: { ...peer, silentMs: 300_000 } }, { unseen: 'connection refused' })
  const line =
    'no status from b: connection refused; a reports it process-gone, last heartbeat 5 min ago'
  t.ok(gone.endsWith(`\n  ${line}`), gone)
  t.match(
    show({ peer: undefined }, { unseen: 'no name' }),
    /; a has never received a heartbeat from it$/,
  )
})

t.test('a loading member shows its phase', async (t) => {
  t.match(show({}, { role: 'loading', phase: 'catching-up' }), /\nrole .* loading, catching-up\n/)
})

t.test('no primary, or two', async (t) => {
  const readiness = { isReady: false, because: 'member a has no state' }
  const blank = { role: 'starting', mode: undefined, peer: undefined, readiness } as const
  const down = `DOWN  line-4: nobody is primary: ${readiness.because}`
  t.equal(firstOf(blank, { unseen: 'connection refused' }), down)
  t.match(firstOf({}, { role: 'primary' }), /^SPLIT {2}line-4: both members are primary/)
  t.equal(summarize(pairOf({}, { role: 'primary' })).state, 'split')
})

t.test('warnings follow the table, and a healthy pair has none', async (t) => {
  t.notMatch(show(), 'warnings')
  const ofOne = { at: night, member: 'b' } as const
  const resync = { type: 'resync', ...ofOne, reason: 'divergence', inARow: 1, waitMs: 0 } as const
  const orphaned = {
    type: 'orphaned',
    at: night,
    history: historyId('0'.repeat(32)),
    epoch: 6,
    frameCount: 3,
    listedCount: 3,
    lostCount: 1,
    path: '/var/lib/line-4/b.orphans',
  } as const
  const lines = show(
    {
      arbiter: { name: 'witness 10.0.0.3:7500', isReachable: false, isRecordLost: false },
      record: { path: '/var/lib/line-4', isFailing: true },
      queues: [{ name: 'outbox', used: 600, most: 1_000 }],
      refused: { beats: 1, connections: 2_000, links: 0 },
      skipped: 1,
      certificate: { path: '/etc/a.pem', validUntil: night + 86_400_000, isFailing: true },
    },
    {
      isLinked: false,
      orphanedFrames: 3,
      orphaned,
      resync,
      hotpair: '0.3.0',
      settings: { appVersion: '8', node: '20.20.2' },
    },
  )
  t.equal(
    lines.split('\nwarnings:\n')[1],
    `  a cannot reach the arbiter (witness 10.0.0.3:7500)
  a cannot write its record in /var/lib/line-4
  a cannot reload its certificate /etc/a.pem
  a has a certificate that expires at 2026-12-21 03:15:00
  a is at 60 % of a queue limit: outbox
  a rejected 1 heartbeat, 2,000 connections and 0 links since it started
  a skipped 1 frame during failovers
  b receives heartbeats, but the data link is down
  b discarded 3 frames of a superseded state; see /var/lib/line-4/b.orphans
  b diverged from its peer, most recently at 2026-12-20 03:15:00
  hotpair differs: 0.2.0 on a, 0.3.0 on b
  appVersion differs: 7 on a, 8 on b`,
  )
})

const warningsOf = (...pair: Parameters<typeof pairOf>) =>
  show(...pair)
    .split('\nwarnings:\n  ')[1]
    ?.split('\n  ') ?? []

t.test('a setting that differs is shown once, with the value in use', async (t) => {
  const member = (id: 'a' | 'b', windowMs: string, arbiter: string) => ({
    settings: { windowMs, arbiter },
    agreed: { windowMs: 900 },
    arbiter: { ...primary.arbiter, name: 'witness c:1' },
    problems: [{ kind: 'settings-differ', member: id, message: 'windowMs is not equal' }],
  })
  const [a, b] = [member('a', '500', 'none'), member('b', '900', 'witness c:1')]
  t.same(warningsOf(a, b), [
    'windowMs differs: 500 on a, 900 on b; both use 900',
    'arbiter differs: none on a, witness c:1 on b; both use witness c:1',
  ])
  t.match(warningsOf({ ...a, arbiter: undefined }, b)[1], /^arbiter .* they do not pair/)
  t.equal(warningsOf(a, { unseen: 'no answer' })[1], 'a reports: windowMs is not equal')
})

t.test('results that differ are named once, and not counted as matches', async (t) => {
  const message = 'the reply to command "add" in frame 9 differs'
  const common = {
    problems: [{ kind: 'results-differ', member: 'b', message }],
    readiness: { isReady: false, because: `member b reports: ${message}` },
  }
  const mixed = (alike: number, otherwise: number) => ({ compared: { alike, otherwise } })
  const differing = { ...common, role: 'loading', mixed: mixed(0, 1) } as const
  t.match(firstOf(common, differing), message)
  t.same(warningsOf(common, differing), [])
  t.match(warningsOf({}, { mixed: mixed(0, 0) }), [/^b has not yet compared a frame/])
  t.match(warningsOf({}, { mixed: mixed(3, 0) }), [/^b matches .* on 3 frames$/])
})

t.test('a dead link and a lossy link', async (t) => {
  const span = { p50: 0.2, p99: 1, max: 2 }
  const link = { sent: 600, heard: 540, lost: 60, late: 0, roundTripMs: span, jitterMs: span }
  const text = show({ links: [link, { ...link, heard: 0, lost: 600 }] })
  t.match(text, /\nlink 1 +rtt 0\.2 ms, lost 60 of 600 .*\nlink 2 +no heartbeats +none\n/)
  t.match(text, 'a lost 10 % of recent heartbeats on link 1')
})

t.test('a role that predates the event log has no start time', async (t) => {
  const text = show({ since: undefined, cause: undefined, verdict: undefined })
  t.notMatch(text, 'became primary')
  t.match(text, /\ntime in role +unknown +4 min\n/)
  t.match(show({ since: night - 200_000_000 }), /\(2 d 7 h ago\): /)
})

t.test('colour is applied to the label only', async (t) => {
  // From Node.js 22 on, styleText drops colours unless standard output is a terminal.
  process.env['FORCE_COLOR'] = '1'
  const text = statusText(pairOf(), { failures: ['control-b has no name'], hasColour: true })
  t.ok(text.startsWith('\x1b[1m\x1b[32mOK\x1b[39m\x1b[22m  line-4'))
  t.match(text, /\nwarnings:\n {2}control-b has no name$/)
})

t.test('each problem is shown once, even if its member is unreachable', async (t) => {
  const problems = [{ kind: 'clock-offset', member: 'a', message: 'ctx.now is behind' }]
  for (const a of [{ problems }, { unseen: 'no answer' }]) {
    t.equal(show(a, { problems }).split('a reports: ctx.now is behind').length, 2)
  }
  t.match(show({ stateLost: { at: night, formerHistory: 'abc' } }), /empty state.*abc/)
})

t.test('a service, also beside a member that reports none', async (t) => {
  t.match(show({ service }, { service }), /\ncommand <b>"\\ +400 +6 +2\.5 ms +≤ 10 ms\n\n/)
  const text = show({}, { service })
  t.match(text, /\ncertificate +\? +until 2027-06-01, cannot reload\n.*sessions 2 %, keys 100 %\n/)
  t.same(warningsOf({}, { service }), [
    'b is at 90 % of a service limit: viewers',
    "b cannot reload its service's certificate service.pem",
  ])
  const calls = Array.from({ length: 1_000 }, (_, at) => ({
    ...service.calls[0],
    name: `c${at}`,
    count: 200 + at,
  }))
  t.match(
    show({ service: { ...service, calls } }),
    /p99\ncommand c999 .*> 10 ms\n(.+\n){4}.*995 more/,
  )
})
