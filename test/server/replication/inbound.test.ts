/**
 * The follower's replication stream, message by message: snapshots answer requests, frames are
 * buffered before they are processed, and a resumption loses nothing.
 */

import t from 'tap'
import { coreInputsFromServer } from '#lib/assembly/core-inputs.js'
import { parseLimits } from '#lib/config/index.js'
import type { ChunkWriter } from '#lib/ports/outbox.js'
import type { PeerLink } from '#lib/ports/peer.js'
import { PeerConnection } from '#lib/server/context.js'
import { memoryOnly } from '#lib/server/durability.js'
import { turnMs } from '#lib/server/input/flow-control.js'
import { createMachine } from '#lib/server/machine/create.js'
import { Replica } from '#lib/server/replica/replica.js'
import { Room } from '#lib/server/replica/room.js'
import { SoloLog } from '#lib/server/replica/solo-log.js'
import { ExpectedDigests } from '#lib/server/replication/inbound.js'
import { Standby } from '#lib/server/standby.js'
import { VersionComparison } from '#lib/server/versions/version-comparison.js'
import { openReferenceOutbox } from '#lib/sim/outbox.js'
import { referenceSnapshot } from '#lib/sim/snapshot.js'
import { epochOf, historyId, incarnationOf } from '#lib/util/branded.js'
import { crc32c } from '#lib/wire/crc32c.js'
import type { Message } from '#lib/wire/message.js'
import { PacketDecoder } from '#lib/wire/packet.js'
import { readMessage } from '#lib/wire/read-message.js'

const history = historyId('0123456789abcdef0123456789abcdef')
const primaryEpoch = epochOf(101)
const limits = {
  ...parseLimits({}),
  stateBytes: 10_000,
  unacknowledgedBytes: 10_000,
  lagFrames: 20,
}

const loop = { markFrame() {}, announceBlock: () => () => {} }
const outboxBytes = 20_000
const output = Uint8Array.of(1)
const sendOutputs = (ctx, count: number, data = output) => {
  for (let left = count; left > 0; left -= 1) ctx.send(data)
}

const frameOf = (frameNo: number) => ({
  ...{ frameNo, stamp: 0, kind: 'input' },
  ...{ source: '', seq: 0, data: new Uint8Array(1) },
})

/** Its state is the number of its last frame. */
function createReplica(onFrame, events = {}, journal = undefined) {
  const app = {
    init: () => ({ last: 0 }),
    process(state, { frameNo }, ctx) {
      state.last = frameNo
      onFrame(frameNo, ctx)
    },
  }
  const outbox = openReferenceOutbox(outboxBytes)
  const replica = new Replica(
    createMachine(app),
    outbox,
    { ...limits, inFlight: 1 },
    loop,
    events,
    journal,
  )
  replica.init(history)
  return replica
}

/** The primary's replica after `frameNo`. Its first frame has three outputs, which are pending. */
function primaryAt(frameNo: number) {
  const replica = createReplica((each, ctx) => sendOutputs(ctx, each === 1 ? 3 : 0))
  replica.beginEpoch(primaryEpoch)
  while (replica.frameNo < frameNo) replica.apply(frameOf(replica.frameNo + 1))
  replica.ledger.store()
  return replica
}

function snapshotAt(frameNo: number): Uint8Array {
  const replica = primaryAt(frameNo)
  return replica.snapshot(primaryEpoch, (channel) => replica.ledger.pending(channel))
}

/** A follower whose primary is the test. Its application, disk and journal record what they are given. */
class Bench {
  readonly events: string[] = []
  readonly sent: Message[] = []
  readonly peer = new PeerConnection()
  readonly standby: Standby<unknown>
  isTurnOver = false
  onFrame = (_ctx) => {}
  readonly #replica: Replica<unknown>
  #turn: (() => void) | undefined

