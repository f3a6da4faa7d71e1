/**
 * Tests the nemesis's checks: they must find the flaw in each corrupted stream, and nothing in a
 * correct one.
 */

import type { Envelope } from 'hotpair/receiver'
import t from 'tap'
import { poison } from '../../examples/demo/poison.js'
import { GateCheck } from './gate-check.js'
import { processedRecords } from './stage.js'
import { StreamCheck } from './stream-check.js'

const expected = Array.from({ length: 100 }, (_, index) => `output ${index + 1}`)

t.test('no output is expected for a skipped record', async (t) => {
  const skipped = new Set<number>()
  const records = processedRecords(['one', poison, 'three', 'four', 'five'], skipped)
  t.equal(records.next().value, 'one')
  skipped.add(4)
  t.same([...records], ['three', 'five'])
})

interface Delivered {
  readonly number: number
  readonly data: string
}

/** Checks a correct stream after `forge` has modified it. */
function checked(forge: (stream: Delivered[]) => void): StreamCheck {
  const stream = expected.map((data, index) => ({ number: index + 1, data }))
  forge(stream)
  const check = new StreamCheck(expected.values())
  for (const { number, data } of stream) check.take(number, data)
  check.finish()
  return check
}

t.test('a correct stream has no flaw', async (t) => {
  const check = checked(() => {})
  t.same(check.flaws, [])
  t.equal(check.count, 100)
})

const corruptions: readonly {
  readonly what: string
  readonly forge: (stream: Delivered[]) => void
  readonly found: StreamCheck['flaws']
}[] = [
  {
    what: 'an output in the middle is lost',
    forge: (stream) => stream.splice(41, 1),
    found: [{ kind: 'lost', number: 42 }],
  },
  {
    what: 'the last output is lost',
    forge: (stream) => stream.pop(),
    found: [{ kind: 'lost', number: 100 }],
  },
  {
    what: 'the first output is lost',
    forge: (stream) => stream.shift(),
    found: [{ kind: 'lost', number: 1 }],
  },
  {
    what: 'an output comes twice in a row',
    forge: (stream) => stream.splice(41, 0, { number: 42, data: 'output 42' }),
    found: [{ kind: 'duplicated', number: 42 }],
  },
  {
    what: 'an output comes again much later',
    forge: (stream) => stream.push({ number: 42, data: 'output 42' }),
    found: [{ kind: 'duplicated', number: 42 }],
  },
  {
    what: 'two outputs change places',
    forge: (stream) => stream.splice(41, 2, { ...at(43) }, { ...at(42) }),
    found: [{ kind: 'reordered', number: 42 }],
  },
  {
    what: 'an output differs by one letter',
    forge: (stream) => stream.splice(41, 1, { number: 42, data: 'output 4Z' }),
    found: [{ kind: 'differs', number: 42 }],
  },
  {
    what: 'two outputs have changed numbers',
    forge: (stream) =>
      stream.splice(41, 2, { number: 42, data: 'output 43' }, { number: 43, data: 'output 42' }),
    found: [
      { kind: 'differs', number: 42 },
      { kind: 'differs', number: 43 },
    ],
  },
  {
    what: 'an output is late and has different bytes',
    forge: (stream) => stream.splice(41, 2, at(43), { number: 42, data: '' }),
    found: [
      { kind: 'reordered', number: 42 },
      { kind: 'differs', number: 42 },
    ],
  },
  {
    what: 'there is one output too many',
    forge: (stream) => stream.push({ number: 101, data: 'output 101' }),
    found: [{ kind: 'differs', number: 101 }],
  },
]

function at(number: number): Delivered {
  return { number, data: `output ${number}` }
}

for (const { what, forge, found } of corruptions) {
  t.test(`detects that ${what}`, async (t) => t.same(checked(forge).flaws, found))
}

/** Output `number` as it arrives in `epoch`, which began with `firstOfEpoch`. */
function arrival(epoch: number, number: number, firstOfEpoch: number, digest = number): Envelope {
  const identity = { pair: 'p', history: 'f'.repeat(32), channel: 'c' }
  return { ...identity, epoch, number, firstOfEpoch, digest, data: new Uint8Array() }
}

/** Epoch 1 sent up to 10. Member b took over in epoch 2, with 9 confirmed and 10 in doubt. */
function afterTakeover(): GateCheck {
  const check = new GateCheck()
  for (let number = 1; number <= 9; number++) check.onArrival(arrival(1, number, 1), true)
  check.onTakeover(2, [{ channel: 'c', number: 10 }])
  check.onArrival(arrival(2, 10, 10), true)
  check.onArrival(arrival(2, 11, 10), true)
  return check
}

t.test('a late output is allowed if it was confirmed or in doubt', async (t) => {
  const check = afterTakeover()
  check.onArrival(arrival(1, 9, 1), false)
  check.onArrival(arrival(1, 10, 1), false)
  check.checkLateOutputs()
  t.same(check.offences, [])
})

t.test('the same member may continue in a new epoch', async (t) => {
  const check = afterTakeover()
  check.onArrival(arrival(4, 12, 12), true)
  check.onArrival(arrival(2, 12, 10), false)
  check.checkLateOutputs()
  t.same(check.offences, [])
})

t.test('an output that the new primary does not know of is a violation', async (t) => {
  const check = afterTakeover()
  check.onArrival(arrival(1, 11, 1), false)
  check.checkLateOutputs()
  t.same(check.offences, [
    'c 11 of epoch 1 arrived after epoch 2 began and was neither confirmed nor in doubt',
  ])
})

t.test('a takeover still counts if it is reported after the late output', async (t) => {
  const check = new GateCheck()
  check.onArrival(arrival(1, 1, 1), true)
  check.onArrival(arrival(2, 2, 2), true)
  check.onArrival(arrival(1, 2, 1), false)
  check.onTakeover(2, [{ channel: 'c', number: 2 }])
  check.checkLateOutputs()
  t.same(check.offences, [])
})

t.test('different bytes for one number are a violation, even if it was in doubt', async (t) => {
  const check = afterTakeover()
  check.onArrival(arrival(1, 10, 1, 4711), false)
  check.checkLateOutputs()
  t.same(check.offences, ['c 10 of epoch 1 has different bytes'])
})

t.test('two senders are allowed during a partition without an arbiter', async (t) => {
  const check = afterTakeover()
  check.onArrival(arrival(1, 11, 1), false)
  check.checkLateOutputs(true)
  check.checkLateOutputs()
  t.same(check.offences, [])
})
