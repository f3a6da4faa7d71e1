/**
 * `hotpair status` as a person reads it: the first line has the answer, whatever is wrong.
 */

import t from 'tap'
import { statusText } from '#lib/cli/commands/status.js'
import { answerOf } from '#lib/cli/query.js'
import { historyId } from '#lib/util/branded.js'
import { night, pairOf } from '../statuses.js'

process.env['TZ'] = 'UTC'

const show = (...pair: Parameters<typeof pairOf>) =>
  statusText(pairOf(...pair), { failures: [], hasColour: false })
const firstOf = (...pair: Parameters<typeof pairOf>) => show(...pair).split('\n')[0]

t.test('a pair that is well', async (t) => {
  const text = `OK  line-4: a is primary, b can take over
a rules since 2026-12-20 03:10:00, for 5 min: it took over, the other one hung

                  a                        b
role              primary, paired          standby
for               5 min                    4 min
reign             7                        7
last frame        1,204,331                1,204,331
lag               0 frames                 0 frames
unacknowledged    0 frames                 0 frames
outbox            0 outputs, 0 B           0 outputs, 0 B
hears the other   42 ms ago                61 ms ago
data link         up                       up
arbiter           answers                  answers
process           4711                     unit 4712
link              0.16 ms, lost 0 of 600   0.16 ms, lost 0 of 600`
  t.equal(show(), text)
})

t.test('who could not take over is said at once, and why', async (t) => {
  const because = 'member b loads the state of member a'
  const readiness = { isReady: false, because }
  const says = 'AT RISK  line-4: a is primary, b CANNOT take over: '
  t.equal(firstOf({ readiness }, { role: 'loading', readiness }), `${says}${because}`)
  // The standby alone knows that it has stood still.
  t.equal(firstOf({}, { readiness }), `${says}${because}`)
  const gone = { isReady: false, because: 'member b is process-gone' }
  t.equal(firstOf({ readiness: gone }, { unseen: 'nobody listens' }), `${says}${gone.because}`)
})

t.test('a primary that cannot be asked rules all the same, as its standby hears', async (t) => {
  t.equal(firstOf({ unseen: 'it hangs' }), 'OK  line-4: a is primary, b can take over')
  t.match(
    show({ unseen: 'it hangs' }),
    /\nrole +\? +standby\n.*\n {2}a is not seen: it hangs; b hears it, as primary$/s,
  )
})

t.test('who cannot be asked is told of by the other one, and since when', async (t) => {
  const peer = { role: 'standby', epoch: 7, condition: 'process-gone', vouchAgeMs: 0 } as const
  const gone = show({ peer: { ...peer, silentMs: 300_000 } }, { unseen: 'nobody listens' })
  const says = 'b is not seen: nobody listens; a finds it process-gone, and last heard it 5 min ago'
  t.ok(gone.endsWith(`\n  ${says}`), gone)
  t.match(show({ peer: undefined }, { unseen: 'no name' }), /; a has never heard it$/)
})

t.test('one that starts or loads says how far it is', async (t) => {
  t.match(show({}, { role: 'loading', phase: 'catching-up' }), /\nrole .* loading, catching-up\n/)
})

t.test('nobody rules, or both do', async (t) => {
  const readiness = { isReady: false, because: 'member a is blank, and nobody is heard to rule' }
  const blank = { role: 'starting', mode: undefined, peer: undefined, readiness } as const
  const down = `DOWN  line-4: nobody is primary: ${readiness.because}`
  t.equal(firstOf(blank, { unseen: 'nobody listens' }), down)
  t.match(firstOf({}, { role: 'primary' }), /^SPLIT {2}line-4: both members are primary/)
  t.equal(answerOf(pairOf({}, { role: 'primary' })).state, 'split')
})

t.test('what is unusual stands below, and nothing else does', async (t) => {
  t.notMatch(show(), 'unusual')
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
      ...{ isLinked: false, orphanedFrames: 3, orphaned, resync, hotpair: '0.3.0' },
      settings: { appVersion: '8', node: '20.20.2' },
    },
  )
  t.equal(
    lines.split('\nunusual:\n')[1],
    `  a does not reach the arbiter, witness 10.0.0.3:7500
  a cannot keep its record in /var/lib/line-4
  a cannot use its changed certificate, /etc/a.pem
  a has a certificate that ends on 2026-12-21 03:15:00
  a has used 60 % of a bound: outbox
  a has turned away 1 beat, 2,000 connections and 0 links since its start
  a has left out 1 frame in takeovers
  b hears the other one without a data link
  b has lost 3 frames with a state that gave way: see /var/lib/line-4/b.orphans
  b has diverged from the other one, last on 2026-12-20 03:15:00
  hotpair differs: 0.2.0 on a, 0.3.0 on b
  appVersion differs: 7 on a, 8 on b`,
  )
})

t.test('links: one of two that is silent, and one that loses beats', async (t) => {
  const span = { p50: 0.2, p99: 1, max: 2 }
  const link = { sent: 600, heard: 540, lost: 60, late: 0, roundTripMs: span, jitterMs: span }
  const text = show({ links: [link, { ...link, heard: 0, lost: 600 }] })
  t.match(text, /\nlink 1 +0\.2 ms, lost 60 of 600 .*\nlink 2 +silent +none\n/)
  t.match(text, 'a has lost 10 % of the beats of link 1 lately')
})

t.test('a role that it had before anybody looked has no time', async (t) => {
  const text = show({ since: undefined, cause: undefined, verdict: undefined })
  t.notMatch(text, 'rules since')
  t.match(text, /\nfor +not known +4 min\n/)
  t.match(show({ since: night - 200_000_000 }), /for 2 d 7 h: /)
})

t.test('colour repeats the word, and is asked for', async (t) => {
  // From Node.js 22 on, styleText drops colours unless standard output is a terminal.
  process.env['FORCE_COLOR'] = '1'
  const text = statusText(pairOf(), { failures: ['control-b has no name'], hasColour: true })
  t.ok(text.startsWith('\x1b[1m\x1b[32mOK\x1b[39m\x1b[22m  line-4'))
  t.match(text, /\nunusual:\n {2}control-b has no name$/)
})

t.test('each problem is shown once, even if its member cannot be asked', async (t) => {
  const problems = [{ kind: 'clock-offset', member: 'a', message: 'ctx.now is behind' }]
  for (const a of [{ problems }, { unseen: 'no answer' }]) {
    t.equal(show(a, { problems }).split('a reports: ctx.now is behind').length, 2)
  }
  t.match(show({ stateLost: { at: night, formerHistory: 'abc' } }), /empty state.*abc/)
})