  constructor() {
    const note = (event: string) => void this.events.push(event)
    let now = 0
    const schedule = (turn) => {
      this.#turn = turn
    }
    const readClock = () => (now += this.isTurnOver ? turnMs : 0)
    const clock = { now: readClock, defer: schedule, nextTurn: schedule }
    const events = {
      ...coreInputsFromServer(incarnationOf(1n), () => {}),
      fault: ({ code }) => note(code),
      snapshotInstalled: () => note(`installed ${this.standby.acked}`),
      lostSync: (reason) => note(`lost sync: ${reason}`),
    }
    const ignore = () => {}
    const journal = {
      ...{ begin: ignore, rename: ignore, frame: ignore, outputs: ignore },
      digest: (frameNo) => note(`compared ${frameNo}`),
    }
    const onFrame = (frameNo, ctx) => {
      note(`processed ${frameNo}`)
      this.onFrame(ctx)
    }
    const replica = createReplica(onFrame, events, journal)
    this.#replica = replica
    this.standby = new Standby({
      updateReads() {},
      options: { clock, limits, snapshot: referenceSnapshot },
      events,
      replica,
      room: new Room(replica, { clock }),
      soloLog: new SoloLog(0),
      versions: new VersionComparison({}),
      durability: { ...memoryOnly, append: ({ frameNo }) => note(`received ${frameNo}`) },
      peer: this.peer,
    })
    this.attach()
  }

  /** The outputs that it knows the primary to have sent. */
  get sentOutputs(): number {
    return this.#replica.ledger.channels.sentCount
  }

  get due(): boolean {
    return this.#turn !== undefined
  }

  detach(): void {
    this.peer.link = undefined
    this.standby.onLinkDown()
  }

  attach(): void {
    const decoder = new PacketDecoder(10_000)
    const hello = {
      protocol: 1,
      pair: 'p',
      member: 'a',
      incarnation: incarnationOf(20n),
      settings: {},
    } as const
    const link: PeerLink = {
      address: 'here:1',
      hello,
      bufferedBytes: 0,
      write: (bytes) => {
        decoder.push(bytes, (body) => {
          const message = readMessage(Uint8Array.from(body))
          if (message) this.sent.push(message)
        })
        return true
      },
      readOut: () => Promise.resolve(),
      openSide: () => () => {},
      close: () => {},
    }
    this.peer.link = link
    this.standby.onLinkUp(link)
  }

  turn(): void {
    const turn = this.#turn
    this.#turn = undefined
    turn?.()
  }

  /** Sends the snapshot that answers `requestNo`, as of `frameNo`. */
  sendSnapshot(
    requestNo: number,
    frameNo: number,
    snapshot = snapshotAt(frameNo),
    snapshotBytes = snapshot.length,
  ): void {
    const header: Message = {
      type: 'begin-load',
      epoch: primaryEpoch,
      history,
      frameNo,
      snapshotBytes: snapshotBytes,
      ask: requestNo,
    }
    this.standby.receiver.onMessage(header)
    const chunks: ChunkWriter = referenceSnapshot.cut(snapshot, 2)
    for (let bytes = chunks.next(); bytes; bytes = chunks.next()) {
      this.standby.receiver.onMessage({ type: 'chunk', bytes })
    }
  }

  frame(frameNo: number, epoch = primaryEpoch): boolean {
    return this.standby.onMessage({ type: 'frame', epoch, ...frameOf(frameNo) })
  }

  progress(progressNo: number, done: number, ...numbers: readonly number[]): boolean {
    const sent = numbers.map((number) => ({ channel: 0, number, bytes: 1, digest: crc32c(output) }))
    return this.standby.onMessage({ type: 'progress', epoch: primaryEpoch, progressNo, done, sent })
  }

  /** The events and messages since the last call. */
  since(): { readonly events: readonly string[]; readonly sent: readonly Message[] } {
    return { events: this.events.splice(0), sent: this.sent.splice(0) }
  }
}

/** In sync as of frame 5. */
function following(): Bench {
  const bench = new Bench()
  bench.standby.requestTransfer(epochOf(7))
  bench.sendSnapshot(1, 5)
  bench.turn()
  bench.since()
  return bench
}

const acknowledged = (frameNo: number, progressNo: number) =>
  ({ type: 'acknowledge', epoch: primaryEpoch, frameNo, progressNo }) as const

t.test('a requested snapshot is installed and acknowledged', (t) => {
  const bench = new Bench()
  bench.standby.requestTransfer(epochOf(7))
  t.strictSame(bench.since().sent, [{ type: 'ask-load', ask: 1, highest: 7 }])
  bench.sendSnapshot(1, 5)
  bench.turn()
  t.strictSame(bench.since(), { events: ['installed 5'], sent: [acknowledged(5, 0)] })
  t.equal(bench.standby.acked, 5)
  t.end()
})

