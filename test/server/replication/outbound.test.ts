/**
 * The primary's replication stream: when it reports that the follower has caught up, and how it
 * batches, acknowledges and resends notices.
 */

import t from 'tap'
import type { PeerLink } from '#lib/ports/peer.js'
import { OutboundStream } from '#lib/server/replication/outbound.js'
import { epochOf, historyId, incarnationOf, instant } from '#lib/util/branded.js'
import { packetLimit } from '#lib/wire/limits.js'
import type { Message, SentNotice } from '#lib/wire/message.js'
import { PacketDecoder } from '#lib/wire/packet.js'
import { readMessage } from '#lib/wire/read-message.js'

const epoch = epochOf(7)
const now = instant(0)

/** A link that decodes what is written to it. `isWritable` simulates back-pressure. */
class FakeLink implements PeerLink {
  readonly address = 'here'
  readonly bufferedBytes = 0
  readonly hello: PeerLink['hello'] = {
    protocol: 1,
    pair: 'p',
    member: 'b',
    incarnation: incarnationOf(2n),
    settings: {},
  }
  readonly messages: Message[] = []
  isWritable = true
  hasCopiedWrites = true
  readonly #decoder = new PacketDecoder(packetLimit(1))

  write(bytes: Uint8Array): boolean {
    this.#decoder.push(bytes, (body) => {
      const message = readMessage(body.slice())
      if (message) this.messages.push(message)
    })
    return this.isWritable
  }

  async readOut(): Promise<void> {}
  openSide(): () => void {
    return () => {}
  }

  close(): void {}

  /** Notices in each progress packet so far. */
  get noticeCounts(): number[] {
    const progress = this.messages.filter((message) => message.type === 'progress')
    return progress.map(({ sent }) => sent.length)
  }
}

function notices(count: number, first = 1): SentNotice[] {
  return Array.from({ length: count }, (_, index) => {
    return { channel: 0, number: first + index, bytes: 3, digest: 5 }
  })
}

/** A stream that has sent a snapshot of frame 10, and the events that it reports. */
function startStream() {
  const link = new FakeLink()
  const events: string[] = []
  const stream = new OutboundStream(
    link.hello.incarnation,
    { requestNo: 1, epoch, frameNo: 10 },
    packetLimit(1),
    {
      saidMessages: () => [],
      nearlyCaughtUp: () => events.push('nearly caught up'),
      caughtUp: () => events.push('caught up'),
    },
  )
  const chunks = { next: () => undefined, close: () => {} }
  stream.begin(link, { history: historyId('0'.repeat(31).concat('1')), snapshotBytes: 1 }, chunks)
  const acknowledge = (frameNo: number, progressNo: number, at = 0) => {
    const message = { type: 'acknowledge', epoch, frameNo, progressNo } as const
    const result = stream.acknowledge(message, instant(at))
    if (typeof result === 'string') return result === 'stale'
    for (const [channel, number] of result.notices) events.push(`noticed ${channel}:${number}`)
    if (result.hasAdvanced) events.push(`acknowledged ${stream.acked}`)
    stream.reportCatchUp()
    return true
  }
  const push = (frameNo: number) => {
    const origin = { kind: 'input', source: 's', seq: frameNo } as const
    stream.push({ frameNo, stamp: 1, ...origin, data: new Uint8Array(3) }, now)
  }
  return { stream, link, events, acknowledge, push }
}

t.test('a follower is caught up with the frames and notices from before pairing', (t) => {
  const { stream, link, events, acknowledge, push } = startStream()
  t.ok(acknowledge(10, 0))
  link.isWritable = false
  push(11)
  stream.pump()
  stream.progress(11, notices(2), now)
  stream.pump()
  t.same(link.noticeCounts, [], 'the socket takes no more')
  stream.beginPairing()
  t.ok(acknowledge(11, 0))
  t.notOk(events.includes('caught up'), 'it lacks the notices')
  link.isWritable = true
  stream.onWritable()
  t.same(link.noticeCounts, [2])
  stream.progress(11, notices(1, 3), now)
  stream.pump()
  t.ok(acknowledge(11, 1))
  const again = 'acknowledged 11'
  t.same(
    events,
    ['nearly caught up', again, 'noticed 0:2', again, 'caught up'],
    'notices count as progress too',
  )
  t.end()
})

t.test('many notices take several messages, and count until acknowledged', (t) => {
  const { stream, link, events, acknowledge } = startStream()
  t.ok(acknowledge(10, 0))
  stream.progress(10, notices(10_000), now)
  t.equal(stream.areNoticesAcked, false)
  t.equal(stream.unacknowledgedBytes, 320_000)
  stream.pump()
  t.same(link.noticeCounts, [4_096, 4_096, 1_808])
  t.equal(stream.unacknowledgedBytes, 320_000, 'sent is not acknowledged')
  t.ok(acknowledge(10, 2))
  t.strictSame(events.slice(-2), ['noticed 0:8192', 'acknowledged 10'])
  t.ok(acknowledge(10, 3))
  t.equal(stream.unacknowledgedBytes, 0)
  t.equal(stream.areNoticesAcked, true)
  t.notOk(acknowledge(10, 4), 'what was not sent cannot be acknowledged')
  t.end()
})

