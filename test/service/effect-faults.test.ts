/** One bad effect, caller or timer on a simulated pair: it must harm only itself. */

import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { CrashWatch } from '#lib/service/gateway/effects/crash-watch.js'
import { failureOf } from './support.js'

const never = () => new Promise(() => {})

async function start(run, { settings = {}, limits = {} } = {}) {
  const effect = { run() {}, done: (done, id) => done.push(id), ...settings }
  /** Starts up to `count` effects, and returns how many fitted. */
  const add = (_done, [name, id, count = 1], ctx): number => {
    let at = 0
    try {
      for (; at < count; at += 1) ctx.start(name, id)
    } catch (error) {
      if (at === 0) throw error
    }
    return at
  }
  const service = {
    atomic: true,
    limits,
    init: () => [],
    commands: { add, later: (_done, args, ctx) => ctx.setTimer('add', 0, args) },
    onTimer: (done, { value }, ctx) => add(done, value, ctx),
    effects: { mail: effect, pay: effect },
  }
  const pair = await simulateService(service, { effects: { mail: run, pay: run } })
  return {
    pair,
    add: (caller, ...args) => pair.run(pair.connect({ caller }).call('add', args)),
    parked: () => pair.faults.filter(({ error }) => error.code === 'ERR_HOTPAIR_EFFECT_PARKED'),
  }
}

for (const [when, fault, fatalAttempt, isLate] of [
  ['crashes', 'restart', 1, false],
  ['hangs', 'hang', 1, false],
  ['crashes at its second attempt', 'restart', 2, false],
  ['crashes after it has failed', 'restart', 1, true],
]) {
  t.test(`an effect that ${when} is parked, and those beside it end`, async (t) => {
    let crashes = 0
    const run = async (id, { sleep, member, attempt }) => {
      if (id !== 'bad') return sleep(1_500)
      if (attempt === fatalAttempt) {
        // Without storage, the state needs a standby.
        sleep(900).then(() => ++crashes && pair[fault](member, 700))
      }
      return isLate || attempt < fatalAttempt ? Promise.reject(new Error('no')) : never()
    }
    const { pair, add, parked } = await start(run)
    for (const id of ['before', 'bad', 'after']) await add('ann', 'mail', id)
    await pair.until(() => parked().length > 0, 60_000)
    await pair.until(() => pair.isPaired && pair.state('a').length === 2, 60_000)
    pair.restart(pair.primary)
    await pair.until(() => parked().length === 2)
    t.same([crashes, pair.state(pair.primary).toSorted()], [5, ['after', 'before']])
    t.match(parked()[0].error.message, /effect "mail" with key/)
  })
}

t.test(
  'after the kill of a hung peer, suspects wait for a standby, but not for ever',
  async (t) => {
    for (const [pairedAt, expected] of [
      [3_000, 3_000],
      [60_000, 10_000],
    ]) {
      let [now, releasedAt] = [0, 0]
      const timers: [ms: number, fire: () => void][] = []
      const clock = { now: () => now, wall: () => now, setTimer: (...timer) => timers.push(timer) }
      const watch = new CrashWatch({ clock })
      watch.awaitStandby(() => now >= pairedAt)
      t.ok(watch.hold(watch.inherit('key', { isPlanned: false }, 1), () => (releasedAt = now)))
      for (const [ms, fire] of timers) {
        now += ms
        fire()
      }
      t.equal(releasedAt, expected)
    }
  },
)

t.test("the last hold depends on the primary's lifetime, and not on the downtime", async (t) => {
  let attempts = 0
  const { pair, add } = await start(() => ++attempts && never(), {
    settings: { timeoutMs: 600_000 },
  })
  await add('ann', 'pay', 1)
  for (let count = 1; count <= 4; count += 1) {
    await pair.until(() => pair.isPaired && attempts === count)
    if (count < 4) pair.restart(pair.primary)
  }
  await pair.advance(6_000)
  const [{ note }] = pair.wholeState(pair.primary).tables.effects.pending.values()
  const delays = []
  const setTimer = (ms) => void delays.push(ms)
  const clock = { now: () => 0, wall: () => note.since + 86_400_000, defer() {}, setTimer }
  const watch = new CrashWatch({ clock })
  watch.hold(watch.inherit('key', { note, isPlanned: false }, 600_000), () => {})
  t.ok(delays[0] >= 2 * 8_000 && delays[0] <= 3 * 8_100, `${delays} ms after a life of 8 s`)
})

