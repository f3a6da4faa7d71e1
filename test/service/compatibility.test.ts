/** Services without `strict`, as they were written for 0.3.0, on a simulated pair. */

import { defineService } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { failureOf } from './support.js'

/** As libraries copy, such as rfdc and es-toolkit. */
const copyOf = (bytes) => (ArrayBuffer.isView(bytes) ? bytes.slice() : { ...bytes })

function record(state, args, ctx) {
  state.bytes[0] += args.steps.pop()
  ctx.start('count')
  try {
    state.copies.push(copyOf(state.bytes))
  } catch (error) {
    if (!args.isCaught) throw error
  }
  if (args.fails) throw new Error('no')
}

const sensor = {
  atomic: true,
  init: () => ({ bytes: new Float64Array(2_100), copies: [], effects: 0 }),
  commands: {
    record,
    timer: (_state, args, ctx) => ctx.setTimer('record', 0, args),
    effect: (_state, args, ctx) => void ctx.start('record', args),
  },
  onTimer: (state, { value }, ctx) => record(state, value, ctx),
  effects: {
    count: { run() {}, done: (state) => ++state.effects },
    record: { run() {}, done: (state, args, _result, ctx) => record(state, args, ctx) },
  },
}
const effects = { count() {}, record() {} }

t.test("a library's copy of large binary data is right, and the handler counts once", async (t) => {
  const pair = await simulateService(sensor, { effects })
  for (const name of ['record', 'timer', 'effect'])
    for (const isCaught of [false, true]) await pair.call(name, { steps: [100, 1], isCaught })
  t.equal(await failureOf(pair.call('record', { steps: [9], fails: true })), 'HANDLER executed')
  await pair.assertWhole()
  for (const id of ['a', 'b']) {
    const { bytes, copies, effects } = pair.state(id)
    const firsts = copies.map((copy) => copy instanceof Float64Array && copy[0])
    t.strictSame([bytes[0], firsts, effects], [6, [1, 2, 3, 4, 5, 6], 6])
  }
  t.same(pair.faults, [])

  const strict = await simulateService({ ...sensor, strict: true }, { effects })
  t.equal(await failureOf(strict.call('record', { steps: [1] })), 'HANDLER executed')
})

t.test('the fault of a kept timer names the option, whose deployment ends it', async (t) => {
  const poller = {
    atomic: true,
    init: () => ({}),
    commands: {
      begin: (_state, _args, ctx) => ctx.setTimer('poll', 100),
      all: (_state, _args, ctx) => new Map([['key', 1]]).forEach(ctx.start.bind(ctx, 'count')),
    },
    onTimer(_state, { name }, ctx) {
      ctx.setTimer(name, 100)
      throw new Error('gone')
    },
    effects: { count: { run() {} } },
  }
  const pair = await simulateService(poller, { effects: { count() {} } })
  const goesOnFailing = async () => {
    await pair.advance(1_100)
    const count = pair.faults.length
    await pair.advance(1_100)
    return pair.faults.length > count
  }
  await pair.call('begin')
  t.ok(await goesOnFailing())
  t.match(pair.faults[0].error.message, "compatibility: '0.3'")
  await t.rejects(pair.call('all'), { message: /compatibility: '0.3'/ })

  const standby = pair.primary === 'a' ? 'b' : 'a'
  pair.install(standby, { service: { ...poller, compatibility: '0.3' } })
  pair.restart(standby)
  await pair.until(() => pair.isPaired)
  t.ok(await goesOnFailing(), "both follow the primary's option")
  pair.switchover()
  t.notOk(await goesOnFailing())
  await pair.call('all')
  t.ok(pair.isPaired)
  t.notMatch(pair.faults.map(({ error }) => error.code).join(), 'DIFFER')

  pair.switchover()
  await pair.until(() => pair.primary !== standby && pair.isPaired)
  await pair.call('begin')
  t.ok(await goesOnFailing(), 'after a rollback')
})

for (const [title, option, lastMs, isParked] of [
  ['five kills early in its attempts park an effect', {}, 200, true],
  ['they do not with compatibility', { compatibility: '0.3' }, 200, false],
  ['nor if the last attempt far outlasts the one before', {}, 6_000, false],
  ['unless the service is strict', { strict: true }, 6_000, true],
]) {
  t.test(title, async (t) => {
    let attempts = 0
    const service = {
      ...option,
      init: () => ({ ended: 0 }),
      commands: { begin: (_state, _args, ctx) => void ctx.start('upload') },
      effects: { upload: { run() {}, done: (state) => ++state.ended } },
    }
    const upload = (_args, { sleep }) => sleep(++attempts <= 5 ? 9_000 : 0)
    const options = { heartbeatMs: 100, windowMs: 500, effects: { upload } }
    const pair = await simulateService(service, options)
    await pair.call('begin')
    for (let kill = 1; kill <= 5; kill += 1) {
      await pair.until(() => attempts === kill && pair.isPaired, 30_000)
      await pair.advance(kill === 5 ? lastMs : 200)
      pair.restart(pair.primary)
    }
    const fault = () => pair.faults.find(({ error }) => error.code === 'ERR_HOTPAIR_EFFECT_PARKED')
    await pair.until(() => fault() || pair.state('a')?.ended === 1, 60_000)
    t.equal(fault() !== undefined, isParked)
    if (isParked) t.equal(fault().error.message.includes('compatibility'), !option.strict)
  })
}

t.test('a wrong use of the option is refused', async (t) => {
  for (const more of [
    { compatibility: 0.3 },
    { compatibility: '0.3.0' },
    { strict: true },
    { init: undefined, tables: { rows: {} } },
  ]) {
    const service = { init: () => ({}), commands: {}, compatibility: '0.3', ...more }
    t.throws(() => defineService(service), { code: 'ERR_HOTPAIR_CONFIG', message: /compatibility/ })
  }
})
