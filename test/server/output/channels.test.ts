/** The channel table: indexes, output numbers and what counts as sent. */

import t from 'tap'
import { Channels } from '#lib/server/output/channels.js'

t.test('channels are indexed in order of first use, up to the limit', (t) => {
  const channels = new Channels(2)
  t.match(channels.open('x'), { index: 0, name: 'x', produced: 0, sent: 0, firstOfEpoch: 1 })
  t.match(channels.open('y'), { index: 1 })
  t.equal(channels.open('x'), channels.at(0))
  t.equal(channels.open('z'), undefined, 'no room')
  t.equal(channels.at(2), undefined)
  t.strictSame(
    [...channels].map(({ name }) => name),
    ['x', 'y'],
  )
  t.end()
})

t.test('a notice may arrive before its output is produced here', (t) => {
  const channels = new Channels(1)
  const channel = channels.open('x')
  if (channel === undefined) throw new Error('no channel')
  channels.produce(channel, { frameNo: 1, digest: 11 })
  channels.markSent(channel, 3)
  t.equal(channel.pending.length, 0)
  channels.produce(channel, { frameNo: 2, digest: 12 })
  channels.produce(channel, { frameNo: 3, digest: 13 })
  t.equal(channel.pending.length, 0, 'sent before it was produced')
  channels.produce(channel, { frameNo: 4, digest: 14 })
  const { pending } = channel
  t.strictSame([pending.length, pending.frameAt(0), pending.digestAt(0)], [1, 4, 14])
  channels.markSent(channel, 2)
  t.equal(channel.sent, 3, 'never back')
  channels.beginEpoch()
  t.equal(channel.firstOfEpoch, 4)
  t.strictSame(channels.list(), [{ name: 'x', produced: 4, sent: 3, firstOfEpoch: 4 }])
  channels.reset([{ name: 'y', produced: 9, sent: 7, firstOfEpoch: 5 }], channels.series)
  t.match(channels.at(0), { name: 'y', produced: 7, sent: 7, firstOfEpoch: 5 })
  t.equal(channels.open('y'), channels.at(0))
  t.end()
})
