/**
 * Fuzzes the readers of memory that another process may write: the heartbeat board, its statistics
 * and the peer's delivery marks. Any contents must decode to valid values or fail with a code.
 *
 * FUZZ_SECONDS sets the duration of each test. The default is a few hundred runs.
 */

import assert from 'node:assert/strict'
import t from 'tap'
import { isPairError } from '#lib/api/errors.js'
import type { BeatStatistics, Histogram } from '#lib/api/status.js'
import { decodeBoard } from '#lib/native/heartbeat.js'
import { readStatistics, statisticsBetween } from '#lib/native/heartbeat-statistics.js'
import { loadBinding } from '#lib/native/load.js'
import { readPeerMarks } from '#lib/native/sent-marks.js'
import { fc } from '../support/fast-check.js'
import { effort, fuzzSeconds } from '../wire/changes.js'

const binding = loadBinding()
const { board, suspicion, verdict, presenceBytes } = binding.facts
const links = 4

t.setTimeout(60_000 + fuzzSeconds * 4_000)

/** Arbitrary bytes, except for the fields that select how they are decoded. */
interface Board {
  readonly bytes: Uint8Array
  readonly suspicion: number
  readonly verdict: number
  readonly strangerFamily: number
}

/** Usually a valid code, occasionally any number. */
const wordOf = (known: readonly number[]) =>
  fc.oneof({ weight: 20, arbitrary: fc.constantFrom(...known) }, fc.nat())

t.test('any board is decoded or rejected', async (t) => {
  const counts = { taken: 0, refused: 0 }
  const words: fc.Arbitrary<Board> = fc.record({
    bytes: fc.uint8Array({ minLength: board.end, maxLength: board.end }),
    suspicion: wordOf(Object.values(suspicion)),
    verdict: wordOf(Object.values(verdict)),
    strangerFamily: wordOf([0, 4, 6]),
  })
  const decode = ({ bytes, ...known }: Board) => {
    const buffer = bytes.slice().buffer
    const data = new DataView(buffer)
    data.setUint32(board.suspicion, known.suspicion, true)
    data.setUint32(board.verdict, known.verdict, true)
    data.setUint32(board.strangerFamily, known.strangerFamily, true)
    try {
      const view = decodeBoard(binding, buffer)
      const before = structuredClone(view)
      new Uint8Array(buffer).fill(255)
      assert.deepEqual(view, before, 'the view does not alias the board')
      assert.equal(view.presence.length, presenceBytes)
      assert.equal(view.lastRejectedFrom === undefined, ![4, 6].includes(known.strangerFamily))
      if (view.lastRejectedFrom)
        assert.match(view.lastRejectedFrom, /^(\[[0-9a-f:]+\]|[0-9.]+):\d+$/)
      counts.taken += 1
    } catch (error) {
      if (!isPairError(error) || error.code !== 'ERR_HOTPAIR_NATIVE') throw error
      counts.refused += 1
    }
  }
  await fc.assert(fc.property(words, decode), effort)
  t.ok(counts.taken > 0 && counts.refused > 0, JSON.stringify(counts))
})

const histogramsOf = ({ silence, lateness, links }: BeatStatistics): readonly Histogram[] => [
  ...[silence, lateness],
  ...links.flatMap(({ udp, tcp, roundTrip }) => [udp.jitter, tcp.jitter, roundTrip]),
]

t.test('any statistics, and their differences, have ordered quantiles', async () => {
  // Keep the board sparse: a real one uses only a few of its thousands of counters.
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
    const readings = [read(former), read(later)] as const
    for (const statistics of [...readings, statisticsBetween(...readings)]) {
      for (const { count, buckets, p50Ms, p99Ms, p999Ms, maxMs } of histogramsOf(statistics)) {
        assert.ok(p50Ms <= p99Ms && p99Ms <= p999Ms && p999Ms <= maxMs)
        assert.ok(count >= 0 && buckets.every((bucket) => bucket.count > 0))
      }
    }
  })
  await fc.assert(property, effort)
})

t.test('any peer marks decode to complete channels or to nothing', async () => {
  const property = fc.property(fc.bigUint64Array({ maxLength: 20 }), (words) => {
    const marks = readPeerMarks(words)
    assert.equal(marks === undefined, words.length < 2)
    assert.equal(marks?.channels.length ?? 0, Math.max(0, (words.length - 2) >> 1))
  })
  await fc.assert(property, effort)
})
