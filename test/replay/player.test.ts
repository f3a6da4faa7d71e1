// suite: integration
/**
 * Replaying a journal reproduces the replica's state and outputs after any sequence of operations,
 * and finds the frame of any mismatch.
 */

import { deepStrictEqual } from 'node:assert/strict'
import t from 'tap'
import type { App, PlainApp } from '#lib/api/options.js'
import { sharedState } from '#lib/api/shared-state.js'
import { Player } from '#lib/replay/player.js'
import type { Step } from '#lib/replay/steps.js'
import { epochOf, historyId, instant } from '#lib/util/branded.js'
import { fc } from '../support/fast-check.js'
import { frameOf, history, journaled, limits, otherHistory, played, stepsIn } from './journaled.js'

interface State {
  count: number
  last: number
  fired: string[]
}

/** Uses the whole context of `process`. The text of the input selects what it does. */
const busy: PlainApp<State> = {
  init: () => ({ count: 0, last: 0, fired: [] }),
  process(state, { data, timer, now }, ctx) {
    const text = Buffer.from(data).toString()
    state.count += 1
    state.last = ctx.random() + now
    if (timer !== undefined) state.fired.push(timer)
    if (text === 'throw') throw new Error('thrown on purpose')
    if (text.startsWith('set')) ctx.setTimer(text, 5, Buffer.from(ctx.uuid()))
    if (text === 'channels') for (const name of 'abcde') ctx.send(data, { channel: name })
    if (text.length % 3 > 0)
      ctx.send(Buffer.from(`${text} ${state.last}`), { channel: `${text.length % 3}` })
  },
  deliver: () => {},
}

function playerOf<S>(app: App<S>, steps: Iterable<Step>): Player<S> {
  const markFrame = () => {}
  return new Player({ app, limits, steps: steps[Symbol.iterator](), markFrame })
}

t.test('a journal reproduces any sequence of replica operations', async (t) => {
  const runs = 200
  let files = 0
  const operation = fc.oneof(
    {
      weight: 20,
      arbitrary: fc.constantFrom('a', 'bb', 'ccc', 'throw', 'channels', 'set 1', 'set 2'),
    },
    { weight: 3, arbitrary: fc.constantFrom('timer', 'skip', 'digest') },
    { weight: 1, arbitrary: fc.constantFrom('rename', 'load', 'init') },
  )
  const play = async (operations: readonly string[]) => {
    // So small that most of them take several files.
    const { replica, feed, journal, disk, written, errors } = journaled(busy, { maxBytes: 5_000 })
    replica.init(history)
    const next = () => frameOf(replica.frameNo + 1, 'left out')
    let drawn = 1n
    const another = () => {
      drawn += 1n
      return historyId(drawn.toString(16).padStart(32, '0'))
    }
    const operationsByName: Record<string, () => void> = {
      timer: () => {
        const due = replica.timers.takeDue(Number.POSITIVE_INFINITY)
        if (due === undefined) return
        const { name: source, setting: seq, data } = due
        replica.apply({ ...next(), kind: 'timer', source, seq, data })
      },
      skip: () => replica.skip(next()),
      digest: () => replica.digests.whole(),
      rename: () => replica.switchHistory(another()),
      init: () => replica.init(another()),
      load: () => {
        const pending = (channel: Parameters<typeof replica.ledger.pending>[0]) => [
          ...replica.ledger.pending(channel),
        ]
        const { history, frameNo } = replica
        replica.restore(replica.snapshot(epochOf(1), pending), { history, frameNo }, instant(0))
      },
    }
    for (const each of operations) {
      const run = operationsByName[each]
      if (run === undefined) replica.apply(frameOf(replica.frameNo + 1, each))
      else run()
      // Leave some outputs pending, or not yet flushed, when the next operation runs.
      const flushed = each === 'bb' ? [] : replica.ledger.flush()
      if (each !== 'a')
        for (const { owner, number } of flushed) replica.ledger.markSent(owner, number)
      if (each === 'ccc') await written()
    }
    feed('end')
    replica.digests.whole()
    await journal.close()
    deepStrictEqual(errors, [])
    files += disk.files.size
    let held: unknown
    for (const file of disk.files.values()) {
      const player = played(busy, file)
      deepStrictEqual(player.mismatch, undefined)
      held = player.stateAndTimers
    }
    deepStrictEqual(held, [replica.current?.state, replica.timers.list()])
  }
  const operations = fc.array(operation, { minLength: 20, maxLength: 150, size: 'max' })
  await fc.assert(fc.property(operations, play), { numRuns: runs })
  t.ok(files > 1.5 * runs, `${files} files in ${runs} runs`)
})

