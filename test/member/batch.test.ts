/** The batch API: one promise for many inputs, and one for many outputs. */

import t from 'tap'
import { eventually } from '../support/timing.js'
import { codeOf, echo, open, openPair, optionsOf, portsOfPair, textOf } from './support.js'

const batchOf = (...texts: string[]) => texts.map((text) => Buffer.from(text))

/** An application whose receiver is `deliverBatch`. */
const batched = (deliverBatch) => (outputs) => {
  const { deliver: _, ...app } = echo(outputs)
  return { ...app, deliverBatch }
}

t.test('each input of a batch is a frame, and a repeated one is a duplicate', async (t) => {
  const { first, second, outputs } = await openPair(t, echo)
  const { epoch } = first
  t.same(await first.receiveBatch(batchOf('a', 'b'), { source: 's', seq: 5 }), {
    epoch,
    duplicates: 0,
  })
  const overlapping = second.receiveBatch(
    batchOf('b', 'c'),
    { source: 's', seq: 6 },
    { forward: true },
  )
  t.same(await overlapping, { epoch, duplicates: 1 })
  t.same(await first.receiveBatch([]), { epoch, duplicates: 0 })
  await first.receiveBatch(batchOf('d'))
  await eventually(() => outputs.length === 4, 'all outputs are delivered')
  t.same(
    outputs.map(({ frameNo }) => frameNo),
    [1, 2, 3, 4],
  )
  t.match(outputs.map(textOf), [/a/, /b/, /c/, /d/])
  t.equal(first.position('s'), 7)
})

t.test('a batch that is refused leaves no input behind', async (t) => {
  const limits = { inputBytes: 8, queueBytes: 4_096 }
  const { first, second } = await openPair(t, echo, { limits })
  const many = (count: number) => batchOf(...Array(count).fill('x'))
  await first.receiveBatch(many(1), { source: 's', seq: 1 })
  const rows = [
    [first, 'text', undefined, 'ERR_HOTPAIR_INPUT'],
    [first, [...many(1), 'text'], undefined, 'ERR_HOTPAIR_INPUT'],
    [first, batchOf('x', '123456789'), undefined, 'ERR_HOTPAIR_INPUT_TOO_LARGE'],
    [first, many(30), undefined, 'ERR_HOTPAIR_INPUT_TOO_LARGE'],
    [first, many(2), { source: 't', seq: 2 ** 48 - 1 }, 'ERR_HOTPAIR_INPUT'],
    [first, many(2), { source: 's', seq: 3 }, 'ERR_HOTPAIR_INPUT_GAP'],
    [second, many(2), undefined, 'ERR_HOTPAIR_NOT_PRIMARY'],
  ]
  for (const [member, inputs, id, code] of rows)
    t.equal(await codeOf(member.receiveBatch(inputs, id)), code)
  const [taken, refused] = [first.receiveBatch(many(20)), first.receiveBatch(many(20))]
  t.equal(await codeOf(refused), 'ERR_HOTPAIR_QUEUE_FULL')
  await taken
  t.equal(
    first.read((_, frameNo) => frameNo),
    21,
  )
})

t.test(
  'outputs are delivered in batches of at most inFlight, and a failed one again',
  async (t) => {
    const calls: string[] = []
    const deliverBatch = async (outputs) => {
      calls.push(outputs.map(({ number, isRepeat }) => `${number}${isRepeat ? '*' : ''}`).join(' '))
      if (calls.length === 1) throw new Error('the receiver is down')
    }
    const { first } = await openPair(t, batched(deliverBatch), { batchOutputs: true, inFlight: 4 })
    await first.receiveBatch(batchOf(...'abcdef'))
    await eventually(() => first.status().counts.unsent === 0, 'all outputs are sent')
    t.same(calls, ['1 2 3 4', '1* 2* 3* 4*', '5 6'])
  },
)

t.test('the standby takes over a batch that was never confirmed', async (t) => {
  const calls: number[][] = []
  const deliverBatch = (outputs, { signal }) => {
    if (calls.push(outputs.map(({ number }) => number)) > 1) return
    return new Promise((_, reject) => signal.addEventListener('abort', reject))
  }
  const { first, second } = await openPair(t, batched(deliverBatch), { batchOutputs: true })
  await first.receiveBatch(batchOf(...'abc'))
  await first.close()
  await eventually(
    () => second.role === 'primary' && second.status().counts.unsent === 0,
    'b has sent',
  )
  t.same(calls, [
    [1, 2, 3],
    [1, 2, 3],
  ])
})

t.test('deliverBatch counts only with batchOutputs, which requires it', async (t) => {
  const own = (outputs) => ({ ...echo(outputs), deliverBatch: () => t.fail('it was called') })
  const { first, outputs } = await openPair(t, own)
  await first.receive(Buffer.from('a'))
  await eventually(() => outputs.length === 1, 'deliver is called')
  const options = optionsOf('a', await portsOfPair(), echo([]), { batchOutputs: true })
  await t.rejects(open(t, options), { code: 'ERR_HOTPAIR_CONFIG', message: /deliverBatch/ })
})
