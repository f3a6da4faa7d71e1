/** Ordinary failures during a state transfer or a frame must not lose the state. */

import t from 'tap'
import { sharedState } from '#lib/index.js'
import { referenceSnapshot } from '#lib/sim/snapshot.js'
import { createWorld, faultsOf } from './scripted.js'

const counter = { init: () => ({ count: 0 }), process: (state) => void state.count++, deliver() {} }
const large = { init: () => ({ count: 0, table: new Uint8Array(200_000) }) }
/** The large state takes a second. */
const slowLink = {
  pieceMs: 5,
  highWaterPieces: 1,
  snapshot: { ...referenceSnapshot, cut: (image) => referenceSnapshot.cut(image, 1_000) },
}

/** Starts member a as the primary. */
async function solo({ app = {}, ...changes } = {}) {
  const settings = { ackTimeoutMs: 500, digestSliceWork: 2 ** 30, pieceMs: 0, ...changes }
  const world = createWorld({ ...settings, app: () => ({ ...counter, ...app }) })
  const { pair } = world
  const run = (ms) => world.run(ms)
  const a = pair.start('a')
  await run(500)
  /** One input a millisecond, until the pair is complete. */
  const stream = async (ms, bytes) => {
    for (let at = 0; at < ms && !pair.isPaired; at += 1) {
      void a.receive(new Uint8Array(bytes))
      await run(1)
    }
  }
  return { pair, a, run, stream, world }
}

const countOf = (member) => member.server.current.state.count

t.test('close() waits for a transfer under way', async (t) => {
  const { pair, a, run, stream } = await solo({ app: large, ...slowLink })
  await stream(10, 1)
  const b = pair.start('b')
  await run(100)
  t.equal(b.role, 'loading')
  a.close()
  await run(5_000)
  t.strictSame([a.role, b.role, countOf(b)], ['stopped', 'primary', 10])
})

t.test('close() gives up on a stalled transfer at its deadline', async (t) => {
  const { pair, a, run } = await solo({ app: large, ...slowLink })
  pair.start('b')
  await run(100)
  pair.block('b', 60_000)
  a.close()
  await run(19_900)
  t.equal(a.role, 'primary')
  await run(200)
  t.equal(a.role, 'stopped')
})

t.test('an error while a transfer begins fails only that transfer', async (t) => {
  let failures = 2
  const cut = (...args) => {
    if (failures-- > 0) throw new Error('ENOMEM')
    return referenceSnapshot.cut(...args)
  }
  const { pair, a, run, world } = await solo({ snapshot: { ...referenceSnapshot, cut } })
  pair.start('b')
  await run(1_000)
  t.strictSame(faultsOf(world), ['a ERR_HOTPAIR_LOAD', 'a ERR_HOTPAIR_LOAD'])
  t.strictSame(
    [pair.isPaired, a.role, a.server.causes['transfer-failing']],
    [true, 'primary', undefined],
  )
})

t.test('a state above the limit is tried rarely, and both members know why', async (t) => {
  const { pair, a, run, world } = await solo({ app: large, limits: { stateBytes: 100_000 } })
  const b = pair.start('b')
  await run(15_000)
  t.strictSame(faultsOf(world), Array(3).fill('b ERR_HOTPAIR_LOAD'))
  for (const { server } of [a, b]) t.match(server.causes['transfer-failing'], 'limits.stateBytes')
})

t.test('close() does not wait for a joiner whose transfer keeps failing', async (t) => {
  const cut = () => {
    throw new Error('ENOMEM')
  }
  const { pair, a, run, world } = await solo({ snapshot: { ...referenceSnapshot, cut } })
  const b = pair.start('b')
  t.ok(await world.until(() => world.faults.length > 2))
  t.equal(b.role, 'loading')
  a.close()
  await run(100)
  t.equal(a.role, 'stopped')
})

const outrun = { app: large, limits: { unacknowledgedBytes: 65_536 }, ...slowLink }

t.test('writes that would outrun a transfer are slowed, not stopped', async (t) => {
  const { pair, a, stream } = await solo(outrun)
  const b = pair.start('b')
  await stream(300, 200)
  const early = countOf(a)
  await stream(300, 200)
  t.ok(b.role === 'loading' && countOf(a) > early && countOf(a) < early + 150)
  await stream(5_000, 200)
  t.ok(pair.isPaired)
})

