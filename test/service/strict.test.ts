// suite: quick, alone
/** `strict` services: what the option turns on, what overrides it, and how it is deployed. */

import { spawnSync } from 'node:child_process'
import { Console } from 'node:console'
import { getRandomValues, randomBytes, randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { Writable } from 'node:stream'
import { defineService } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { loadAppModule } from '#lib/service/app-module.js'
import { failureOf, openServers } from './support.js'

class Money {
  cents = 1
}

const init = () => ({
  count: 0,
  list: [{}],
  map: new Map([['a', {}]]),
  set: new Set(),
  date: new Date(0),
  pattern: /a/g,
  bytes: Buffer.alloc(8),
})

/** A service whose command, timer and `done` count, and then call `changes[index]`. */
function serviceOf(changes, options = {}) {
  const run = (state, index) => {
    state.count += 1
    changes[index](state)
  }
  return defineService({
    strict: true,
    init,
    commands: {
      run,
      later: (_state, index, ctx) => ctx.setTimer('run', 1, index),
      start: (_state, index, ctx) => ctx.start('run', index),
    },
    onTimer: (state, { value }) => run(state, value),
    effects: { run: { run() {}, done: run } },
    ...options,
  })
}

const simulate = (service, options) =>
  simulateService(service, { effects: { run() {} }, ...options })
const put = (make) => (state) => Object.assign(state, { x: make(state) })
const storeMoney = put(() => new Money())
const codesOf = (pair) => [...new Set(pair.faults.map(({ error }) => error.code))]

// First, because the globals stay replaced once a strict service has run.
t.test('references that a loaded module has saved are replicated', async (t) => {
  const folder = t.testdir({
    'app.mjs': `import crypto from 'node:crypto'
      const saved = [Math.random, Date.now, crypto.randomUUID]
      const draw = (state) => state.push(saved.map((each) => each()))
      export const service = { strict: true, init: () => [], commands: { draw } }`,
  })
  const pair = await simulateService((await loadAppModule(`${folder}/app.mjs`)).service)
  await pair.call('draw')
  await pair.assertWhole()
  t.strictSame(codesOf(pair), [])
})

t.test('storing what cannot be transferred fails with its path, and is undone', async (t) => {
  const chain = () => Array.from({ length: 5_000 }).reduce((next) => ({ next }), {})
  const refused = [
    ['state.x', storeMoney],
    ['state.x', put(() => () => {})],
    ['state.x', put(() => Promise.resolve())],
    ['state.x', put(() => new WeakMap())],
    ['state.x', put(() => new Proxy({}, {}))],
    ['state.x', put(() => new URL('a:b'))],
    ['state.x', put(() => new (class extends Map {})())],
    ['state.x', put(() => Object.create({ inherited: 1 }))],
    ['state.x', put((state) => state.map.keys())],
    ['state.x', put((state) => state.bytes.subarray(2))],
    ['state.x', put(chain)],
    ['state.x.a[1]', put(() => ({ a: [0, Symbol('a')] }))],
    ['state.x.a', put((state) => Object.freeze({ a: new Money(), list: state.list }))],
    ['state.x.code', put(() => Object.assign(new Error(), { code: 1 }))],
    ['state.list[1].price', (state) => state.list.push({ price: new Money() })],
    ['state.list[0].a', (state) => Object.defineProperty(state.list[0], 'a', { get: () => 1 })],
    ['state.list[0]', (state) => Object.setPrototypeOf(state.list[0], Money.prototype)],
    ['state.map.b', (state) => state.map.delete('a') && state.map.set('b', new Money())],
    ['state.set[…]', (state) => state.set.add(new Money())],
    ['state.date.zone', (state) => Object.assign(state.date, { zone: 1 })],
    ['state.pattern', (state) => state.pattern.test('a')],
    ['state[…].x', (state) => storeMoney(state.list.pop())],
  ]
  const pair = await simulate(serviceOf(refused.map(([, change]) => change)))
  for (const [index, [path]] of refused.entries()) {
    const { code, message = '' } = (await pair.call('run', index).catch((error) => error)) ?? {}
    t.strictSame([code, /state\S+/.exec(message)?.[0]], ['ERR_HOTPAIR_STATE', path])
  }
  t.equal(await failureOf(pair.call('start', 0)), 'STATE executed')
  await pair.call('later', 0)
  await pair.advance(50)
  t.equal(pair.faults.at(-1).error.cause.code, 'ERR_HOTPAIR_STATE')
  pair.restart(pair.primary)
  await pair.assertWhole()
  t.strictSame([pair.state('a'), pair.state('b')], [init(), init()])
})

t.test('plain data passes, as does a value that is gone when the handler ends', async (t) => {
  const changes = [
    put(init),
    put((state) => [state, state.bytes, state.date, 1n, Object('a'), Object.create(null)]),
    put((state) => Object.freeze({ list: state.list, error: new TypeError('a', { cause: {} }) })),
    put(() => [Buffer.from('a'), Buffer.from('b'), new Float64Array(99), 'a'.match(/(?<a>a)/)]),
    put(() => Array.from({ length: 5_000 }, () => ({}))),
    (state) => Object.assign(state, { bytes: state.bytes.subarray(1) }),
    (state) => delete storeMoney(state).x,
    (state) => put(({ x }) => x.cents)(storeMoney(state)),
    (state) => state.map.set('b', () => {}).delete('b'),
    (state) => Object.freeze(state.list),
    put(() => [Date.now(), new Date(), Math.random(), randomUUID(), crypto.randomUUID()]),
  ]
  const pair = await simulate(serviceOf(changes))
  for (const index of changes.keys()) await pair.call('run', index)
  await pair.assertWhole()
  t.strictSame(codesOf(pair), [])
})

t.test('other nondeterministic calls are reported once, and logging is not', async (t) => {
  const log = new Console(new Writable({ write: (_chunk, _encoding, done) => setImmediate(done) }))
  const calls = {
    'crypto.randomBytes()': () => randomBytes(1),
    'crypto.getRandomValues()': () => getRandomValues(new Uint8Array(1)),
    'performance.now()': () => performance.now(),
    'fs.existsSync()': () => existsSync('prices.json'),
    'os.hostname()': () => hostname(),
  }
  const changes = [...Object.values(calls), (state) => log.log(state)]
  const service = serviceOf(changes)
  const { primary } = await openServers(t, service)
  const pair = await simulate(service)
  for (const index of changes.keys()) {
    for (const name of ['run', 'start'])
      for (const each of [primary, pair]) await each.call(name, index)
  }
  const simulated = pair.faults.filter(({ member }) => member === 'a').map(({ error }) => error)
  for (const faults of [primary.faults, simulated]) {
    t.strictSame(
      faults.map(({ code, message }) => [code, /called (\S+),/.exec(message)?.[1]]),
      Object.keys(calls).map((call) => ['ERR_HOTPAIR_NONDETERMINISM', call]),
    )
  }
})

t.test('explicit options override strict', async (t) => {
  const changes = [() => JSON.parse('{'), () => Math.random(), storeMoney]
  const converted = { snapshot: ({ count }) => ({ count }), restore: (data) => data }
  for (const options of [{ atomic: false }, converted]) {
    const pair = await simulate(serviceOf(changes, options))
    await failureOf(pair.call('run', 0))
    await pair.call('run', 2)
    t.equal(pair.state(pair.primary).count, 2)
  }
  for (const [trap, codes] of [
    [undefined, ['ERR_HOTPAIR_NONDETERMINISM']],
    ['off', []],
  ]) {
    const pair = await simulate(serviceOf(changes, { replicateGlobals: false }), { trap })
    await pair.call('run', 1)
    t.strictSame(codesOf(pair), codes)
  }
  t.throws(() => serviceOf([], { strict: 'yes' }), { code: 'ERR_HOTPAIR_CONFIG' })
})

t.test('strict is turned on one member at a time', async (t) => {
  const changes = [() => {}, storeMoney]
  const pair = await simulate(serviceOf(changes, { strict: false }))
  for (const id of ['b', 'a']) {
    pair.install(id, { service: serviceOf(changes) })
    pair.restart(id)
    await pair.until(() => pair.isPaired)
    await pair.call('run', 0)
  }
  t.equal(await failureOf(pair.call('run', 1)), 'STATE executed')
  await pair.assertWhole()
  t.equal(pair.state('a').count, 2)
})

t.test('a late change of the state does not end the process, but another error does', async (t) => {
  const program = `
    import { simulateService } from '${import.meta.resolve('hotpair/testing')}'
    const commands = {
      late(state, _args, ctx) {
        setImmediate(() => ctx.publish('late'))
        setImmediate(() => state.push(1))
        Promise.resolve().then(() => state.push(2))
      },
      other(state) {
        Promise.resolve().then(() => state.push(3))
        Promise.reject(new Error('unrelated'))
      },
    }
    const pair = await simulateService({ strict: true, init: () => [], commands })
    const warned = new Promise((resolve) => process.once('warning', resolve))
    for (const name of Object.keys(commands)) {
      await pair.call(name)
      await warned
      await new Promise(setImmediate)
      console.log(name, pair.state('a').length)
    }`
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    env: {},
  })
  t.equal(String(stdout), 'late 0\n')
  t.match(String(stderr), /ERR_HOTPAIR_NONDETERMINISM.*unrelated/s)
})

t.test("a standby that has diverged answers its own calls with the primary's state", async (t) => {
  const service = defineService({
    strict: true,
    init: () => ({ id: '' }),
    commands: { draw: (state) => Object.assign(state, { id: randomBytes(8).toString('hex') }).id },
    queries: { id: ({ id }) => id },
  })
  const { primary, standby } = await openServers(t, service)
  const diverged = new Promise((resolve) => {
    standby.member.on('fault', ({ error }) => error.code === 'ERR_HOTPAIR_DIVERGED' && resolve())
  })
  const id = await primary.call('draw')
  await diverged
  t.equal(await standby.query('id'), id)
})