t.test('an unrequested snapshot is ignored, with all that follows it', (t) => {
  const bench = new Bench()
  bench.sendSnapshot(0, 5)
  bench.sendSnapshot(1, 5)
  t.equal(bench.frame(6), true)
  bench.turn()
  t.strictSame(bench.since(), { events: [], sent: [] })
  t.end()
})

t.test('a snapshot for an earlier request is ignored', (t) => {
  const bench = new Bench()
  bench.standby.requestTransfer(epochOf(7))
  bench.standby.requestTransfer(epochOf(7))
  bench.since()
  bench.sendSnapshot(1, 5)
  bench.turn()
  t.strictSame(bench.since(), { events: [], sent: [] })
  bench.sendSnapshot(2, 7)
  bench.turn()
  t.strictSame(bench.since(), { events: ['installed 7'], sent: [acknowledged(7, 0)] })
  t.end()
})

t.test('a request is answered only once', (t) => {
  const bench = following()
  bench.sendSnapshot(1, 9)
  bench.turn()
  t.strictSame(bench.since(), { events: [], sent: [] })
  t.equal(bench.standby.acked, 5)
  t.end()
})

for (const cancel of ['abandonTransfer', 'stopAcknowledging', 'finish'] as const) {
  t.test(`after ${cancel} no snapshot is installed`, (t) => {
    const bench = new Bench()
    bench.standby.requestTransfer(epochOf(7))
    bench.standby[cancel]()
    bench.since()
    bench.sendSnapshot(1, 5)
    t.strictSame(bench.since(), { events: [], sent: [] })
    t.end()
  })
}

t.test('an unusable snapshot fails the transfer and is not installed', (t) => {
  const failing: readonly ((bench: Bench) => void)[] = [
    (bench) => bench.sendSnapshot(1, 5, Uint8Array.of(1), 10_001),
    (bench) => bench.sendSnapshot(1, 5, snapshotAt(4)),
    (bench) => {
      const header = { epoch: primaryEpoch, history, frameNo: 5 }
      bench.standby.receiver.onMessage({ type: 'begin-load', ...header, snapshotBytes: 3, ask: 1 })
      bench.standby.receiver.onMessage({ type: 'chunk', bytes: new Uint8Array(20) })
    },
  ]
  for (const fail of failing) {
    const bench = new Bench()
    bench.standby.requestTransfer(epochOf(7))
    bench.since()
    fail(bench)
    t.strictSame(bench.since(), { events: ['ERR_HOTPAIR_LOAD'], sent: [] })
    t.equal(bench.standby.epoch, undefined)
  }
  t.end()
})

t.test('a frame is acknowledged on receipt and processed after the primary', (t) => {
  const bench = following()
  bench.frame(6)
  bench.frame(7)
  bench.turn()
  t.strictSame(bench.since(), {
    events: ['received 6', 'received 7'],
    sent: [acknowledged(7, 0)],
  })
  t.equal(bench.standby.backlog.length, 2)
  bench.progress(1, 6, 1)
  bench.turn()
  t.strictSame(bench.since(), { events: ['processed 6'], sent: [acknowledged(7, 1)] })
  t.equal(bench.sentOutputs, 1)
  t.equal(bench.standby.backlog.length, 1)
  t.end()
})

t.test('a notice waits until the frames before it are processed', (t) => {
  const bench = following()
  bench.frame(6)
  bench.onFrame = (ctx) => sendOutputs(ctx, 2)
  bench.progress(1, 6, 1, 2, 3, 4)
  bench.progress(2, 6, 5)
  t.equal(bench.sentOutputs, 0)
  bench.turn()
  t.strictSame(bench.since().events, ['received 6', 'processed 6'])
  t.equal(bench.sentOutputs, 5)
  t.end()
})

t.test('a gap loses sync; a higher epoch is invalid, a lower one ignored', (t) => {
  const bench = following()
  t.equal(bench.frame(7), true)
  t.strictSame(bench.since().events, ['lost sync: gap'])
  t.equal(bench.frame(6, epochOf(99)), true)
  t.equal(bench.frame(6, epochOf(103)), false)
  t.equal(bench.progress(2, 5), false, 'progress is counted without gaps')
  t.equal(bench.progress(1, 9), false, 'that frame was not received')
  t.equal(
    bench.standby.onMessage({ type: 'ask-load', ask: 1, highest: epochOf(7) }),
    false,
    'not for a follower',
  )
  t.strictSame(bench.since().events, [])
  t.end()
})