t.test('a stalled transfer does not hold the primary', async (t) => {
  const { pair, a, stream } = await solo(outrun)
  pair.start('b')
  await stream(100, 200)
  pair.block('b', 60_000)
  await stream(4_000, 200)
  t.equal(countOf(a), 4_100)
})

t.test('an observer never slows the primary', async (t) => {
  const { pair, a, stream } = await solo({ ...outrun, observer: 'b' })
  pair.start('b')
  await stream(500, 200)
  t.equal(countOf(a), 500)
})

t.test('writes that outrun the pages of a shared state are slowed', async (t) => {
  const state = sharedState({ cells: { bytes: 262_144 } })
  const app = { state, init() {}, process: ({ cells }, { frameNo }) => void cells.fill(frameNo) }
  const { pair, a, stream } = await solo({ app, pieceMs: 0.1, highWaterPieces: 1 })
  pair.start('b')
  for (let at = 0; at < 1_000 && !a.server.causes['transfer-failing']; at += 1) await stream(1, 1)
  t.match(a.server.causes['transfer-failing'], 'faster')
  await stream(3_000, 1)
  t.ok(pair.isPaired)
})

for (const [onSuspect, role, skipped, cause] of [
  ['skip', 'primary', [2]],
  ['skip', 'primary', [2], 'out-of-memory'],
  ['halt', 'fenced', []],
]) {
  t.test(
    `onSuspect '${onSuspect}' covers ${cause ?? 'a crash'}, also if the standby is busy`,
    async (t) => {
      let crashes = 0
      const process = (state, { data }) => {
        if (data[0] === 0) state.count++
        else if (crashes++ === 0) pair.crash('a', cause)
      }
      const { pair, a, run } = await solo({ app: { process }, onSuspect })
      const b = pair.start('b')
      await run(100)
      void a.receive(Uint8Array.of(0))
      await run(10)
      pair.block('b', 50)
      void a.receive(Uint8Array.of(1))
      await run(500)
      t.strictSame([b.role, countOf(b), crashes], [role, 1, 1])
      t.strictSame(
        b.server.skipped.map(({ frameNo }) => frameNo),
        skipped,
      )
    },
  )
}

t.test('a frame is not skipped for its memory if the primary has completed it', async (t) => {
  const process = (state) => {
    state.count++
    // The warning is never withdrawn.
    if (pair.member('a')) pair.hosts.a.heartbeatOf(a.incarnation).reportCrash(true)
  }
  const { pair, a, run } = await solo({ app: { process }, onSuspect: 'skip' })
  const b = pair.start('b')
  await run(100)
  pair.block('b', 50)
  void a.receive(Uint8Array.of(0))
  await run(10)
  pair.kill('a')
  await run(500)
  t.strictSame([b.role, countOf(b), b.server.skipped], ['primary', 1, []])
})

t.test('a transfer carries the archived sources and the checksums', async (t) => {
  const { pair, a, run, world } = await solo({ limits: { sources: 2 } })
  const send = (to, byte) =>
    Promise.all([...'vwxyz'].map((source) => to.receive(Uint8Array.of(byte), source, 1)))
  void send(a, 1)
  const b = pair.start('b')
  const copies = send(b, 1)
  await run(1_000)
  t.equal((await copies).length, 5)
  pair.kill('a')
  await run(100)
  void send(b, 2)
  await run(100)
  t.equal(countOf(b), 5)
  t.strictSame(faultsOf(world), Array(5).fill('b ERR_HOTPAIR_SEQ_REUSED'))
})

t.test('a corrected wall clock shows as an offset of ctx.now', async (t) => {
  const { pair, a, run, stream } = await solo()
  await stream(1, 1)
  t.equal(a.server.causes['clock-offset'], undefined)
  pair.timeOf('a').stepWallClock(3_600_000)
  await run(1)
  t.match(a.server.causes['clock-offset'], '3600 s behind')
})

t.test('a digest that throws stops the comparison, not the primary', async (t) => {
  const process = (state) => {
    state.rows = {
      get broken() {
        throw new Error('no value')
      },
    }
  }
  const { pair, a, run } = await solo({ app: { process }, digestEvery: 1 })
  pair.start('b')
  await run(100)
  void a.receive(Uint8Array.of(0))
  await run(100)
  t.ok(pair.isPaired)
  t.match(a.server.causes['comparison-stopped'], 'no value')
})