t.test('repeated kills and handovers park no innocent effect', async (t) => {
  for (const [fault, periodMs] of [
    ['restart', 600],
    ['restart', 6_000],
    ['switchover', 0],
    ['close', 0],
  ]) {
    let [runs, isUp] = [0, false]
    const { pair, add, parked } = await start(() => (++runs && isUp) || never())
    await add('ann', 'pay', 1)
    for (let count = 0; count < 7; count += 1) {
      await pair.advance(periodMs)
      await pair.until(() => pair.isPaired && (periodMs > 0 || runs > count), 1_500)
      const { primary } = pair
      pair[fault](fault === 'switchover' ? undefined : primary)
      isUp = count === 6
      await pair.advance(100)
      pair.start(primary)
    }
    await pair.until(() => pair.isPaired && pair.state('a').length === 1, 20_000)
    t.same(parked(), [], `${fault} every ${periodMs} ms`)
  }
})

for (const limits of [{ effects: 200 }, { effectBytes: 20_000 }]) {
  t.test(`no caller, effect or timer uses up limits.${Object.keys(limits)}`, async (t) => {
    const { pair, add } = await start(never, { limits })
    const text = 'x'.repeat(95)
    t.equal(await add('bob', 'mail', text, 999), 200, 'one may have the whole limit')
    t.equal(await failureOf(add('bob', 'mail', text)), 'EFFECTS_FULL not-executed')
    await pair.call('later', ['mail', text, 999])
    t.equal(await add('bob', 'pay', text, 999), 11)
    t.equal(await add('ann', 'mail', text), 1)
    // The new standby derives the shares from its snapshot.
    pair.restart(pair.primary)
    await pair.until(() => pair.isPaired)
    for (let no = 0; no < 8; no += 1) await failureOf(add(`no${no}`, 'mail', text, 999))
    t.equal(await failureOf(add('eve', 'mail', text)), 'EFFECTS_FULL not-executed')
    t.equal(await add('eve', 'pay', text), 1)
    await pair.advance(10)
    t.same(pair.wholeState('a').tables.effects, pair.wholeState('b').tables.effects)
  })
}

t.test('callers take turns', async (t) => {
  const { pair, add } = await start((_id, { sleep }) => sleep(50), { settings: { concurrency: 1 } })
  await add('bob', 'mail', 'b', 5)
  await add('ann', 'mail', 'a', 2)
  await pair.assertWhole()
  t.equal(pair.state('a').join(''), 'bbababb')
})

t.test('a timer outlasts a handler that throws', async (t) => {
  for (const [mode, order, survives] of [
    ['atomic', 'first', true],
    ['atomic', 'last', false],
    ['strict', 'last', true],
    ['strict', 'cleared', false],
  ]) {
    const pair = await simulateService({
      [mode]: true,
      init: () => ({ ticks: 0, isBroken: true }),
      commands: {
        begin: (_state, _args, ctx) => ctx.setTimer('sweep', 0, 1),
        repair: (state) => (state.isBroken = false),
      },
      onTimer(state, { name, value }, ctx) {
        state.ticks += value
        if (order === 'first' && state.ticks < 3) ctx.setTimer(name, 0, value)
        if (order === 'cleared') ctx.clearTimer(name)
        if (state.isBroken) ctx.setTimer('undone', 0, 100)
        if (state.isBroken) throw new Error('broken')
        if (state.ticks < 3) ctx.setTimer(name, 0, value)
      },
    })
    await pair.call('begin')
    await pair.advance(350)
    t.ok(pair.faults.length <= 6, 'it backs off')
    t.match(pair.faults[0].error.message, 'timer "sweep"')
    pair.restart(pair.primary)
    await pair.call('repair')
    await pair.advance(1_000)
    await pair.assertWhole()
    t.equal(pair.state('a').ticks, survives ? 3 : 0, `${mode}, ${order}`)
    t.notOk(pair.wholeState('a').tables.failedTimers?.size)
  }
})
