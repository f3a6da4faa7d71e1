// suite: quick, alone
/** The simulator's `AckRules` and the addon's thread reply alike to random streams and delegations. */

import assert from 'node:assert/strict'
import { closeSync } from 'node:fs'
import t from 'tap'
import { nativeLinks } from '#lib/native/link.js'
import { loadBinding } from '#lib/native/load.js'
import { AckRules } from '#lib/sim/ack-rules.js'
import { seededRandom } from '#lib/testing/simulate-pair.js'
import { streamTypes } from '#lib/wire/message.js'
import { encode, frame, frameFrom } from './link-pair.js'

const epoch = 5
const notice = { channel: 0, number: 1, bytes: 1, digest: 1 }
/** The edges of UTF-8: valid names, and then invalid ones. */
const sources = [
  '00 7f c280 dfbf e0a080 ed9fbf ee8080 efbbbf efbfbf f0908080 f48fbfbf 61c3a962',
  '80 c1bf c2 c241 e09fbf e0a0 eda080 edbfbf f08fbfbf f4908080 f888808080 c3a9ff',
].flatMap((list) => list.split(' '))
const cell = new Int32Array(new SharedArrayBuffer(4))

/** Makes a primary's packets. About one in six halts the thread. */
class Stream {
  /** After the last packet. */
  position = { received: 2 ** 32 - 20, progressNo: 0, awaitedProgressNo: 0 }
  readonly #below: (count: number) => number
  #ask = 0

  constructor(below: (count: number) => number) {
    this.#below = below
  }

  next(): Buffer {
    const below = this.#below
    const message = this.#message()
    if (message.type === 'frame' && below(4) === 0)
      return frameFrom([...Buffer.from(sources[below(sources.length)], 'hex')], message.frameNo)
    const packet = Buffer.from(encode(message))
    const damage = below(60)
    if (damage === 0) packet[4] = below(80)
    // The epoch, the two numbers after it, a frame's kind, and two lengths.
    else if (damage < 5) packet[[5, 11, 17, 25, 23, 27][below(6)]] ^= 1 << below(8)
    if (damage !== 5) return packet
    const resized = Buffer.concat([packet], 5 + below(packet.length))
    resized.writeUInt32LE(resized.length - 4)
    return resized
  }

  #message() {
    const below = this.#below
    const kind = below(10)
    if (kind === 0) return { type: 'problems', causes: {} }
    if (kind === 1) return { type: 'ask-index', epoch, ask: ++this.#ask }
    const at = { ...this.position }
    this.position = at
    if (kind > 4) return { ...frame(++at.received), outcome: below(3) ? undefined : Buffer.of(1) }
    const sent = Array(below(3)).fill(notice)
    at.progressNo += 1
    if (sent.length > 0) at.awaitedProgressNo = at.progressNo
    return { type: 'progress', epoch, progressNo: at.progressNo, done: at.received, sent }
  }
}

/** Does everything to both the thread and the model. It never yields to the event loop. */
class Twins {
  readonly queue = []
  replyCount = 0
  readonly #rules = new AckRules()
  readonly #below: (count: number) => number
  readonly #stream: Stream
  readonly #primary
  readonly #standby
  #position: Stream['position']
  #taken = 0

  constructor(below: (count: number) => number) {
    const [primary, standby] = loadBinding()
      .socketPair()
      .map((descriptor) => {
        const request = { descriptor, maxBodyBytes: 1_000, streamTypes, onReady() {} }
        const handle = nativeLinks(false)(request)
        closeSync(descriptor)
        return handle
      })
    this.#primary = primary
    this.#standby = standby
    this.#below = below
    this.#stream = new Stream(below)
    this.#position = this.#stream.position
  }

  /** Requires an empty queue, because only then does a read tell that the packets have arrived. */
  send(): void {
    for (let left = 1 + this.#below(6); left > 0; left -= 1) {
      const packet = this.#stream.next()
      this.queue.push({ packet, after: this.#stream.position })
      this.#rules.follow(packet)
    }
    this.#primary.write(Buffer.concat(this.queue.map(({ packet }) => packet)))
    while (this.#standby.read(new Uint8Array(1)) === 0) Atomics.wait(cell, 0, 0, 0.05)
  }

  take(): void {
    const { packet, after } = this.queue.shift()
    const into = Buffer.alloc(packet.length)
    this.#taken += this.#standby.read(into)
    this.#position = after
    assert.deepEqual(into, packet)
  }

  delegate(): void {
    const below = this.#below
    const { received, progressNo, awaitedProgressNo } = this.#position
    const processed = received - below(3)
    const acked = { frameNo: received - below(2), progressNo: awaitedProgressNo }
    const limits = { maxFrameNo: processed + below(12), roomBytes: below(800) - 50 }
    const packets = this.queue.map(({ packet }) => packet)
    this.#rules.delegate(
      { epoch, processed, acked, ...limits, ...this.#position },
      this.#taken,
      packets,
    )
    const frameNo = this.#standby.delegate(
      Float64Array.of(
        ...[epoch, received, processed, progressNo, awaitedProgressNo],
        ...[acked.frameNo, acked.progressNo, limits.maxFrameNo, limits.roomBytes],
      ),
    )
    this.compareReplies()
    assert.equal(frameNo, this.#rules.acked.frameNo)
  }

  revoke(): void {
    const numbers = new Float64Array(2)
    const position = this.#standby.revoke(numbers)
    this.#rules.revoke()
    const { acked, ackedPosition } = this.#rules
    assert.deepEqual([...numbers, position], [acked.frameNo, acked.progressNo, ackedPosition])
  }

  compareReplies(): void {
    const replies = this.#rules.takeReplies()
    const into = Buffer.alloc(200)
    const real = into.subarray(0, this.#primary.read(into))
    assert.deepEqual(real, encode(...replies))
    assert.equal(this.#standby.answeredAsk(), this.#rules.answeredAsk)
    this.replyCount += replies.length
  }

  close(): void {
    this.#primary.close()
    this.#standby.close()
  }
}

for (const seed of [1, 2, 3]) {
  t.test(`the model replies as the thread does, with seed ${seed}`, async (t) => {
    const random = seededRandom(seed)
    const below = (count: number) => Math.floor(random() * count)
    const twins = new Twins(below)
    t.teardown(() => twins.close())
    for (let step = 0; step < 3_000; step += 1) {
      const draw = below(20)
      if (draw === 0) twins.revoke()
      else if (draw < 6) twins.delegate()
      else if (twins.queue.length > 0) twins.take()
      else twins.send()
      twins.compareReplies()
    }
    t.ok(twins.replyCount > 300)
  })
}
