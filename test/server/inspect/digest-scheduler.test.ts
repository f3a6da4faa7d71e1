/**
 * When a state digest is taken: every `digestEvery` frames, using at most 1 % of the time, and
 * never if it would block for long.
 */

import t from 'tap'
import type { ClockPort } from '#lib/ports/clock.js'
import { DigestScheduler } from '#lib/server/inspect/digest-scheduler.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { type Epoch, epochOf, instant } from '#lib/util/branded.js'
import type { StateDigest } from '#lib/wire/message.js'

/** Presents the fixture's digest functions as its `StateDigests`. */
function withDigests(replica, hasIncrementalDigest = false) {
  replica.machine = { traits: { hasIncrementalDigest } }
  replica.digests = {
    get expectedMs() {
      return replica.digestMs
    },
    estimate(ms) {
      replica.digestMs = ms
    },
    whole: () => replica.digest(),
    slice: (slice) => replica.digestSlice(slice),
  }
  return replica
}

/** A primary whose digests take `costMs`, and the frames for which they were sent. */
function primary(digestEvery: number, ackTimeoutMs = 500) {
  let now = 0
  const state = { frameNo: 0, lastFaultFrame: 0, costMs: 0 }
  const sent: number[] = []
  const clock = {
    now: () => instant(now),
    wall: () => 0,
    setTimer: () => ({ clear: () => {} }),
    defer: () => {},
    nextTurn: () => {},
  }
  const replica = {
    get frameNo() {
      return state.frameNo
    },
    get lastFaultFrame() {
      return state.lastFaultFrame
    },
    digestMs: 0,
    digestSlice: () => undefined,
    digest() {
      now += state.costMs
      return BigInt(state.frameNo)
    },
    markEqual(epoch: Epoch) {
      if (epoch !== outbound.epoch) throw new Error('the mark of another epoch')
      marked.push(state.frameNo)
    },
  }
  const scheduler = new DigestScheduler(withDigests(replica), { clock, digestEvery, ackTimeoutMs })
  const marked: number[] = []
  const outbound = {
    epoch: epochOf(7),
    isReadyForSlice: true,
    pump() {},
    digest({ frameNo, digest }: { frameNo: number; digest: bigint }) {
      if (digest !== BigInt(frameNo)) throw new Error('the digest of another frame')
      sent.push(frameNo)
    },
  }
  /** Processes `count` frames, one a millisecond. */
  const process = (count: number, hasFollower = true) => {
    for (let done = 0; done < count; done += 1) {
      now += 1
      state.frameNo += 1
      scheduler.afterFrame(hasFollower ? outbound : undefined, clock.now())
    }
    if (marked.splice(0).join() !== sent.join()) throw new Error('a mark of another frame')
    return sent.splice(0)
  }
  return { state, replica, scheduler, process }
}

t.test('a digest is due digestEvery frames after the snapshot or the last digest', (t) => {
  const { scheduler, process } = primary(10)
  t.strictSame(process(35), [10, 20, 30])
  scheduler.begin(35)
  t.strictSame(process(25), [45, 55])
  t.equal(scheduler.comparedAt, 55)
  t.end()
})

t.test('no digest is taken without a follower, or with digestEvery 0', (t) => {
  t.strictSame(primary(0).process(5_000), [])
  const { process } = primary(10)
  t.strictSame(process(25, false), [])
  t.strictSame(process(1), [26], 'at once when a follower joins')
  t.end()
})

t.test('a digest of 5 ms is followed by 495 ms without one', (t) => {
  const { state, process } = primary(10)
  state.costMs = 5
  t.strictSame(process(1_200), [10, 505, 1_000])
  t.end()
})

t.test('a failed frame triggers a digest as soon as the pause allows', (t) => {
  const { state, process } = primary(1_000)
  process(50)
  state.lastFaultFrame = 51
  t.strictSame(process(1), [51])
  t.strictSame(process(10), [], 'once')
  state.costMs = 1
  state.lastFaultFrame = 62
  t.strictSame(process(1), [62])
  state.lastFaultFrame = 63
  t.strictSame(process(200), [161], 'after the pause of 99 ms')
  t.end()
})

t.test('a slow digest is reported, and retried at growing intervals', async (t) => {
  const { state, scheduler, process } = primary(10)
  state.costMs = 120
  t.strictSame(process(70_000), [10, 10_010, 30_010])
  t.match(scheduler.failure, '120 ms')
  state.costMs = 0
  t.strictSame(process(20), [70_010, 70_020])
  t.equal(scheduler.failure, undefined)
})

