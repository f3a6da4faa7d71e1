/**
 * Shared memory that another process may write, with anything in it: the beat board, its statistics
 * and the marks of the other member. Whatever stands there is read as values of the right kind, or
 * refused with a code.
 *
 * FUZZ_SECONDS: so long each; else some hundred runs.
 */

import assert from 'node:assert/strict'
import fc from 'fast-check'
import t from 'tap'
import { isPairError } from '#lib/api/errors.js'
import type { BeatStatistics, Histogram } from '#lib/api/status.js'
import { viewOf } from '#lib/native/heartbeat.js'
import { between, readStatistics } from '#lib/native/heartbeat-statistics.js'
import { loadBinding } from '#lib/native/load.js'
import { readPeerMarks } from '#lib/native/sent-marks.js'
import { effort, fuzzSeconds } from '../wire/changes.js'

const binding = loadBinding()
const { board, suspicion, verdict, presenceBytes } = binding.facts
const links = 4

t.setTimeout(60_000 + fuzzSeconds * 4_000)

/** Any bytes, but for the words that choose what is made of them. */
interface Board {
  readonly bytes: Uint8Array
  readonly suspicion: number
  readonly verdict: number
  readonly strangerFamily: number
}

/** One of the words that have a meaning, or seldom any. */
const wordOf = (known: readonly number[]) =>
  fc.oneof({ weight: 20, arbitrary: fc.constantFrom(...known) }, fc.nat())

t.test('a beat board is a look, or is refused', async (t) => {
  const counts = { taken: 0, refused: 0 }
  const words: fc.Arbitrary<Board> = fc.record({
    bytes: fc.uint8Array({ minLength: board.end, maxLength: board.end }),
    suspicion: wordOf(Object.values(suspicion)),
    verdict: wordOf(Object.values(verdict)),
    strangerFamily: wordOf([0, 4, 6]),
  })
  const look = ({ bytes, ...known }: Board) => {
    const buffer = bytes.slice().buffer
    const data = new DataView(buffer)
    data.setUint32(board.suspicion, known.suspicion, true)
    data.setUint32(board.verdict, known.verdict, true)
    data.setUint32(board.strangerFamily, known.strangerFamily, true)
    try {
      const view = viewOf(binding, buffer)
      const before = structuredClone(view)
      new Uint8Array(buffer).fill(255)
      assert.deepEqual(view, before, 'it keeps nothing of the memory')
      assert.equal(view.presence.length, presenceBytes)
      assert.equal(view.strangerFrom === undefined, ![4, 6].includes(known.strangerFamily))
      if (view.strangerFrom) assert.match(view.strangerFrom, /^(\[[0-9a-f:]+\]|[0-9.]+):\d+$/)
      counts.taken += 1
    } catch (error) {
      if (!isPairError(error) || error.code !== 'ERR_HOTPAIR_NATIVE') throw error
      counts.refused += 1
    }
  }
  fc.assert(fc.property(words, look), effort)
  t.ok(counts.taken > 0 && counts.refused > 0, JSON.stringify(counts))
})

const histogramsOf = ({ silence, lateness, links }: BeatStatistics): readonly Histogram[] => [
  ...[silence, lateness],
  ...links.flatMap(({ udp, tcp, roundTrip }) => [udp.jitter, tcp.jitter, roundTrip]),
]

t.test('statistics are counts in order, and so is what lies between two looks', async () => {
  // Nearly all of it is zero: there are thousands of counts, of which a look has a few.
  const count = fc.oneof(
    { weight: 3, arbitrary: fc.bigInt(0n, 1_000n) },
    fc.bigInt(0n, 2n ** 64n - 1n),
  )
  const counts = fc.array(fc.tuple(fc.nat(board.bytes / 8 - 1), count), { maxLength: 300 })
  const read = (some: readonly (readonly [at: number, count: bigint])[]) => {
    const words = new BigUint64Array(board.bytes / 8)
    for (const [at, count] of some) words[at] = count
    return readStatistics(words.buffer, binding.facts, links)
  }
  const property = fc.property(counts, counts, (former, later) => {
    const looks = [read(former), read(later)] as const
    for (const statistics of [...looks, between(...looks)]) {
      for (const { count, buckets, p50Ms, p99Ms, p999Ms, maxMs } of histogramsOf(statistics)) {
        assert.ok(p50Ms <= p99Ms && p99Ms <= p999Ms && p999Ms <= maxMs)
        assert.ok(count >= 0 && buckets.every((bucket) => bucket.count > 0))
      }
    }
  })
  fc.assert(property, effort)
})

t.test('marks of the other member are whole lanes, or nothing', async () => {
  const property = fc.property(fc.bigUint64Array({ maxLength: 20 }), (told) => {
    const marks = readPeerMarks(told)
    assert.equal(marks === undefined, told.length < 2)
    assert.equal(marks?.lanes.length ?? 0, Math.max(0, (told.length - 2) >> 1))
  })
  fc.assert(property, effort)
})
