/** `atomic` services on a simulated pair. `transaction.test.ts` covers the kinds of data. */

import { defineService } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { failureOf, take } from './support.js'

const init = () => ({
  accounts: new Map(Object.entries({ a: { cents: 100 }, b: { cents: 0 } })),
  fired: [],
})

const endings = {
  throw: () => JSON.parse('{'),
  promise: (state) => Promise.resolve().then(() => state.accounts.clear()),
  result: () => () => {},
  timer: (_state, ctx) => ['2', '3', '4'].map((name) => ctx.setTimer(name, 1)),
  channel: (_state, ctx) => ctx.send(Buffer.alloc(1), { channel: 'second' }),
  effect: (_state, ctx) => ctx.start('other'),
  clone: (state) => structuredClone(state),
  declared(state, ctx) {
    throw ctx.error('REFUSED', state.accounts)
  },
  none: (state, ctx) => [state.accounts, ctx.clone(state.accounts)],
}

function change(state, ending, ctx) {
  state.accounts.get('b').cents += 40
  state.accounts.delete('a')
  ctx.clearTimer('kept')
  ctx.setTimer('new', 1)
  ctx.publish('changes', ending)
  ctx.send(Buffer.from(ending), { channel: ending })
  ctx.start('note', ending)
  return endings[ending](state, ctx)
}

const service = defineService({
  atomic: true,
  init,
  errors: { REFUSED: {} },
  commands: {
    change,
    remind: (_state, [name, ms], ctx) => ctx.setTimer(name, ms),
    changeInDone: (_state, _args, ctx) => ctx.start('fail'),
  },
  onTimer: (state, { name }, ctx) =>
    name === 'throw' ? change(state, name, ctx) : state.fired.push(name),
  onMessage: (state, _message, ctx) => change(state, 'throw', ctx),
  effects: {
    note: { run() {} },
    fail: { run() {}, done: (state, _args, _result, ctx) => change(state, 'throw', ctx) },
  },
})

t.test('a handler that fails in any way leaves no trace', async (t) => {
  const notes = []
  const effects = { note: (ending) => void notes.push(ending), fail() {} }
  const pair = await simulateService(service, { effects, limits: { timers: 3, channels: 1 } })
  const events = take(pair.connect().subscribe('changes'), 1)
  const changed = new Map([['b', { cents: 40 }]])
  await pair.call('remind', ['kept', 500])
  const codes = { promise: 'PROCESS_ASYNC', result: 'RESULT', effect: 'UNKNOWN_EFFECT' }
  for (const ending of Object.keys(endings).slice(0, -1)) {
    t.equal(
      await failureOf(pair.call('change', ending)),
      `${codes[ending] ?? 'HANDLER'} executed`,
      ending,
    )
  }
  t.same(await pair.call('change', 'declared').catch(({ data }) => data), changed, 'data is copied')
  t.equal(await failureOf(pair.call('changeInDone')), 'HANDLER executed')
  await pair.call('remind', ['throw', 1])
  pair.publish('topic', 'message')
  await pair.advance(600)
  for (const id of 'ab') {
    t.same([...pair.state(id).accounts], [...init().accounts])
    t.same(pair.state(id).fired, ['kept'])
  }

  pair.restart(pair.primary)
  t.same(await pair.call('change', 'none'), [changed, changed])
  await pair.advance(50)
  await pair.assertWhole()
  t.same(pair.state('a'), { accounts: changed, fired: ['kept', 'new'] })
  t.same(
    [await pair.run(events), notes, pair.delivered.map(({ channel }) => channel)],
    [['none'], ['none'], ['none']],
  )
})

t.test('invalid definitions are refused by their key', async (t) => {
  const run = () => {}
  for (const [key, more] of [
    ['atomic', { atomic: true, snapshot: run, restore: run }],
    ['atomic', { atomic: 'yes' }],
    ['effects', { effects: [] }],
    ['effects.a', { effects: { a: run } }],
    ['effects.a.run', { effects: { a: {} } }],
    ['effects.a.done', { effects: { a: { run, done: async () => {} } } }],
    ['effects.a.retries', { effects: { a: { run, retries: 1 } } }],
    ['effects.a.retry.attempts', { effects: { a: { run, retry: { attempts: 0 } } } }],
    ['effects.a.concurrency', { effects: { a: { run, concurrency: 1.5 } } }],
    ['errors.A.status', { errors: { A: { status: 200 } } }],
    ['events.a', { events: { a: run } }],
  ]) {
    t.throws(() => defineService({ init, commands: {}, ...more }), {
      code: 'ERR_HOTPAIR_CONFIG',
      key,
    })
  }
  await t.rejects(simulateService(service), { key: 'effects.note' }, 'an effect needs its stub')
})
