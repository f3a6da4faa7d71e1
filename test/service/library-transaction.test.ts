/** `atomic` as a function, around a library with transactions of its own. */

import { defineService, event } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { attempt } from '#lib/util/attempt.js'
import { failureOf, take } from './support.js'

function transact(rows: unknown[], run: () => unknown): void {
  const { length } = rows
  try {
    run()
  } catch (error) {
    rows.length = length
    throw error
  }
}

const endings = { ok() {}, throws: () => null.x, promise: async () => {}, unusable: Symbol }
const base = { init: () => [], snapshot: (rows) => rows, restore: (rows) => rows, commands: {} }

t.test('the library undoes its changes, and hotpair the timers, events and effects', async (t) => {
  let atomic = transact
  let late: () => unknown
  const pair = await simulateService(
    {
      ...base,
      atomic: (rows, run) => atomic(rows, run),
      events: { added: event() },
      effects: { note: { run() {}, done: (rows) => rows.push('done') } },
      commands: {
        add(rows, [ending, id], ctx) {
          rows.push(id)
          ctx.setTimer(id, 500)
          ctx.publish('added', id)
          ctx.start('note')
          return endings[ending]()
        },
        later: (_rows, ending, ctx) => ctx.setTimer(ending, 0),
      },
      onTimer: (rows, { name }) => rows.push(`timer ${name}`) && endings[name]?.(),
    },
    { effects: { note() {} } },
  )
  const events = take(pair.connect().subscribe('added'), 1)
  await pair.advance(10)
  for (const [id, ending, code, wrapper = transact] of [
    ['throw', 'throws', 'HANDLER'],
    ['async handler', 'promise', 'PROCESS_ASYNC'],
    ['result', 'unusable', 'RESULT'],
    ['swallowed', 'throws', 'HANDLER', (rows, run) => attempt(() => transact(rows, run))],
    ['commit', 'ok', 'HANDLER', (rows, run) => transact(rows, () => [run(), null.x])],
    ['twice', 'ok', 'STATE', (rows, run) => transact(rows, () => [run(), run()])],
    ['never', 'ok', 'STATE', (_rows, run) => (late = run)],
    ['async', 'ok', 'STATE', (_rows, run) => Promise.resolve().then(run)],
  ]) {
    atomic = wrapper
    t.equal(await failureOf(pair.call('add', [ending, id])), `${code} executed`, id)
    await pair.assertWhole()
  }
  t.throws(late, { code: 'ERR_HOTPAIR_STATE' })
  atomic = transact
  for (const ending of ['throws', 'promise']) await pair.call('later', ending)
  await pair.call('add', ['ok', 'kept'])
  await pair.advance(600)
  await pair.assertWhole()
  t.same([pair.state('a'), await events], [['kept', 'done', 'timer kept'], ['kept']])
})

t.test('it must be synchronous, and needs snapshot and restore', async (t) => {
  for (const changes of [{ async atomic() {} }, { snapshot: undefined, restore: undefined }]) {
    const service = { ...base, atomic: transact, ...changes }
    t.throws(() => defineService(service), { code: 'ERR_HOTPAIR_CONFIG', message: /atomic/ })
  }
})