t.test('the first frame with different outputs or state is reported', async (t) => {
  const { replica, feed, journal, disk } = journaled(busy)
  replica.init(history)
  feed('a', 'bb')
  replica.digests.whole()
  feed('ccc', 'a')
  replica.digests.whole()
  feed('a')
  await journal.close()
  const [file = new Uint8Array(0)] = disk.files.values()
  t.equal(played(busy, file).mismatch, undefined)
  /** Another version of it, from the frame `from` on. */
  const changed = (
    from: number,
    change: (state: State, text: string) => void,
  ): PlainApp<State> => ({
    ...busy,
    process(state, frame, ctx) {
      busy.process(state, frame, ctx)
      if (frame.frameNo >= from) change(state, Buffer.from(frame.data).toString())
      if (frame.frameNo === from && from === 2) ctx.send(Buffer.from('more'))
    },
  })
  const departureOf = (app: PlainApp<State>) => played(app, file).mismatch
  t.same(departureOf(changed(2, () => {})), { at: 2, in: 'outputs', since: 0 })
  const silently = changed(3, (state) => {
    state.fired.push('?')
  })
  t.same(departureOf(silently), { at: 4, in: 'state', since: 2 })
  const throwing = changed(5, () => {
    throw new Error('no')
  })
  t.same(departureOf(throwing), { at: 5, in: 'outputs', since: 4 })
})

t.test('a journal truncated anywhere replays the frames before the cut', async (t) => {
  const { replica, feed, written } = journaled(busy)
  replica.init(history)
  for (const text of ['a', 'bb', 'set 1', 'throw']) {
    feed(text)
    replica.digests.whole()
    await written()
  }
  const [file = new Uint8Array(0)] = await written()
  const counts = new Set<number>()
  for (let length = 12; length <= file.length; length += 1) {
    const player = played(busy, file.subarray(0, length))
    if (player.mismatch !== undefined) t.fail(`cut at ${length} it differs`)
    counts.add(player.position)
  }
  t.same([...counts], [0, 1, 2, 3, 4])
})

t.test('a player resumes from the checkpoint of another', async (t) => {
  const { replica, feed, journal, disk } = journaled(busy)
  replica.init(history)
  feed('a', 'bb', 'set 1')
  replica.switchHistory(otherHistory)
  feed('a', 'bb', 'ccc', 'a')
  replica.digests.whole()
  await journal.close()
  const [file = new Uint8Array(0)] = disk.files.values()
  const first = playerOf(busy, stepsIn(file))
  first.advance(5)
  const checkpoint = first.checkpoint()
  t.match(checkpoint, { at: 5, history: otherHistory, frameNo: 2 })
  const second = playerOf(busy, stepsIn(file))
  if (checkpoint !== undefined) second.resume(checkpoint)
  t.equal(second.digest(), first.digest())
  t.equal(second.advance(7), first.advance(7))
  t.same(second.stateAndTimers, first.stateAndTimers)
  t.equal(second.mismatch, undefined)
})

t.test('a shared state is replayed from what init() makes, and not from its middle', async (t) => {
  const app: App<{ sum: number }> = {
    state: sharedState({ sum: 'f64' }),
    init(state) {
      state.sum = 3
    },
    process(state, frame, ctx) {
      state.sum += frame.data.length
      ctx.send(Buffer.from(String(state.sum)))
    },
    deliver: () => {},
  }
  const step = (frameNo: number, text: string): Step => ({
    type: 'frame',
    history,
    frame: frameOf(frameNo, text),
    isSkipped: false,
    outcome: { fault: '', outputs: undefined, state: 7n },
  })
  const snapshot = new Uint8Array(0)
  const begin = { type: 'begin', history, frameNo: 0, snapshotBytes: 0, snapshot } as const
  const unknown = { ...begin, state: 'unknown', frameNo: 2 } as const
  const steps = [{ ...begin, state: 'init' } as const, step(1, 'xx'), unknown, step(3, 'xx')]
  const player = playerOf(app, steps)
  player.advance(1)
  t.equal(player.stateAndTimers[0]?.sum, 5)
  t.equal(player.mismatch, undefined, 'its digests need the secret of the pair: not compared')
  t.equal(player.checkpoint(), undefined)
  player.advance(2)
  t.equal(player.position, 2, 'counted')
  t.equal(player.stateAndTimers[0]?.sum, 5, 'and not processed')
  t.equal(player.digest(), undefined)
})
