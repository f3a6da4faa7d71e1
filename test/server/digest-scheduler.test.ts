/**
 * When a state digest is taken: every `digestEvery` frames, using at most 1 % of the time, and
 * never if it would block for long.
 */

import t from 'tap'
import { DigestScheduler } from '#lib/server/replication/digest-scheduler.js'
import { type Epoch, epochOf, instant } from '#lib/util/branded.js'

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
    digest() {
      now += state.costMs
      return BigInt(state.frameNo)
    },
    markEqual(epoch: Epoch) {
      if (epoch !== outbound.epoch) throw new Error('the mark of another epoch')
      marked.push(state.frameNo)
    },
  }
  const scheduler = new DigestScheduler(replica, { clock, digestEvery, ackTimeoutMs })
  const marked: number[] = []
  const outbound = {
    epoch: epochOf(7),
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