t.test('a digest that would block for long waits until the state is small again', async (t) => {
  const { replica, scheduler, process } = primary(10)
  replica.digestMs = 1_000
  scheduler.stateBytes = 50_000_000
  t.strictSame(process(50_000), [])
  t.match(scheduler.failure, '1000 ms')
  scheduler.stateBytes = 1_000
  t.strictSame(process(1), [50_001])
})

t.test('a short ackTimeoutMs lowers the limit', (t) => {
  const { state, process } = primary(10, 40)
  state.costMs = 11
  t.strictSame(process(5_000), [10], 'the limit is a quarter of it, 10 ms')
  t.end()
})

/** A primary whose state takes `slices` slices of `costMs`, in virtual time. */
function sliced(slices: number, options: { isShared?: boolean; acceptsSlices?: boolean } = {}) {
  const virtual = new VirtualClock()
  let spentMs = 0
  const clock = {
    now: () => instant(virtual.now() + spentMs),
    setTimer: virtual.setTimer.bind(virtual),
  } as ClockPort
  const sent: string[] = []
  const replica = {
    frameNo: 0,
    lastFaultFrame: 0,
    digestMs: 0,
    costMs: 0.25,
    mostKeys: 0,
    markEqual() {},
    digest() {
      spentMs += this.costMs
      return 0n
    },
    digestSlice({ index }: { index: number }) {
      return { digest: this.digest(), isLast: index === slices - 1, mostKeys: this.mostKeys }
    },
  }
  const outbound = {
    epoch: epochOf(7),
    isReadyForSlice: true,
    pump() {},
    digest: ({ slice }: StateDigest) => void sent.push(String(slice?.index ?? 'whole')),
  }
  const settings = { clock, digestEvery: 1, digestSliceWork: 10, ackTimeoutMs: 500 }
  const scheduler = new DigestScheduler(withDigests(replica, options.isShared), settings)
  scheduler.begin(0, options.acceptsSlices ?? true)
  /** Processes a frame, waits `ms` and returns what was sent. */
  const frame = async (ms: number) => {
    replica.frameNo += 1
    scheduler.afterFrame(outbound, clock.now())
    await virtual.run(virtual.now() + ms)
    return sent.splice(0).join()
  }
  return { scheduler, replica, outbound, frame }
}

t.test('a large state is digested in spaced slices, and a small one whole', async (t) => {
  const { scheduler, frame } = sliced(4)
  t.equal(await frame(5), '0,1', 'each is followed by 19 times its duration')
  t.equal(scheduler.comparedAt, 0)
  t.equal(await frame(100), '2,3')
  t.equal(scheduler.comparedAt, 1, 'the frame at which the pass began')
  t.equal(await sliced(1).frame(100), 'whole')
  t.equal(await sliced(4, { acceptsSlices: false }).frame(100), 'whole')
})

t.test('a pass waits for the link, and restarts on a new one', async (t) => {
  const { scheduler, outbound, frame } = sliced(3)
  outbound.isReadyForSlice = false
  t.equal(await frame(100), '0')
  scheduler.cancelPass()
  outbound.isReadyForSlice = true
  t.equal(await frame(100), '0,1,2')
})

t.test('a pause of the host neither stops nor delays a pass', async (t) => {
  const { scheduler, replica, frame } = sliced(3)
  replica.costMs = 150
  t.equal(await frame(40), '0,1,2')
  t.equal(scheduler.failure, undefined)
})

t.test(
  'a slow slice of a huge object is not sent, and is reported until a pass ends',
  async (t) => {
    const { scheduler, replica, frame } = sliced(2)
    replica.costMs = 150
    replica.mostKeys = 1_000_000
    t.equal(await frame(9_000), '')
    t.match(scheduler.failure, '150 ms')
    replica.costMs = 0
    t.equal(await frame(2_000), '', 'not retried yet')
    t.equal(await frame(100), '0,1')
    t.equal(scheduler.failure, undefined)
  },
)

t.test('a shared state is digested in slices once whole digests are slow', async (t) => {
  const { scheduler, replica, frame } = sliced(2, { isShared: true })
  replica.costMs = 6
  for (let count = 0; count < 3; count += 1) t.equal(await frame(1_000), 'whole')
  t.equal(await frame(1_000), '0,1')
  t.equal(scheduler.failure, undefined)
  const other = sliced(2, { isShared: true })
  other.replica.digestMs = 1_000
  t.equal(await other.frame(1_000), '0,1', 'or are expected to be')
})
