/**
 * Every event of a member as a line of `hotpair events`, with the values that matter at night.
 */

import t from 'tap'
import type { Entry } from '#lib/operator/event-log.js'
import { eventText } from '#lib/operator/text/events.js'
import { night } from '../../cli/statuses.js'

process.env['TZ'] = 'UTC'

/** What stands behind the time, the member and the name. */
const says = (type: Entry['type'], told: object) =>
  eventText({ no: 1, at: night, teller: 'a', type, ...told }).slice(40)

t.test('a line has time, member, name and sentence, below each other', async (t) => {
  const told = { from: 'standby', role: 'primary', epoch: 8, cause: 'takeover', verdict: 'hung' }
  t.equal(
    eventText({ no: 1, at: night + 7, teller: 'a', type: 'role', ...told }),
    '2026-12-20 03:15:00.007  a  role        from standby to primary in reign 8: it took over, the other one hung',
  )
})

t.test('every event has its words', async (t) => {
  const takeover = { epoch: 8, frameNo: 5, tookMs: 1.234, inDoubt: [{}, {}] }
  const error = { message: 'no receiver', code: 'ERR_HOTPAIR_DELIVER' }
  const lines: readonly (readonly [Entry['type'], object, string])[] = [
    ['mode', { mode: 'paired', epoch: 8 }, 'paired in reign 8'],
    ['verdict', { verdict: 'alive', silenceMs: 3 }, 'the other member is alive'],
    [
      'verdict',
      { verdict: 'unreachable', silenceMs: 500.4 },
      'the other member is unreachable, silent for 500 ms',
    ],
    ['takeover', takeover, 'rules in reign 8 from frame 5 on, after 1.23 ms; in doubt: 2 outputs'],
    [
      'skipped',
      { frameNo: 5, kind: 'input', source: 'desk', seq: 3 },
      "frame 5: input 3 of 'desk'",
    ],
    ['switchover', { outcome: 'done', epoch: 9, tookMs: 3 }, 'done: reign 9, after 3 ms'],
    ['reunion', { outcome: 'yields', epoch: 9 }, 'this member yields, and has ended reign 9'],
    [
      'orphaned',
      { frameCount: 5, lostCount: 2, path: '/var/x' },
      '5 frames gave way, 2 inputs are lost: see /var/x',
    ],
    [
      'refused',
      { address: '10.0.0.9', message: 'no', code: 'ERR_HOTPAIR_STRANGERS' },
      '10.0.0.9: no (ERR_HOTPAIR_STRANGERS)',
    ],
    [
      'fault',
      { error, frameNo: 5, channel: 'alarm' },
      "no receiver (ERR_HOTPAIR_DELIVER), frame 5, channel 'alarm'",
    ],
    ['link', { up: false, address: '10.0.0.2', reason: 'reset' }, 'down, 10.0.0.2: reset'],
    ['unit', { place: 'embedded', reason: 'its unit has ended' }, 'embedded: its unit has ended'],
    ['arbiter', { isReachable: false, reason: 'refused' }, 'does not answer: refused'],
    [
      'resync',
      { member: 'b', reason: 'gap', inARow: 3, waitMs: 2_000 },
      'member b has lost step (gap) and loads again, 3 in a row, and waits for 2 s',
    ],
    [
      'operator',
      { what: 'switchover', by: '10.0.0.7', reason: 'new disk' },
      'switchover asked for by 10.0.0.7: new disk',
    ],
    [
      'operator',
      { what: 'force', to: 'b', by: '10.0.0.7', reason: 'fire' },
      'force of member b asked for by 10.0.0.7: fire',
    ],
    [
      'operator',
      { what: 'refused', by: '10.0.0.7', count: 1, reason: 'a token is needed' },
      '10.0.0.7 was turned away: a token is needed',
    ],
    [
      'operator',
      { what: 'refused', by: '10.0.0.7', count: 40, reason: 'a token is needed' },
      '10.0.0.7 was turned away, the last of 40: a token is needed',
    ],
  ]
  for (const [type, told, line] of lines) t.equal(says(type, told), line)
})

t.test('what a later version tells is shown as it is', async (t) => {
  // No name of this version, on purpose.
  const type = 'eclipse' as Entry['type']
  t.equal(says(type, { of: 'sun' }), '{"of":"sun"}')
})

t.test(
  'whatever somebody has said, an event is one line, and no order to a terminal',
  async (t) => {
    const reason = 'disk\r\n2026-12-20  \x1b[31mrole\x9b2J'
    t.equal(
      says('operator', { what: 'switchover', by: '10.0.0.7', reason }),
      String.raw`switchover asked for by 10.0.0.7: disk\r\n2026-12-20  \u001b[31mrole\u009b2J`,
    )
  },
)
