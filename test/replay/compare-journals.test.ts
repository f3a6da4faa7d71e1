/**
 * Comparing two members' journals: shared frames are compared, except where a takeover forked the
 * inputs.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { PlainApp } from '#lib/api/options.js'
import { type Comparison, compareJournals } from '#lib/replay/compare-journals.js'
import { JournalFile } from '#lib/replay/journal-file.js'
import { epochOf, instant } from '#lib/util/branded.js'
import { history, type Journaled, journaled, otherHistory, played } from './journaled.js'

type State = string[]

/** Keeps every input, and says `odd` in place of the input `text`. */
function keeping(text?: string): PlainApp<State> {
  return {
    init: () => [],
    process(state, { data }, ctx) {
      const is = Buffer.from(data).toString()
      state.push(is === text ? 'odd' : is)
      if (is.startsWith('say')) ctx.send(Buffer.from(state.at(-1) ?? ''))
    },
    deliver: () => {},
  }
}

/** Copies the state of `from` to `to`, as a state transfer does. */
function transfer(from: Journaled<State>, to: Journaled<State>): void {
  const { history, frameNo } = from.replica
  const snapshot = from.replica.snapshot(epochOf(1), () => [])
  to.replica.restore(snapshot, { history, frameNo }, instant(0))
}

async function fileOf(t: Test, { journal, disk }: Journaled<State>): Promise<JournalFile> {
  await journal.close()
  const folder = mkdtempSync(join(tmpdir(), 'hp-journals-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'one.journal')
  writeFileSync(path, [...disk.files.values()][0] ?? '')
  const file = new JournalFile(path)
  t.teardown(() => file.close())
  return file
}

async function compared(t: Test, one: Journaled<State>, other: Journaled<State>) {
  const files = [await fileOf(t, one), await fileOf(t, other)] as const
  const found: Comparison = compareJournals(...files)
  const { common, partings } = compareJournals(files[1], files[0])
  t.same([common, partings], [found.common, found.partings], 'either way')
  return found
}

/** Both are given the same, and take a digest. */
function feed(members: readonly Journaled<State>[], ...texts: readonly string[]): void {
  for (const { feed, replica } of members) {
    feed(...texts)
    replica.digests.whole()
  }
}

t.test('members with the same results are equal from the state transfer on', async (t) => {
  const [one, other] = [journaled(keeping()), journaled(keeping())]
  one.replica.init(history)
  one.feed('before', 'say before')
  transfer(one, other)
  feed([one, other], 'a', 'say b', 'c')
  t.same(await compared(t, one, other), { common: 3, partings: [], difference: undefined })
})

t.test('the first frame with other outputs is named', async (t) => {
  const [one, other] = [journaled(keeping()), journaled(keeping('say b'))]
  one.replica.init(history)
  transfer(one, other)
  feed([one, other], 'a')
  feed([one, other], 'say a', 'say b', 'say c')
  const { difference } = await compared(t, one, other)
  t.match(difference, { in: 'outputs', equalAt: 1 })
  t.match(
    difference?.frames.map(({ frame }) => frame.frameNo),
    [3, 3],
  )
})

t.test('where only the state differs the frame lies between two digests', async (t) => {
  const [one, other] = [journaled(keeping()), journaled(keeping('b'))]
  one.replica.init(history)
  transfer(one, other)
  feed([one, other], 'a')
  feed([one, other], 'a', 'b', 'c')
  const { difference } = await compared(t, one, other)
  t.match(difference, { in: 'state', equalAt: 1, frames: [{ frame: { frameNo: 4 } }, {}] })
})

t.test('frames that only a dead primary had numbered are not a difference', async (t) => {
  const [one, other] = [journaled(keeping()), journaled(keeping('odd one'))]
  one.replica.init(history)
  transfer(one, other)
  feed([one, other], 'a')
  one.feed('only here', 'say: only here', 'and here')
  other.feed('say: new primary', 'b', 'c', 'd')
  transfer(other, one)
  feed([one, other], 'e')
  feed([one, other], 'odd one')
  t.match(await compared(t, one, other), {
    common: 6,
    partings: [2],
    difference: { in: 'state', equalAt: 6, frames: [{ frame: { frameNo: 7 } }, {}] },
  })
})

t.test('histories that only one of them has are passed over', async (t) => {
  const [one, other] = [journaled(keeping()), journaled(keeping())]
  one.replica.init(otherHistory)
  one.feed('alone')
  other.replica.init(history)
  feed([other], 'a')
  t.equal((await compared(t, one, other)).common, 0)
  const [third, fourth] = [journaled(keeping()), journaled(keeping())]
  third.replica.init(otherHistory)
  third.feed('alone')
  third.replica.init(history)
  transfer(third, fourth)
  feed([third, fourth], 'a', 'b')
  t.equal((await compared(t, third, fourth)).common, 2)
})

t.test('the slices of a large state are compared between journals and in a replay', async (t) => {
  const record = (app: PlainApp<State>) => {
    const member = journaled(app)
    member.replica.init(history)
    member.feed(...Array.from({ length: 30 }, (_, at) => `input ${at}`))
    for (let index = 0; index < 6; index += 1) {
      member.replica.digests.slice({ index, work: 5 })
      member.feed('more')
    }
    return member
  }
  const [file = new Uint8Array()] = await record(keeping()).written()
  t.equal(played(keeping(), file).mismatch, undefined)
  t.match(played(keeping('input 20'), file).mismatch, { in: 'state', at: 33, since: 0 })
  t.equal((await compared(t, record(keeping()), record(keeping()))).difference, undefined)
  const { difference } = await compared(t, record(keeping()), record(keeping('input 20')))
  t.match(difference, { in: 'state', frames: [{ frame: { frameNo: 33 } }] })
})
