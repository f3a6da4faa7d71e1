// suite: quick, alone
/** The simulator's `ReferenceRegion` and the addon's region agree after random histories. */

import t, { type Test } from 'tap'
import { openRegion } from '#lib/native/region.js'
import type { RegionBasis, RegionPort } from '#lib/ports/region.js'
import { systemClock } from '#lib/runtime/clock.js'
import { openReferenceRegion, pageBytes } from '#lib/sim/region.js'
import { seededRandom } from '#lib/testing/simulate-pair.js'
import { sideStreams } from './side-streams.js'

const pages = 32
const bytes = pages * pageBytes

/** Returns what the port shows after each transfer. Digests differ, so only their equality counts. */
async function history(t: Test, open: () => RegionPort, seed: number, hasMarks: boolean) {
  const random = seededRandom(seed)
  const below = (count: number) => Math.floor(random() * count)
  const regions = [open(), open()]
  t.teardown(() => regions.map((region) => region.close()))
  const pagesOf = ({ buffer }: RegionPort) =>
    Array.from({ length: pages }, (_, page) => new Uint32Array(buffer, page * pageBytes, 1)[0])
  let writes = 0
  // No value is written twice, so a page that was written has changed.
  const write = ({ buffer }: RegionPort, count: number) => {
    for (let left = count; left > 0; left -= 1)
      new Uint32Array(buffer, below(pages) * pageBytes, pageBytes / 4).fill(++writes)
  }
  const log = []
  let mark = 0
  for (let request = 1; request <= 40; request += 1) {
    if (below(4) === 0) regions.reverse()
    const [sender, receiver] = regions
    // Regions that differ are marked too, which the digest must reveal.
    for (let left = hasMarks ? below(3) : 0; left > 0; left -= 1) {
      mark += 1
      for (const region of below(3) === 0 ? [sender] : regions) region.mark(mark)
    }
    write(sender, below(4))
    write(receiver, below(2))
    const changed = { type: 'changed', mark: receiver.marked ?? mark + 1 } as const
    const digests = { type: 'digests', withLive: below(2) === 0 } as const
    const basis: RegionBasis = [{ type: 'nothing' } as const, digests, changed, changed][below(4)]
    const isMismatched = below(10) === 0
    const { sides } = await sideStreams(t, 'bytes')
    const ends = []
    const handlers = () => {
      let end: (outcome: bigint | string) => void
      ends.push(new Promise((resolve) => (end = resolve)))
      return { done: end, failed: ({ code }) => end(code) }
    }
    const incoming = receiver.receive(request, sides[1], basis, handlers())
    let isFirst = true
    const outgoing = sender.send(request + Number(isMismatched), sides[0], {
      ...handlers(),
      nearly() {
        if (isFirst) write(sender, below(3))
        isFirst = false
        if (outgoing.finish() === 'taken') write(sender, below(2))
      },
    })
    const outcomes = await Promise.all(ends)
    const { arrived } = incoming
    const beforeInstall = pagesOf(receiver)
    if (arrived === undefined || below(5) === 0) incoming.cancel()
    else incoming.install()
    log.push({
      basis,
      outcomes: outcomes.map((outcome) => (outcome === arrived ? 'done' : outcome)),
      beforeInstall,
      pages: regions.map(pagesOf),
      marks: regions.map(({ marked }) => marked),
      hasDigest: regions.map((region) => region.digest() === arrived),
    })
  }
  return log
}

for (const seed of [1, 2, 3]) {
  t.test(`the model transfers what the addon does, with seed ${seed}`, async (t) => {
    // A native transfer does not keep the process alive.
    const awake = setInterval(() => {}, 1_000)
    t.teardown(() => clearInterval(awake))
    const openNative = () => openRegion({ bytes, key: new Uint8Array(16) })
    // Without write protection, the addon keeps no marks.
    const sample = openNative()
    const hasMarks = sample.way === 'write-protection'
    sample.close()
    if (!hasMarks) t.comment('marks are not compared: no write protection')
    const model = await history(t, () => openReferenceRegion(bytes, systemClock), seed, hasMarks)
    t.strictSame(model, await history(t, openNative, seed, hasMarks))
    t.equal(new Set(model.flatMap(({ outcomes }) => outcomes)).size, 2, 'transfers end both ways')
  })
}
