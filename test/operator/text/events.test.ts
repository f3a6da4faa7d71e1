// suite: integration
/** The description of every event, as the command line, the log and the page show it. */

import t from 'tap'
import type { Entry } from '#lib/operator/event-log.js'
import { describeCause, describeEvent, eventText } from '#lib/operator/text/events.js'
import { printable } from '#lib/util/printable.js'
import { night } from '../../cli/statuses.js'

process.env['TZ'] = 'UTC'

const entryOf = (type: Entry['type'], fields: object): Entry => ({
  no: 1,
  at: night + 7,
  teller: 'a',
  type,
  ...fields,
})

t.test('a row has time, member, type and description in columns', async (t) => {
  const fields = { from: 'standby', role: 'primary', epoch: 8, cause: 'takeover', verdict: 'hung' }
  t.equal(
    eventText(entryOf('role', fields)),
    '2026-12-20 03:15:00.007  a  role        ' +
      'changed from standby to primary in epoch 8: takeover after the peer hung',
  )
})

t.test('the time of a takeover includes detection and confirmation', async (t) => {
  const phases = { detectMs: 503, confirmMs: 20 }
  const fields = { verdict: 'hung', epoch: 8, frameNo: 5, tookMs: 1.234, inDoubt: [{}, {}], phases }
  t.equal(
    describeEvent(entryOf('takeover', fields)),
    'took over in 524 ms after the peer hung (523 ms to detect and confirm, 1.23 ms to resume); ' +
      'epoch 8 follows frame 5, 2 outputs in doubt',
  )
})

t.test('the time after an exit is an upper bound, counted from the last heartbeat', async (t) => {
  const phases = { detectMs: 63, confirmMs: 0 }
  const fields = { verdict: 'process-gone', epoch: 8, frameNo: 5, tookMs: 1, inDoubt: [], phases }
  t.match(
    describeEvent(entryOf('takeover', fields)),
    /^took over in at most 64 ms after the peer exited \(63 ms from its last heartbeat/,
  )
})

const error = { message: 'no receiver', code: 'ERR_HOTPAIR_DELIVER' }
const by = '10.0.0.7'
const descriptions: readonly (readonly [Entry['type'], object, string])[] = [
  ['mode', { mode: 'paired', epoch: 8 }, 'paired with a standby that can take over in epoch 8'],
  ['verdict', { verdict: 'alive', silenceMs: 3 }, 'the peer is alive'],
  [
    'verdict',
    { verdict: 'unreachable', silenceMs: 500.4 },
    'the peer became unreachable, detected after 500 ms',
  ],
  [
    'observed',
    { verdict: 'process-gone', epoch: 7 },
    'would have taken over from epoch 7 now: the peer exited',
  ],
  [
    'skipped',
    { frameNo: 5, kind: 'input', source: 'desk', seq: 3 },
    "skipped frame 5 (input 3 of 'desk'), in which the former primary hung or crashed",
  ],
  ['switchover', { outcome: 'done', epoch: 9, tookMs: 3 }, 'switchover completed (3 ms, epoch 9)'],
  ['reunion', { outcome: 'yields', epoch: 9 }, 'split brain ended epoch 9: this member steps down'],
  [
    'orphaned',
    { frameCount: 5, lostCount: 2, path: '/var/x' },
    'discarded 5 frames of a superseded state, 2 inputs lost; see /var/x',
  ],
  [
    'orphaned',
    { frameCount: 5, listedCount: 1, lostCount: 0, path: '/var/x' },
    'discarded 5 frames of a superseded state, up to 4 inputs lost; see /var/x',
  ],
  [
    'refused',
    { address: '10.0.0.9', message: 'no', code: 'ERR_HOTPAIR_STRANGERS' },
    'refused 10.0.0.9: no (ERR_HOTPAIR_STRANGERS)',
  ],
  [
    'fault',
    { error, frameNo: 5, channel: 'alarm' },
    "no receiver (ERR_HOTPAIR_DELIVER), frame 5, channel 'alarm'",
  ],
  [
    'link',
    { up: false, address: '10.0.0.2', reason: 'reset' },
    'the data link to 10.0.0.2 is down: reset',
  ],
  [
    'unit',
    { place: 'embedded', reason: 'the unit exited' },
    'the server process sends heartbeats: the unit exited',
  ],
  ['arbiter', { isReachable: false, reason: 'refused' }, 'the arbiter is unreachable: refused'],
  [
    'resync',
    { member: 'b', reason: 'gap', inARow: 3, waitMs: 2_000 },
    'member b lost sync (gap, 3 in a row) and starts a new state transfer in 2 s',
  ],
  [
    'operator',
    { what: 'switchover', by, reason: 'new disk' },
    'switchover requested by 10.0.0.7: new disk',
  ],
  [
    'operator',
    { what: 'force', to: 'b', by, reason: 'fire' },
    'forced promotion of member b requested by 10.0.0.7: fire',
  ],
  [
    'operator',
    { what: 'refused', by, count: 1, reason: 'a token is needed' },
    'refused a request from 10.0.0.7: a token is needed',
  ],
  [
    'operator',
    { what: 'refused', by, count: 40, reason: 'a token is needed' },
    'refused 40 requests, the last from 10.0.0.7: a token is needed',
  ],
]

t.test('every other event has a description', async (t) => {
  for (const [type, fields, text] of descriptions) {
    t.equal(describeEvent(entryOf(type, fields)), text)
  }
})

t.test('types and values of a later release are shown as they are', async (t) => {
  // Deliberately not a type of this release.
  const type = 'eclipse' as Entry['type']
  t.equal(describeEvent(entryOf(type, { of: 'sun' })), '{"of":"sun"}')
  t.equal(describeEvent(entryOf('mode', { mode: 'triple', epoch: 8 })), 'triple in epoch 8')
  t.equal(describeCause('eclipse', undefined), 'eclipse')
  t.equal(describeCause('toString', undefined), 'toString')
})

t.test('once escaped, an event is one line without terminal controls', async (t) => {
  const reason = 'disk\r\n2026-12-20  \x1b[31mrole\x9b2J'
  t.equal(
    printable(eventText(entryOf('operator', { what: 'switchover', by, reason }))).slice(40),
    String.raw`switchover requested by 10.0.0.7: disk\r\n2026-12-20  \u001b[31mrole\u009b2J`,
  )
})

t.test('a wait with stored data is shown as a fault', async (t) => {
  const error = { code: 'ERR_HOTPAIR_STORAGE_WAITING', message: 'member b may have a newer state' }
  t.match(eventText(entryOf('fault', { error })), / fault .*ERR_HOTPAIR_STORAGE_WAITING/)
})