t.test('a full outbox loses sync', (t) => {
  const bench = following()
  bench.onFrame = (ctx) => sendOutputs(ctx, 3, new Uint8Array(outboxBytes / 2))
  bench.frame(6)
  bench.progress(1, 6)
  bench.turn()
  t.strictSame(bench.since().events, ['received 6', 'processed 6', 'lost sync: overflow'])
  t.end()
})

t.test('after stepping down it acknowledges nothing, and drains its backlog', (t) => {
  const bench = following()
  bench.frame(6)
  bench.turn()
  bench.since()
  bench.standby.stopAcknowledging()
  bench.frame(7)
  bench.progress(1, 5, 1)
  bench.turn()
  t.strictSame(bench.since().sent, [])
  t.equal(bench.standby.acked, 6, 'outputs of frame 7 cannot have left')
  bench.standby.finish()
  t.strictSame(bench.since().events, ['processed 6', 'processed 7'])
  t.equal(bench.frame(8), true)
  bench.standby.finish()
  t.strictSame(bench.since().events, [], 'and takes nothing any more')
  t.end()
})

t.test('over a new link it repeats its acknowledgement and remembers the last one', (t) => {
  const bench = following()
  bench.frame(6)
  bench.turn()
  bench.since()
  bench.progress(1, 5)
  bench.detach()
  bench.turn()
  t.strictSame(bench.since().sent, [])
  bench.attach()
  bench.standby.requestResume(primaryEpoch, history)
  // The primary would misread the old link's progress numbers as acknowledging new notices.
  bench.turn()
  t.strictSame(bench.since().sent, [
    { type: 'ask-resume', epoch: primaryEpoch, history, frameNo: 6 },
  ])
  t.equal(bench.standby.onMessage({ type: 'resume', epoch: primaryEpoch, frameNo: 5 }), false)
  t.equal(bench.standby.onMessage({ type: 'resume', epoch: epochOf(99), frameNo: 6 }), false)
  t.equal(bench.standby.onMessage({ type: 'resume', epoch: primaryEpoch, frameNo: 6 }), true)
  t.equal(
    bench.standby.acked,
    6,
    'if the primary dies here, its outputs up to frame 6 are in doubt',
  )
  bench.turn()
  t.strictSame(bench.since().sent, [acknowledged(6, 0)])
  bench.turn()
  t.strictSame(bench.since().sent, [], 'once')
  t.end()
})

t.test('with too large a backlog it acknowledges nothing until it has processed', (t) => {
  const bench = following()
  for (let frameNo = 6; frameNo < 206; frameNo += 1) bench.frame(frameNo)
  bench.turn()
  t.strictSame(bench.since().sent, [], '200 frames of 65 bytes are above the bound')
  bench.progress(1, 205)
  bench.turn()
  t.strictSame(bench.since().sent, [acknowledged(5, 1), acknowledged(205, 1)])
  t.end()
})

t.test('an input that only this member received is forwarded', (t) => {
  const bench = following()
  const receive = (seq) => {
    const answer = { resolve() {}, reject() {} }
    bench.standby.receive({ data: Uint8Array.of(1), source: 's', seq, forward: true, answer }, 's')
  }
  receive(3)
  t.match(bench.since().sent, [{ type: 'forward', source: 's', seq: 3 }])
  bench.standby.close()
  receive(4)
  t.strictSame(bench.since().sent, [], 'closed')
  t.end()
})

t.test('a lagging follower delays acknowledgements, then loses sync', (t) => {
  const bench = following()
  for (let frameNo = 6; frameNo <= 17; frameNo += 1) bench.frame(frameNo)
  bench.turn()
  t.match(bench.since().sent, [acknowledged(15, 0)], 'half of lagFrames above what is processed')
  bench.progress(1, 8)
  bench.turn()
  t.match(bench.since().sent.at(-1), acknowledged(17, 1), 'three more are processed')
  for (let frameNo = 18; frameNo <= 28; frameNo += 1) bench.frame(frameNo)
  t.notOk(bench.since().events.includes('lost sync: lag'), 'the backlog is 20')
  bench.frame(29)
  bench.frame(30)
  const losses = bench.since().events.filter((event) => event === 'lost sync: lag')
  t.equal(losses.length, 1, 'one more loses sync, which is reported once')
  bench.turn()
  t.match(bench.since().sent, [acknowledged(18, 1)])
  bench.progress(2, 30)
  bench.turn()
  t.match(bench.since().sent.at(-1), acknowledged(30, 2), 'all is processed, all is acknowledged')
  t.end()
})

