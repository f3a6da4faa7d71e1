/**
 * Converting journal entries to steps. The entries are untrusted, even if their checksums are
 * valid.
 */

import t from 'tap'
import { type Step, stepsOf } from '#lib/replay/steps.js'
import type { JournalEntry } from '#lib/wire/journal.js'
import { fc } from '../support/fast-check.js'
import { frameOf, history, otherHistory } from './journaled.js'

const begin = { type: 'begin', state: 'image', history, frameNo: 4, snapshotBytes: 5 } as const

function part(text: string): JournalEntry {
  return { type: 'part', bytes: Buffer.from(text) }
}

function frame(frameNo: number, outputCount = 0): JournalEntry {
  return {
    type: 'frame',
    ...frameOf(frameNo, 'x'),
    kind: 'input',
    isSkipped: false,
    outputCount,
    fault: '',
  }
}

t.test('a snapshot is assembled only from parts that add up to its size', async (t) => {
  const [step] = [...stepsOf([begin, part('im'), part('age')])]
  t.match(step, { type: 'begin', frameNo: 4, snapshot: Buffer.from('image') })
  t.same(
    [...stepsOf([{ ...begin, snapshotBytes: 2 ** 48 - 1 }, part('image')])],
    [],
    'it never came',
  )
  t.same([...stepsOf([begin, part('images')])], [], 'more than was announced')
})

t.test('entries in any order make steps in the order of the frames that are there', async (t) => {
  const number = fc.nat(12)
  const entry: fc.Arbitrary<JournalEntry> = fc.oneof(
    fc.constantFrom<JournalEntry>(begin, part('image'), part('')),
    fc.constant<JournalEntry>({ type: 'rename', history: otherHistory, channels: [] }),
    fc.tuple(number, fc.nat(2)).map(([frameNo, count]) => frame(frameNo, count)),
    number.map((frameNo): JournalEntry => ({ type: 'digest', frameNo, digest: 7n })),
    fc.tuple(number, number).map(([frameNo, channel]): JournalEntry => {
      return { type: 'outputs', outputs: [{ frameNo, channel, number: 1, bytes: 1, digest: 1 }] }
    }),
  )
  const framesIn = (list: readonly (JournalEntry | Step)[]) =>
    list.filter(({ type }) => type === 'frame').length
  let maxSteps = 0
  await fc.assert(
    fc.property(fc.array(entry, { minLength: 5, maxLength: 60, size: 'max' }), (entries) => {
      const behind = entries.slice(
        entries.findIndex(({ type }) => type === 'begin' || type === 'rename'),
      )
      const hasHistory = behind[0]?.type === 'begin' || behind[0]?.type === 'rename'
      const steps = [...stepsOf(entries)]
      maxSteps = Math.max(maxSteps, steps.length)
      return framesIn(steps) === (hasHistory ? framesIn(behind) : 0)
    }),
    { numRuns: 500 },
  )
  t.ok(maxSteps > 10, `${maxSteps} steps`)
})
