// suite: quick, alone
/**
 * `hotpair/testing` itself: the example passes, a broken application is detected, and a run depends
 * only on its seed.
 */

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { ConfigError } from '#lib/api/errors.js'
import type { Output } from '#lib/api/options.js'
import { Receivers } from '#lib/testing/clients.js'
import { type SimulatedApp, simulatePair } from '#lib/testing/index.js'
import { historyId } from '#lib/util/branded.js'

interface Sum {
  total: number
}

const adding: SimulatedApp<Sum> = {
  init: () => ({ total: 0 }),
  process(state, { data }, ctx) {
    state.total += data[0] ?? 0
    ctx.send(Buffer.from(String(state.total)))
  },
}

function texts(pair: { outputs(): readonly { readonly data: Uint8Array }[] }): readonly string[] {
  return pair.outputs().map(({ data }) => Buffer.from(data).toString())
}

t.test('the example passes', async (t) => {
  const path = fileURLToPath(new URL('../../examples/takeover-test.js', import.meta.url))
  // Not as a child of this runner, whose hooks it would inherit.
  const env = { PATH: process.env['PATH'] }
  const { status, stdout } = spawnSync(process.execPath, [path], { encoding: 'utf8', env })
  t.equal(status, 0, stdout)
  t.match(stdout, /pass 4\b/)
})

t.test('each output arrives once through deaths, partitions, hangs and a switchover', async (t) => {
  const pair = await simulatePair({ app: adding, seed: 3 })
  const faults = [
    () => pair.restart(pair.primary ?? 'a'),
    () => pair.hang(pair.primary ?? 'a', 800),
    () => pair.stop(pair.primary === 'a' ? 'b' : 'a', 300),
    () => pair.breakLink(),
    () => pair.switchover(),
    () => pair.close(pair.primary ?? 'a'),
  ]
  for (const fault of faults) {
    for (let i = 0; i < 20; i += 1) pair.feed(Uint8Array.of(1))
    await pair.advance(0.3)
    fault()
    for (let i = 0; i < 20; i += 1) pair.feed(Uint8Array.of(1), 'another')
    await pair.advance(100)
    for (const id of ['a', 'b'] as const) pair.start(id)
    await pair.advance(2_000)
    for (const id of ['a', 'b'] as const) pair.start(id)
    await pair.assertWhole()
  }
  t.same(
    texts(pair),
    Array.from({ length: 240 }, (_, i) => String(i + 1)),
  )
  t.ok(pair.isAccepted(120) && pair.isAccepted(120, 'another') && !pair.isAccepted(121))
  t.equal(pair.state('b')?.total, 240)
  t.ok(pair.events.some(({ event }) => event.type === 'switchover'))
})

t.test('after a partition heals there is one primary, and no outputs conflict', async (t) => {
  const pair = await simulatePair({ app: adding })
  const first = pair.primary
  pair.feed(Uint8Array.of(5))
  await pair.assertWhole()
  pair.cut(first)
  await pair.advance(40)
  pair.heal()
  await pair.assertWhole()
  t.equal(pair.primary, first, 'shorter than the window: nothing happens')
  t.same(texts(pair), ['5'])
})

/** Its state holds what each member has by itself. */
function diverging(): SimulatedApp<Sum> {
  let calls = 0
  return {
    init: () => ({ total: 0 }),
    process(state) {
      calls += 1
      state.total = calls
    },
  }
}

/** Says each input once, and keeps outside of its state which it has said. */
function forgetful(): SimulatedApp<Sum> {
  const said = new Set<number>()
  return {
    init: () => ({ total: 0 }),
    process(state, { data: [value = 0] }, ctx) {
      if (said.has(value)) return
      said.add(value)
      state.total += value
      ctx.send(Uint8Array.of(value))
    },
  }
}

t.test('data outside the state is lost with its process', async (t) => {
  const made: string[] = []
  const app = (member: string) => {
    made.push(member)
    return forgetful()
  }
  const pair = await simulatePair({ app })
  const say = async () => {
    for (let i = 0; i < 3; i += 1) pair.feed(Uint8Array.of(5))
    await pair.assertWhole()
  }
  await say()
  for (const id of ['a', 'b'] as const) {
    pair.restart(id)
    await pair.until(() => pair.isPaired)
  }
  await say()
  t.same(made, ['a', 'b', 'a', 'b'])
  t.equal(pair.outputs().length, 2, 'sent again by the member that forgot it')
  pair.install('b', { app, appVersion: '' })
  pair.restart('b')
  await pair.until(() => pair.isPaired)
  await t.rejects(say(), /differ/, 'one has forgotten it, the other has not')
})

t.test('a factory that throws starts no member', async (t) => {
  const pair = await simulatePair({ app: adding })
  const app = () => {
    throw new Error('no such file')
  }
  pair.kill('b')
  pair.install('b', { app, appVersion: '' })
  t.throws(() => pair.start('b'), /no such file/)
  t.equal(pair.role('b'), 'down')
  pair.install('b', { app: adding, appVersion: '' })
  pair.start('b')
  await pair.assertWhole()
})

t.test('a program that is not deterministic is found', async (t) => {
  const app = diverging()
  const pair = await simulatePair({ app: () => app })
  for (let i = 0; i < 10; i += 1) pair.feed(Uint8Array.of(1))
  const said = /states of a and b differ after frame 10\. Look for a clock.*DETERMINISM\.md/
  await t.rejects(pair.assertWhole(500), said)
  pair.install('b', { app, appVersion: 'not started yet' })
  await t.rejects(pair.assertWhole(500), said)
})

