/**
 * What a takeover does with the outputs that the former primary may have sent, by the policy of
 * each channel, over the reference outbox.
 */

import t from 'tap'
import type { InDoubtPolicy } from '#lib/api/options.js'
import type { PeerMarks } from '#lib/ports/heartbeat.js'
import { Delivery } from '#lib/server/output/delivery.js'
import { Ledger } from '#lib/server/output/ledger.js'
import { PeerDeliveryMarks, queuePending } from '#lib/server/takeover.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { openReferenceOutbox } from '#lib/sim/outbox.js'
import { epochOf, historyId } from '#lib/util/branded.js'

/**
 * A standby with five outputs of each of two channels, two of x noticed as sent, frames up to 8
 * acknowledged. Returns what it lists, queries and sends when it takes over.
 */
async function takenOver(
  policies: Readonly<Record<string, InDoubtPolicy>>,
  marks?: Pick<PeerMarks, 'epoch' | 'channels'>,
) {
  const ledger = new Ledger(openReferenceOutbox(1_048_576), 4)
  const clock = new VirtualClock()
  const begun: string[] = []
  const queried: string[] = []
  for (let frameNo = 1; frameNo <= 10; frameNo += 1) {
    const channel = frameNo % 2 === 1 ? 'x' : 'y'
    ledger.add(frameNo, [{ channel, data: Uint8Array.of(frameNo) }])
  }
  ledger.flush()
  const [x] = ledger.channels
  if (x === undefined) throw new Error('no channel')
  ledger.markSent(x, 2)
  const delivery = new Delivery({
    pair: 'p',
    deliver: ({ channel, number, isRepeat, firstOfEpoch }) => {
      begun.push(`${channel} ${number}${isRepeat ? ' again' : ''} from ${firstOfEpoch}`)
    },
    wasReceived: ({ channel, number }) => {
      queried.push(`${channel} ${number}`)
      return number === 1
    },
    askTimeoutMs: 100,
    clock,
    inFlight: 3,
    timeoutMs: 1_000,
    isGateOpen: () => true,
    read: (channel, first) => ledger.read(channel, first),
    onSent: (channel, { length }) => ledger.markSent(channel, channel.sent + length),
    onFault: (error) => t.fail(error.message),
    onStuck: () => t.fail('stuck'),
  })
  const peerMarks = new PeerDeliveryMarks()
  if (marks !== undefined) peerMarks.set({ incarnation: 1n, ...marks })
  const lastStarted = peerMarks.apply(ledger, epochOf(5))
  const options = { inFlight: 3, acked: 8, policies, lastStarted }
  const listed = queuePending(ledger, delivery, options)
  const own = Array.from(ledger.channels, (each) => delivery.initialMarks(each))
  ledger.channels.beginEpoch()
  delivery.beginEpoch(historyId('1'.repeat(32)), 7)
  delivery.open()
  delivery.release(10)
  await clock.run(200)
  const sent = [...ledger.channels].map((channel) => channel.sent)
  const inDoubt = listed.map(({ channel, number, policy }) => `${channel} ${number} ${policy}`)
  return { inDoubt, queried, begun, sent, own }
}

// x 5 is of frame 9, which was not acknowledged: it cannot have left. y 4 and 5 are more than
// inFlight past the last notice.
t.test('resend: outputs in doubt are repeats, and unreleased ones are new', async (t) => {
  const { own, ...result } = await takenOver({})
  t.strictSame(own.at(0), { begun: 4, sent: 2 }, 'its own marks keep them in doubt')
  t.strictSame(result, {
    inDoubt: ['x 3 resend', 'x 4 resend', 'y 1 resend', 'y 2 resend', 'y 3 resend'],
    queried: [],
    begun: [
      'x 3 again from 3',
      'x 4 again from 3',
      'x 5 from 3',
      'y 1 again from 1',
      'y 2 again from 1',
      'y 3 again from 1',
      'y 4 from 1',
      'y 5 from 1',
    ],
    sent: [5, 5],
  })
})

t.test('drop: outputs in doubt are listed, and the epoch begins after them', async (t) => {
  const { inDoubt, begun, sent } = await takenOver({ y: 'drop' })
  t.strictSame(inDoubt.slice(2), ['y 1 drop', 'y 2 drop', 'y 3 drop'])
  t.strictSame(
    begun.filter((each) => each.startsWith('y')),
    ['y 4 from 4', 'y 5 from 4'],
  )
  t.strictSame(sent, [5, 5])
})

t.test('ask: outputs that the receiver has are not resent', async (t) => {
  const { inDoubt, queried, begun, sent } = await takenOver({ y: 'ask' })
  t.strictSame(inDoubt.slice(2), ['y 1 ask', 'y 2 ask', 'y 3 ask'])
  t.strictSame(queried, ['y 1', 'y 2', 'y 3'])
  t.strictSame(
    begun.filter((each) => each.startsWith('y')),
    ['y 2 again from 1', 'y 3 again from 1', 'y 4 from 1', 'y 5 from 1'],
  )
  t.strictSame(sent, [5, 5])
})

t.test('a policy is not inherited from the prototype of the policies', async (t) => {
  const { inDoubt } = await takenOver(Object.create({ y: 'drop' }))
  t.ok(inDoubt.every((each) => each.endsWith('resend')))
})

t.test('with delivery marks, only started and unconfirmed outputs are in doubt', async (t) => {
  const lanes = [
    { begun: 4, sent: 3 },
    { begun: 2, sent: 0 },
  ]
  const { inDoubt, begun, sent } = await takenOver({}, { epoch: 5, channels: lanes })
  t.strictSame(inDoubt, ['x 4 resend', 'y 1 resend', 'y 2 resend'])
  t.strictSame(begun, [
    'x 4 again from 4',
    'x 5 from 4',
    'y 1 again from 1',
    'y 2 again from 1',
    'y 3 from 1',
    'y 4 from 1',
    'y 5 from 1',
  ])
  t.strictSame(sent, [5, 5])
})

t.test('nothing was started in a channel that the marks omit', async (t) => {
  const { inDoubt } = await takenOver({}, { epoch: 5, channels: [{ begun: 2, sent: 2 }] })
  t.strictSame(inDoubt, [])
})

t.test('marks of another epoch, or beyond the known outputs, are ignored', async (t) => {
  const lanes = [
    { begun: 5, sent: 5 },
    { begun: 5, sent: 5 },
  ]
  const withoutMarks = await takenOver({})
  t.strictSame(await takenOver({}, { epoch: 4, channels: lanes }), withoutMarks)
  const beyond = lanes.map(() => ({ begun: 99, sent: 98 }))
  t.strictSame(await takenOver({}, { epoch: 5, channels: beyond }), withoutMarks)
})