t.test('a digest is compared after its frame, and a mismatch stops processing', (t) => {
  const bench = following()
  const sendDigest = (frameNo: number, digest: bigint, epoch = primaryEpoch) =>
    t.ok(bench.standby.onMessage({ type: 'digest', epoch, frameNo, digest }))
  for (let frameNo = 6; frameNo <= 10; frameNo += 1) bench.frame(frameNo)
  sendDigest(4, 1n)
  sendDigest(7, primaryAt(7).digests.whole())
  sendDigest(8, 0n, epochOf(1))
  sendDigest(9, 0n)
  bench.progress(1, 10)
  bench.since()
  bench.turn()
  t.strictSame(bench.since().events, [
    'processed 6',
    'processed 7',
    'compared 7',
    'processed 8',
    'processed 9',
    'compared 9',
    'ERR_HOTPAIR_DIVERGED',
    'lost sync: state',
  ])
  t.end()
})

t.test('a digest from before a state transfer is not compared after it', (t) => {
  const bench = following()
  bench.frame(6)
  bench.standby.onMessage({ type: 'digest', epoch: primaryEpoch, frameNo: 6, digest: 0n })
  bench.standby.requestTransfer(epochOf(7))
  bench.sendSnapshot(2, 5)
  bench.frame(6)
  bench.progress(1, 6)
  bench.turn()
  t.notOk(bench.since().events.includes('compared 6'))
  t.end()
})

t.test('slices for a frame that is already processed are compared before the next', (t) => {
  const bench = following()
  bench.frame(6)
  bench.progress(1, 6)
  bench.turn()
  const { digests } = primaryAt(6)
  for (const index of [0, 1]) {
    const slice = { index, work: 1 }
    const { digest } = digests.slice(slice)
    bench.standby.onMessage({ type: 'digest', epoch: primaryEpoch, frameNo: 6, digest, slice })
  }
  bench.frame(7)
  bench.progress(2, 7)
  bench.since()
  bench.turn()
  t.strictSame(bench.since().events, ['compared 6', 'compared 6', 'processed 7'])
  t.end()
})

t.test('after a dropped slice, slices are dropped until a pass starts', async (t) => {
  const digests = new ExpectedDigests()
  const add = (index: number) => digests.add({ frameNo: 1, digest: 0n, slice: { index, work: 1 } })
  for (let index = 0; index <= 1_024; index += 1) add(index)
  while (digests.take(1));
  for (const index of [1_024, 0, 1]) add(index)
  t.strictSame([digests.take(1)?.slice?.index, digests.take(1)?.slice?.index], [0, 1])
})

t.test('expected digests are bounded', (t) => {
  const digests = new ExpectedDigests()
  for (let frameNo = 1; frameNo <= 3_000; frameNo += 1)
    digests.add({ frameNo, digest: BigInt(frameNo) })
  t.equal(digests.take(1_024)?.digest, 1_024n)
  t.equal(digests.take(1_025), undefined, 'beyond the bound')
  digests.add({ frameNo: 5_000, digest: 5n })
  digests.add({ frameNo: 4_000, digest: 4n })
  t.equal(digests.take(4_000), undefined, 'in order, or not at all')
  t.equal(digests.take(5_000)?.digest, 5n)
  t.equal(digests.take(5_000), undefined)
  t.end()
})

t.test('a turn that has used up its time leaves the rest to the next one', (t) => {
  const bench = following()
  for (const frameNo of [6, 7, 8]) bench.frame(frameNo)
  bench.progress(1, 8)
  bench.isTurnOver = true
  bench.since()
  const turns = [1, 2, 3].map(() => {
    bench.turn()
    const { events } = bench.since()
    return { processed: events.filter((text) => text.startsWith('process')), due: bench.due }
  })
  t.match(turns, [{ due: true }, { due: true }, { due: false }])
  t.strictSame(
    turns.map(({ processed }) => processed.length),
    [1, 1, 1],
    'one a turn at least',
  )
  t.end()
})
