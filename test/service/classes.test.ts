/** Instances of `classes` in handlers, transfers, storage and deployments. */

import { join } from 'node:path'
import { deserialize } from 'node:v8'
import { defineService, event, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { programOf } from '#lib/api/program.js'
import { SlicedDigest } from '#lib/server/inspect/sliced-digest.js'
import { createMachine } from '#lib/server/machine/create.js'
import { appOf } from '#lib/service/app.js'
import { parseService } from '#lib/service/definition.js'
import { failureOf, openAlone, take } from './support.js'

class Box {
  #value
  constructor(value) {
    this.#value = value
  }
  get value() {
    return this.#value
  }
  set value(value) {
    this.#value = value
  }
}

class Account {
  balance = new Box(0)
  entries: number[] = []
  add(cents: number) {
    this.entries.push(cents)
    this.balance = new Box(this.balance.value + cents)
    return this
  }
  get next() {
    return this.entries.push(0)
  }
  set next(cents) {
    this.add(cents)
  }
}
class Savings extends Account {}

const box = { type: Box, encode: ({ value }) => value, decode: (value) => new Box(value) }
const classes = { Account, Savings, Box: box }
const bankWith = (changes = {}) => ({
  strict: true,
  classes,
  init: () => ({ main: new Account(), all: new Map() }),
  commands: {
    add: ({ main }, cents) => main.add(cents),
    open: ({ all }) => void all.set(1, new Savings()),
  },
  ...changes,
})
const appWith = (changes = {}) => appOf(parseService(bankWith(changes)))
const standbyOf = (pair) => (pair.primary === 'a' ? 'b' : 'a')
const stored = (state) => appWith().snapshot({ state }).state

async function restartBoth(pair, service = undefined) {
  for (const id of [standbyOf(pair), pair.primary]) {
    if (service) pair.install(id, { service })
    pair.restart(id)
    await pair.assertWhole()
  }
}

t.test(
  'a transfer keeps classes, shared references, cycles, keys and frozen objects',
  async (t) => {
    const build = (state, forged) => {
      const savings = Object.assign(new Savings().add(5), { owner: state })
      state.all.set(savings, new Set([state.main, savings.balance]))
      state.frozen = Object.freeze(Object.assign(new Account(), { of: state.main }))
      state.nested = new Box([new Box(new Date(5)), new Account()])
      state.plain = [forged, Object.create(null), new RangeError('x', { cause: savings })]
    }
    const pair = await simulateService(bankWith({ commands: { build } }))
    const forged = { $class: 'Box', $value: 1, $$class: 2 }
    await pair.call('build', forged)
    await restartBoth(pair)
    const state = pair.state('a')
    const [[savings, set]] = state.all
    t.ok(savings instanceof Savings && savings.owner === state && savings.balance.value === 5)
    t.ok(set.has(state.main) && set.has(savings.balance))
    t.ok(Object.isFrozen(state.frozen) && state.frozen.of === state.main)
    t.strictSame([state.nested.value[0].value, state.nested.value[1]], [new Date(5), new Account()])
    t.strictSame([state.plain[0], Object.getPrototypeOf(state.plain[1])], [forged, null])
    t.ok(state.plain[2] instanceof RangeError && state.plain[2].cause === savings)
    t.same(pair.faults, [])
  },
)

t.test('a failed command and a query leave public and private fields as they were', async (t) => {
  const changes = {
    method: ({ main }) => main.add(1),
    getter: ({ main }) => main.next,
    setter: ({ main }) => Object.assign(main, { next: 3 }),
    hidden: ({ main }) => main.balance.value++,
    inFrozen: ({ frozen }) => frozen.list.value.push(1),
    inKey: ({ all }) => [...all.keys()][0].value++,
  }
  const init = () => {
    const main = new Account()
    const frozen = Object.freeze({ list: new Box([]) })
    return { main, frozen, all: new Map().set(main.balance, 1).set(2, frozen) }
  }
  const fail = (state, name) => {
    changes[name](state)
    throw new Error('no')
  }
  const pair = await simulateService(bankWith({ init, commands: { fail }, queries: changes }))
  for (const name of Object.keys(changes)) {
    t.equal(await failureOf(pair.call('fail', name)), 'HANDLER executed')
    t.equal(await failureOf(pair.query(name)), 'STATE executed')
    const state = pair.state(pair.primary)
    t.strictSame(stored(state), stored(init()), name)
    t.ok(state.all.has(state.main.balance) && state.all.get(2) === state.frozen)
  }
  await pair.assertWhole()
})

t.test(
  'a command fails if it stores what could not be restored, also without strict',
  async (t) => {
    const faulty = {
      type: Box,
      encode: ({ value }) => (value === 'encode' ? null.x : (value?.slice?.() ?? value)),
      decode: (value) =>
        value === 'decode'
          ? null.x
          : value === 'plain'
            ? {}
            : new Box(value === 'lossy' ? 0 : value),
    }
    const cases = [
      [() => new (class Sub extends Account {})(), /state\.x .* Sub.*classes/],
      [() => Object.assign(new Account(), { f() {} }), /state\.x\.f .*encode/],
      [() => new Box('encode'), /Box\.encode\(\) threw/],
      [() => new Box('decode'), /Box\.decode\(\) threw/],
      [() => new Box('plain'), /must return an instance/],
      [() => new Box('lossy'), /does not restore/],
      [() => new Box(undefined), /synchronously/],
      [() => new Box([new URL('a:b')]), /URL/],
      [({ main }) => new Box(main), /ctx\.clone/],
      [({ main }) => new Box(main.entries), /ctx\.clone/],
      [(state) => new Box(Object.assign(state, { y: {} }).y), /ctx\.clone/],
      [
        ({ main }) => void Object.assign(main.balance, { value: main.balance }),
        /state\.main\.balance .*cycle/,
      ],
    ]
    const commands = {
      put: (state, at) => void Object.assign(state, { x: cases[at][0](state) }),
      later: (_state, _, ctx) => ctx.setTimer('t', 1, new Box('decode')),
      copy: (state, _, ctx) => (state.x = new Box(ctx.clone(state.main).add(1))),
    }
    const service = bankWith({
      strict: false,
      classes: { Account, Box: faulty },
      commands,
      onTimer() {},
    })
    const pair = await simulateService(service)
    for (const [at, [, message]] of cases.entries())
      await t.rejects(pair.call('put', at), { code: 'ERR_HOTPAIR_STATE', message })
    t.strictSame(stored(pair.state(pair.primary)), stored(service.init()))
    await t.rejects(pair.call('later'), /decode\(\) threw/)
    t.same(await pair.call('copy'), { balance: 1, entries: [1] })
    await restartBoth(pair)
  },
)

t.test('clients get plain data, and timers and effects get instances', async (t) => {
  class User {
    password = 'secret'
    toJSON() {
      return new Map([['shown', new Box(1)]])
    }
  }
  const pair = await simulateService(
    bankWith({
      classes: { ...classes, User },
      events: { added: event() },
      commands: {
        user: () => new User(),
        later: ({ main }, _, ctx) => ctx.setTimer('t', 3_000, main),
        pay: (_state, cents, ctx) => ctx.start('pay', new Box(cents)),
      },
      onTimer: (_state, { value }, ctx) => ctx.publish('added', value.add(2)),
      effects: {
        pay: {
          run() {},
          done: (_state, { value }, result) => result.value.add(value),
        },
      },
    }),
    { effects: { pay: ({ value }) => new Account().add(value) } },
  )
  t.strictSame(await pair.call('user'), new Map([['shown', 1]]))
  t.strictSame(await pair.call('pay', 3), { balance: 6, entries: [3, 3] })
  t.equal(await failureOf(pair.call('pay', new Box(1))), 'ARGUMENTS not-executed')
  await pair.call('later')
  await restartBoth(pair)
  const events = take(pair.connect().subscribe('added'), 1)
  t.strictSame(await pair.run(events), [{ balance: 2, entries: [2] }])
})

t.test('members that differ in a private field or a class are found', async (t) => {
  for (const change of [
    ({ main }) => main.balance.value++,
    ({ main }) => Object.setPrototypeOf(main, Savings.prototype),
  ]) {
    const pair = await simulateService(bankWith())
    change(pair.state(standbyOf(pair)))
    await pair.call('open')
    await pair.until(() => pair.faults.length > 0)
    t.equal(pair.faults[0].error.code, 'ERR_HOTPAIR_DIVERGED')
  }
})

t.test('a digest in slices compares instances by value, however they are shared', async (t) => {
  const { instances } = programOf(appWith()).classes
  const large = (last) => [...Array(2_000).keys(), new Box([...Array(500).keys(), last])]
  const matches = (state) => {
    const [one, other] = [Array(2).fill(large(0)), state].map(
      (each) => new SlicedDigest(each, instances),
    )
    while (!one.isComplete) if (one.advance(100) !== other.advance(100, one.repeats)) return false
    return true
  }
  t.same(
    [
      [0, 0],
      [1, 0],
      [0, 1],
    ].map((lasts) => matches(lasts.map(large))),
    [true, false, false],
  )
})

t.test('code that cannot restore an instance does not join, and the primary goes on', async (t) => {
  const { Savings: _, ...fewer } = classes
  class Wider extends Account {
    limit = 1
  }
  const later = (_state, _args, ctx) => ctx.setTimer('t', 1e9, new Wider())
  const base = bankWith({ classes: { ...classes, Wider }, onTimer() {} })
  const pair = await simulateService({ ...base, commands: { ...base.commands, later } })
  for (const [command, changes, message] of [
    ['open', { classes: fewer }, /Savings .* not in/],
    ['open', { classes: undefined }, /Account .* not in/],
    ['open', { classes: { ...classes, Savings: { ...box, type: Savings } } }, /without encode/],
    [
      'open',
      { classes: { ...classes, Box: { ...box, decode: () => null.x } } },
      /decode\(\) threw/,
    ],
    ['open', { classes: fewer, version: '2', migrate: (state) => state }, /still holds .* Savings/],
    [
      'open',
      { classes: { ...classes, Account: Wider }, init: () => ({ main: new Wider() }) },
      /main\.limit/,
    ],
    ['later', {}, /timer "t" .* Wider/],
  ]) {
    await pair.call(command)
    const [id, { length }] = [standbyOf(pair), pair.faults]
    pair.install(id, { service: bankWith(changes) })
    pair.restart(id)
    await pair.until(() => pair.faults.length > length)
    t.match(pair.faults.at(-1).error, { code: 'ERR_HOTPAIR_MIGRATE', message })
  }
  t.same(await pair.call('add', 1), { balance: 1, entries: [1] })
})

t.test('a class is added, renamed and removed in deployments', async (t) => {
  const init = () => ({ all: new Map() })
  const pair = await simulateService(bankWith({ init, classes: undefined }))
  await restartBoth(pair, bankWith({ init }))
  await pair.call('open')
  await restartBoth(pair, bankWith({ init, classes: { Deposit: Savings, ...classes } }))
  const migrate = ({ all }) => ({ was: all.get(1).$class, balance: all.get(1).balance })
  await restartBoth(pair, bankWith({ init, classes: { Box: box }, version: '2', migrate }))
  t.same([pair.state('a').was, pair.state('a').balance.value], ['Deposit', 0])
})

t.test('instances survive a restart from storage, and move into tables', async (t) => {
  const options = { storage: { folder: join(t.testdir(), 'a') }, onLoss: 'go' }
  for (const balance of [1, 2]) {
    const server = await openAlone(t, bankWith(), options)
    t.match(await server.call('add', 1), { balance })
    await server.close()
  }
  const service = {
    version: '2',
    tables: { balances: table() },
    migrate: ({ main }, _, { balances }) => void balances.set('main', main.balance.$value),
    commands: { get: ({ balances }) => balances.get('main') },
  }
  const server = await openAlone(t, service, options)
  t.equal(await server.call('get'), 2)
  await server.close()
})

t.test('the stored form has a version, which a state without instances lacks', async (t) => {
  const { snapshot, restore } = appWith()
  const data = snapshot({ state: new Account(), tables: 0 })
  const state = { $class: 'Account', balance: { $class: 'Box', $value: 0 }, entries: [] }
  t.strictSame(data, { state, tables: 0, classes: 1 })
  t.throws(() => restore({ ...data, classes: 2 }), { code: 'ERR_HOTPAIR_LOAD' })
  t.strictSame(restore(snapshot({ state, tables: 0 })), { state, tables: 0 })
})

t.test('only a snapshot with instances has the version that former releases refuse', async (t) => {
  const versionOf = (state, timerValue: string) => {
    const store = createMachine(appWith({ init: () => state }))
    const timers = { entries: [{ name: 't', data: Buffer.from(timerValue) }] }
    return deserialize(store.snapshot({ timers, pending: [], channels: [] }, store.init()))[0]
      .version
  }
  t.same([versionOf({}, '1'), versionOf(new Account(), '1'), versionOf({}, '$1 {}')], [5, 7, 7])
})

t.test('a mistake in classes or init is refused at the start', async (t) => {
  for (const changes of [
    ...[
      { Box },
      { Sub: class extends Box {} },
      { List: class extends Array {} },
      { Date },
      { A: () => {} },
      { Box: { type: Box } },
      { A: undefined },
      [Account],
    ].map((classes) => ({ classes })),
    { snapshot() {}, restore() {} },
    { init: undefined, tables: { rows: table() } },
  ])
    t.throws(() => defineService(bankWith(changes)), {
      code: 'ERR_HOTPAIR_CONFIG',
      message: /classes/,
    })
  class Harmless {
    static #text = 'this.#id'
    text = Harmless.#text
  }
  defineService(bankWith({ classes: { Harmless } }))
  t.throws(appWith({ classes: { Account } }).init, /Box.*state\.main\.balance.*classes/)
  t.throws(appWith({ init: () => new Box(1) }).init, /state itself/)
})