t.test('a divergence is reported even after a resync has hidden it', async (t) => {
  const app = diverging()
  const pair = await simulatePair({ app })
  for (let i = 0; i < 50; i += 1) pair.feed(Uint8Array.of(1))
  await pair.until(() => pair.faults.length > 0)
  await pair.until(() => pair.isPaired)
  t.same(pair.state('a'), pair.state('b'))
  const said = /reported: the states .* differ after frame 50.* Look for a clock.*DETERMINISM\.md/
  await t.rejects(pair.assertWhole(), said)
  await t.rejects(pair.assertWhole(), said, 'and stays found')
})

t.test('an output that the standby produces differently is detected', async (t) => {
  const app = (member: string): SimulatedApp<Sum> => ({
    init: () => ({ total: 0 }),
    process: (_state, _frame, ctx) => ctx.send(Buffer.from(member)),
  })
  const pair = await simulatePair({ app })
  for (let i = 0; i < 5; i += 1) pair.feed(Uint8Array.of(1))
  await pair.advance(200)
  t.ok(pair.faults.length > 0, 'the members report it')
  await t.rejects(pair.assertWhole(), /output 1 of channel "default", of frame 1, differs/)
})

t.test('a timeout of until() describes the pair', async (t) => {
  const pair = await simulatePair({ app: adding })
  pair.kill('a')
  pair.kill('b')
  pair.feed(Uint8Array.of(1))
  const said = /within 100 ms: at .* ms a is down .* b is down .* 1 inputs not accepted/
  await t.rejects(pair.assertWhole(100), said)
})

t.test('a run depends only on its seed', async (t) => {
  const run = async (seed: number) => {
    const pair = await simulatePair({ app: adding, seed })
    pair.feed(Uint8Array.of(1))
    pair.kill(pair.primary ?? 'a')
    await pair.until(() => pair.outputs().length === 1)
    const [output] = pair.outputs()
    return [pair.nowMs, output?.history, output?.epoch]
  }
  t.same(await run(5), await run(5))
  t.not(String(await run(5)), String(await run(6)))
})

t.test('invalid options are rejected', async (t) => {
  for (const wrong of [{ seed: 0.5 }, { windowMs: 10 }, { latencyMs: 0 }, { latencyMs: 90 }]) {
    await t.rejects(simulatePair({ app: adding, ...wrong }), ConfigError, JSON.stringify(wrong))
  }
  const process = () => {}
  for (const app of [undefined, () => {}, { process }, { init: process }]) {
    // As from JavaScript.
    const refused = { code: 'ERR_HOTPAIR_CONFIG', message: /^app must be, or return, an object/ }
    await t.rejects(simulatePair({ app: app as never }), refused, String(app))
  }
})

t.test('receivers detect gaps, conflicting outputs and unmarked repeats', async (t) => {
  const output = (number: number, text: string, isRepeat = false): Output => {
    const envelope = { pair: 'p', history: historyId('f'.repeat(32)), epoch: 1, firstOfEpoch: 1 }
    const data = Buffer.from(text)
    return { ...envelope, channel: 'c', number, digest: 0, data, frameNo: number, isRepeat }
  }
  const receivers = new Receivers()
  receivers.take(output(1, 'one'), 'a')
  receivers.take(output(1, 'one', true), 'b')
  receivers.refuse('c')
  t.notOk(receivers.take(output(2, 'two'), 'b'), 'refused')
  receivers.accept('c')
  t.same(receivers.violations, [], 'no violation so far')
  receivers.take(output(1, 'eins', true), 'b')
  receivers.take(output(1, 'one'), 'b')
  receivers.take(output(3, 'three'), 'b')
  t.same(receivers.violations, [
    "output 1 of 'c', sent by b, differs from the copy that a sent",
    "output 1 of 'c', sent by b, arrived again without being marked as a repeat",
    "output 3 of 'c', sent by b, arrived directly after output 1",
  ])
  t.same(
    receivers.stream('c').map(({ number }) => number),
    [1, 3],
  )
  t.equal(receivers.delivered.length, 5)
})

t.test(
  "a connector's stream survives any fault at its start, and outlasts other sources",
  async (t) => {
    const app = {
      init: () => ({}),
      process(_state, { topic, data, isRetained, headers }, ctx) {
        if (topic !== undefined)
          ctx.send(Buffer.from(`${topic} ${Buffer.from(data)} ${headers?.Id ?? isRetained}`))
      },
    }
    const faults = {
      kill: (pair) => pair.restart(pair.primary),
      stop: (pair) => pair.stop(pair.primary, 300),
      switchover: (pair) => pair.switchover(),
    }
    for (const [name, fault] of Object.entries(faults)) {
      for (const delayMs of [0, 0.1, 0.3, 1]) {
        const pair = await simulatePair({ app, limits: { sources: 2 } })
        pair.publish('tanks/1', 'first', { isRetained: true })
        pair.publish('tanks/2', 'second', { headers: { Id: '7' } })
        await pair.advance(delayMs)
        fault(pair)
        for (const source of ['x', 'y', 'z']) pair.feed('other', source)
        pair.publish('tanks/1', 'third')
        await pair.advance(500)
        await pair.assertWhole()
        const expected = ['tanks/1 first true', 'tanks/2 second 7', 'tanks/1 third false']
        t.strictSame(texts(pair), expected, `${name} after ${delayMs} ms`)
      }
    }
  },
)