t.test('unacknowledged notices are resent over a new link, before new ones', (t) => {
  const { stream, acknowledge } = startStream()
  t.ok(acknowledge(10, 0))
  stream.progress(10, notices(3), now)
  stream.pump()
  stream.detach()
  stream.progress(10, notices(1, 4), now)
  const link = new FakeLink()
  t.ok(stream.resume(link, 10))
  t.match(link.messages, [
    { type: 'resume', frameNo: 10 },
    { type: 'progress', progressNo: 1, sent: [{ number: 1 }, { number: 2 }, {}, { number: 4 }] },
  ])
  t.notOk(stream.resume(link, 9), 'acknowledged frames are gone')
  t.notOk(stream.resume(link, 11), 'that frame does not exist')
  t.end()
})

t.test('waitingSince follows outstanding frames and notices', (t) => {
  const { stream, push, acknowledge } = startStream()
  t.equal(stream.waitingSince, undefined, 'nothing waits')
  stream.progress(10, notices(1), instant(50))
  stream.pump()
  t.equal(stream.waitingSince, 50, 'a notice, with no frame: the outputs behind it wait')
  push(11)
  t.equal(stream.waitingSince, 50, 'the older one counts')
  stream.pump()
  t.ok(acknowledge(10, 1, 60))
  t.equal(stream.waitingSince, 60, 'something moved, the frame still waits')
  t.ok(acknowledge(10, 1, 70))
  t.equal(stream.waitingSince, 60, 'a repeated acknowledgement is no progress')
  t.ok(acknowledge(11, 1, 80))
  t.equal(stream.waitingSince, undefined)
  stream.progress(11, [], instant(90))
  t.equal(stream.waitingSince, undefined, 'what is done needs no acknowledgement')
  t.end()
})

t.test('a digest is written before the progress that lets its frame be processed', (t) => {
  const { stream, link, push } = startStream()
  const types = () => link.messages.splice(0).map(({ type }) => type)
  types()
  link.isWritable = false
  push(11)
  stream.digest({ frameNo: 11, digest: 1n })
  stream.progress(11, [], now)
  stream.pump()
  t.strictSame(types(), ['frame', 'digest', 'progress'], 'one write')
  push(12)
  stream.digest({ frameNo: 12, digest: 2n })
  stream.progress(12, [], now)
  push(13)
  stream.digest({ frameNo: 13, digest: 3n })
  stream.progress(13, [], now)
  stream.pump()
  t.strictSame(types(), [], 'the socket is full')
  link.isWritable = true
  stream.onWritable()
  const sent = link.messages.filter(({ type }) => type === 'digest')
  t.match(sent, [{ frameNo: 13, digest: 3n }], 'the newest only')
  t.strictSame(types(), ['frame', 'frame', 'digest', 'progress'])
  t.end()
})

t.test('the progress of a few frames waits for the next write, unless it is hurried', async (t) => {
  const { stream, link, acknowledge, push } = startStream()
  const written = () => {
    stream.pump()
    return link.messages.splice(0).map(({ type }) => type)
  }
  const process = (from: number, to: number) => {
    for (let frameNo = from; frameNo <= to; frameNo += 1) push(frameNo)
    written()
    stream.progress(to, [], now)
    return written()
  }
  acknowledge(10, 0)
  t.strictSame([process(11, 11), stream.isProgressWaiting], [[], true])
  stream.hurry(11)
  t.strictSame([written(), stream.isProgressWaiting], [['progress'], false])
  t.strictSame(process(12, 12), [])
  push(13)
  t.strictSame(written(), ['frame', 'progress'])
  t.strictSame(process(14, 600), ['progress'], 'the follower may need it to acknowledge')
})

t.test('a slice that waits when the link breaks is not sent over the next', async (t) => {
  const { stream, link } = startStream()
  stream.digest({ frameNo: 10, digest: 1n, slice: { index: 1, work: 1 } })
  stream.detach()
  stream.resume(link, 10)
  t.notOk(link.messages.some(({ type }) => type === 'digest'))
})

t.test('memory is reused only if the link has copied its bytes', async (t) => {
  const { link, stream } = startStream()
  const writes: Uint8Array[] = []
  for (const [at, isCopied] of [true, false, false, true, true, true].entries()) {
    link.write = (bytes) => {
      link.hasCopiedWrites = isCopied
      return writes.push(bytes) > 0
    }
    const data = Uint8Array.of(at)
    stream.push({ frameNo: 11 + at, stamp: 0, kind: 'input', source: '', seq: 0, data }, now)
    stream.pump()
  }
  t.same(
    writes.map((bytes) => bytes.at(-1)),
    [1, 1, 2, 3, 5, 5],
  )
})
