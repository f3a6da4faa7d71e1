// suite: integration
/** Each line of an import is written once, and its counts are those of the writes. */

import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { z } from 'zod'
import { PairError } from '#lib/api/errors.js'
import { rowsControl } from '#lib/api/rows.js'
import { BatchSender } from '#lib/cli/rows/batch-sender.js'
import { systemClock } from '#lib/runtime/clock.js'
import { importSpace } from '#lib/tables/catalog.js'
import { setProgress } from '#lib/tables/import-progress.js'
import { openAlone } from '../service/support.js'
import { codeOf, scripted, withRows } from '../tables/support.js'
import { openRows } from './support.js'

const lineOf = (key) => JSON.stringify({ key, row: 0 })
const batchOf = (keys) => ({ keys: [], records: keys.map(lineOf), lines: keys })
const unreachable = new PairError('ERR_HOTPAIR_UNREACHABLE', 'no answer')

/** `onAnswer` may throw, as if the answer were lost. */
async function openSender(
  t,
  { format = 2, nextFormat = format, onAnswer = (_) => {}, parts } = {},
) {
  const { define, on } = scripted()
  const server = await openAlone(t, define(parts))
  await on(server).read(() => 0)
  const post = (batch) => server.member[rowsControl].import(batch, new AbortController().signal)
  const transport = {
    findPrimary: async () => nextFormat,
    post: (batch) => post(batch).then(async (answer) => (await onAnswer(batch)) ?? answer),
    ...{ now: () => performance.now(), sleep: () => setImmediate() },
  }
  const entries = () => server.member.current.state.rows.database.store.count(importSpace)
  const sender = new BatchSender(transport, { table: 'rows' }, format)
  return { ...on(server), post, entries, sender, server }
}

t.test('a batch whose answer is lost is not written again', async (t) => {
  let isLost = true
  const { sender, write, read, entries } = await openSender(t, {
    async onAnswer({ first }) {
      if (first !== 1 || !isLost) return
      isLost = false
      await write(({ rows }) => [rows.set(2, 'paid'), rows.delete(3), rows.set(4, 'new')])
      throw unreachable
    },
  })
  for (const keys of [[1], [2, 3], [4]]) await sender.write(batchOf(keys))
  t.strictSame(await read(({ rows }) => [...rows.values()]), [0, 'paid', 0])
  t.strictSame([sender.written, sender.counts], [4, { added: 3, replaced: 1, unchanged: 0 }])
  await sender.close()
  t.equal(entries(), 0)
})

for (const [format, nextFormat] of [
  [1, 1],
  [1, 2],
  [2, 1],
]) {
  t.test(
    `it stops with its line between members of formats ${format} and ${nextFormat}`,
    async (t) => {
      const posted = []
      const onAnswer = ({ records }) => {
        if (records.length > 0 && posted.push(records) === 2) throw unreachable
      }
      const { sender } = await openSender(t, { format, nextFormat, onAnswer })
      await sender.write(batchOf([1]))
      await t.rejects(sender.write(batchOf([7, 8])), {
        ...codeOf('IMPORT'),
        line: 7,
      })
      t.strictSame([posted.length, sender.written, sender.uncertainLine], [2, 1, 8])
    },
  )
}

t.test('a pair that lacks the position or earlier rows writes nothing', async (t) => {
  const { post, read, entries } = await openSender(t)
  const batch = { format: 2, table: 'rows', ...batchOf([]) }
  const ids = []
  for (let count = 0; count < 70; count += 1) ids.push((await post({ ...batch, step: 'open' })).id)
  t.equal(entries(), 64)
  await post({ ...batch, step: 'close', id: ids[68] })
  for (const [id, first] of [
    [ids[0], 0],
    [ids[68], 0],
    [ids[69], 1],
  ])
    await t.rejects(post({ ...batch, ...batchOf([1]), id, first }), codeOf('IMPORT'))
  t.equal(await read(({ rows }) => rows.size), 0)
})

t.test(
  'a jump of the wall clock repeats no part of a batch from the command of 0.5.0',
  async (t) => {
    let checks = 0
    // Each row takes a frame.
    const slow = z.number().refine(() => {
      for (const end = performance.now() + 9; performance.now() < end;);
      return ++checks < 20
    })
    const { post, write, read } = await openSender(t, { parts: withRows({ row: slow }) })
    await write(({ rows }) => void rows.set(0, 0))
    const { wall } = systemClock
    t.capture(systemClock, 'wall', () => wall() + 600_000)
    const batch = { format: 1, table: 'rows', ...batchOf([1, 2, 3]), isFormer: true }
    t.hasStrict(await post(batch), { count: 3, counts: { added: 3, unchanged: 0 } })
    await write(({ rows }) => void rows.set(1, 5))
    await post(batch)
    t.equal(await read(({ rows }) => rows.get(1)), 5)
  },
)

t.test('such batches displace no running import, and outdated ones are swept', async (t) => {
  const { post, sender, entries, server } = await openSender(t)
  await sender.write(batchOf([0]))
  const { database } = server.member.current.state.rows
  for (let key = 0; key < 10; key += 1) setProgress(database, { digest: `${key}` }, { at: 0 })
  for (let key = 1; key < 70; key += 1)
    await post({ format: 1, table: 'rows', ...batchOf([key]), isFormer: true })
  await post({ format: 2, table: 'rows', ...batchOf([]), step: 'open' })
  t.equal(entries(), 2 + 1 + 69, 'the open imports, the table and its batches')
  t.strictSame(await sender.write(batchOf([70])), { count: 1 })
})

t.test('a switchover within a batch undoes no answered call', async (t) => {
  let [checks, isDone] = [0, false]
  // Slow rows spread the batch over many frames.
  const slow = z.number().refine(() => {
    for (const end = performance.now() + 0.5; checks >= 1_000 && performance.now() < end;);
    return ++checks
  })
  const pair = await openRows(t, withRows({ row: slow }))
  const file = Array.from({ length: 1_000 }, (_, key) => lineOf(key)).join('\n')
  const importing = pair.import('jsonl', file).finally(() => {
    isDone = true
  })
  while (!isDone && !(await pair.write(({ rows }) => rows.has(0) && rows.update(0, () => 1))));
  await pair.primary.member.switchover()
  t.hasStrict(await importing, { added: 1_000, replaced: 0 })
  t.strictSame(await pair.read(({ rows }) => [rows.get(0), rows.size]), [1, 1_000])
})
