/** The keys of effects: across a restore, when the application gives them, and with release 0.3.0. */

import { join } from 'node:path'
import { openService } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { Codec } from '#lib/calls/codec.js'
import { fieldsOfCalls, packTexts, requestTypes } from '#lib/calls/messages.js'
import { Application } from '#lib/server/replica/application.js'
import { Timers } from '#lib/server/replica/timers.js'
import { appOf } from '#lib/service/app.js'
import { parseService } from '#lib/service/definition.js'
import { packMessage } from '#lib/wire/broker-input.js'
import { optionsOf, portsOfPair } from '../member/support.js'
import { installFormer, skip } from '../process/former.js'
import { eventually, soon } from '../support/timing.js'
import { failureOf } from './support.js'

const codec = new Codec()
const payAll = ({ owing }, _input, ctx): void => {
  for (const id of owing) ctx.start('pay', id)
}
const billing = {
  atomic: true,
  init: () => ({ owing: ['ann'], paid: 0 }),
  commands: {
    pay: (_state, options, ctx) => ctx.start('pay', 'once', options),
    subscribe(_state, fails, ctx) {
      ctx.setTimer('bill', 0)
      if (fails) throw new Error('refused')
    },
    cancel: (_state, _args, ctx) => ctx.clearTimer('bill'),
  },
  onTimer(state, timer, ctx) {
    payAll(state, timer, ctx)
    ctx.setTimer('bill', 0)
  },
  onMessage: payAll,
  effects: {
    pay: {
      run() {},
      done(state, _id, { value }, ctx) {
        if (value === 'go on') payAll(state, value, ctx)
        return ++state.paid
      },
    },
  },
}

/** A primary, frame by frame. Its clock stands still. Each method returns the keys that it has started. */
class Timeline {
  readonly root
  readonly info
  readonly #timers = new Timers(10)
  readonly #application
  readonly #stamp: number
  #frameNo = 0
  #started: string[] = []

  constructor(no: number, backup?: Timeline) {
    const onStarted = ({ keys }) => this.#started.push(...keys)
    const app = appOf(parseService(billing), { claim() {}, onEvents() {}, onStarted })
    const history = String(no).repeat(32)
    this.info = { history, epoch: 1, origin: backup?.info.origin ?? history, peerRules: 3 }
    this.root = backup ? structuredClone(backup.root) : app.init()
    if (backup) this.#timers.reset(backup.#timers.list())
    this.#stamp = backup ? 1_000 * no : 0
    this.#application = new Application(app, { timers: this.#timers, epoch: () => this.info.epoch })
    this.#application.begin(history, this.root)
  }

  apply(frame: object): string[] {
    const head = { frameNo: ++this.#frameNo, stamp: this.#stamp, kind: 'input', source: '', seq: 0 }
    const { fault } = this.#application.apply({ ...head, ...frame })
    if (fault) throw fault
    return this.#started.splice(0)
  }

  announce(): this {
    this.apply({ data: this.#application.nextAnnouncement(this.info) })
    return this
  }

  request(fields: readonly unknown[]): string[] {
    return this.apply({ source: 'gateway', data: codec.messages.encode(fields) })
  }

  call(name: string, args?: unknown): string[] {
    const client = `client ${this.#frameNo}`
    this.request([requestTypes.open, client])
    const session = this.root.tables.sessions.get(client).id
    const calls = [{ kind: 0, name, args: codec.encode(args), key: '' }]
    return this.request(fieldsOfCalls({ client, session, unanswered: 0, first: 0, calls }))
  }

  fire(): string[] {
    const { name, setting, data } = this.#timers.takeDue(this.#stamp)
    this.#timers.fire(name, setting)
    return this.apply({ kind: 'timer', source: name, data })
  }

  finish(key: string, ...id: string[]): string[] {
    return this.request([requestTypes.result, key, ...packTexts(['"go on"']), ...id])
  }

  message(source: string, seq: number, text = ''): string[] {
    const data = packMessage({ topic: 'orders', payload: Buffer.from(text) }, 1_000)
    return this.apply({ source: `$hotpair/${source}`, seq, data })
  }
}

/** A timeline with a subscription, and its restored backup. */
function subscribed(): [Timeline, Timeline] {
  const first = new Timeline(1).announce()
  first.call('subscribe')
  return [first, new Timeline(2, first).announce()]
}

t.test(
  'periods, chains and identical starts each have one key, also after a restore',
  async (t) => {
    const [before, after] = subscribed().map((line) => {
      line.root.state.owing = ['ann', 'ann']
      return [1, 2, 3].flatMap(() => line.fire().flatMap((key) => [key, ...line.finish(key)]))
    })
    t.equal(new Set(before).size, 18)
    t.same(after, before)
  },
)

t.test('other arguments get another key, and do not change those beside them', async (t) => {
  const [first, restored] = subscribed()
  restored.root.state.owing = ['bob', 'ann']
  const [ann] = first.fire()
  t.equal(restored.fire().indexOf(ann), 1)
  t.equal(restored.finish(ann).indexOf(first.finish(ann)[0]), 1)
})

t.test('a timer that is set anew has new keys, unless that command was undone', async (t) => {
  const [first, restored] = subscribed()
  first.call('subscribe', true)
  const [key] = first.fire()
  t.same(restored.fire(), [key])
  first.finish(key)
  for (const line of [first, restored]) line.call('subscribe')
  t.equal(new Set([key, ...first.fire(), ...restored.fire()]).size, 3)
  first.call('cancel')
  t.equal(first.root.tables.effectKeys.timers.size, 0)
})

t.test('a timer of release 0.3.0 keeps its keys, which no other pair has', async (t) => {
  const [old, other] = [new Timeline(1), new Timeline(4)]
  for (const line of [old, other]) line.call('subscribe')
  const keys = new Timeline(2, old).announce().fire()
  t.same(new Timeline(3, old).announce().fire(), keys)
  t.notSame(other.announce().fire(), keys)
})

t.test("only the same message of a stream repeats a message's keys", async (t) => {
  const [first, restored] = subscribed()
  t.same(restored.message('stream/1/s', 1), first.message('stream/1/s', 1))
  t.notSame(restored.message('stream/1/s', 2, 'new'), first.message('stream/1/s', 2, 'lost'))
  t.notSame(restored.message('message/id', 1), first.message('message/id', 1))
})

t.test('a replay with other arguments still ends the effect that has run', async (t) => {
  const [[live], [replay]] = [subscribed(), subscribed()]
  replay.root.state.owing = ['ann at another price']
  const [[key], [other]] = [live.fire(), replay.fire()]
  replay.finish(key, live.root.tables.effects.pending.get(key).id)
  t.same([replay.root.state.paid, replay.root.tables.effects.pending.has(other)], [1, false])
})

t.test('an announcement counts only from the primary, and only in its epoch', async (t) => {
  const line = new Timeline(1).announce()
  line.request([requestTypes.barrier, 1, 1, 'origin'])
  t.same(line.call('pay', { key: 'one' }), ['one'])
  line.info.epoch = 2
  t.notSame(line.call('pay', { key: 'two' }), ['two'])
})

t.test('a given key reaches run across a failover, and is pending only once', async (t) => {
  const [key, seen] = ['é'.repeat(256), []]
  const pay = (_args, context) => seen.push(context.key) && context.sleep(1_000)
  const pair = await simulateService(billing, { effects: { pay } })
  const first = pair.connect().call('pay', { key })
  await pair.until(() => seen.length === 1)
  t.equal(await failureOf(pair.call('pay', { key })), 'KEY_REUSED executed')
  pair.restart(pair.primary)
  t.same([await pair.run(first), await pair.call('pay', { key })], [1, 2])
  const invalid = ['', `${key}x`, '\ud800', 7].map((key) => ({ key }))
  for (const options of [...invalid, 'key', null, { id: 'key' }]) {
    t.equal(await failureOf(pair.call('pay', options)), 'ARGUMENTS executed')
  }
  t.same(seen, [key, key, key])
})

t.test('release 0.3.0 agrees on every key through upgrades and rollbacks', { skip }, async (t) => {
  const old = await import(join(installFormer('0.3.0'), 'service/index.js'))
  const [folder, ports, servers, faults, ran] = [t.testdir(), await portsOfPair(), {}, [], []]
  const service = {
    init: () => [],
    commands: { bill: (_keys, key, ctx) => ctx.setTimer('bill', 0, key) },
    onTimer: (keys, { value: key }, ctx) => keys.push(ctx.start('pay', 1, { key }).key),
    effects: {
      pay: {
        run: (_rest, { key }) => ran.push(key),
        done: (keys, rest, _result, ctx) => keys.push(rest ? ctx.start('pay', 0).key : 'end'),
      },
    },
  }
  const open = async (id: string, release): Promise<void> => {
    await servers[id]?.close()
    const { app, ...options } = optionsOf(id, ports, undefined)
    const more = { storage: { folder: join(folder, id) }, warmup: false, digestEvery: 1 }
    servers[id] = await release.openService(service, { ...options, ...more })
    servers[id].member.on('fault', ({ error }) => faults.push(error.code))
  }
  const both = (use) => Promise.all([servers.a, servers.b].map(use))
  t.teardown(() => both((server) => server.close()))
  const bill = async (step: string, usesKey: boolean): Promise<void> => {
    await soon(
      both(({ member }) => member.until('paired')),
      step,
    )
    const count = ran.length + 2
    await servers.a.call('bill', step)
    await both(({ member }) =>
      eventually(() => member.read((keys) => keys.length) === 1.5 * count, step),
    )
    const known = await both(({ member }) =>
      member.read((keys) => keys.filter((key) => key !== 'end')),
    )
    t.same([...known, ran.includes(step)], [ran, ran, usesKey], step)
  }
  const current = { openService }
  await Promise.all([open('a', old), open('b', old)])
  await bill('before', false)
  for (const [step, id, release, usesKey] of [
    ['an old primary', 'b', current, false],
    ['a new primary', 'a', old, false],
    ['upgraded', 'a', current, true],
    ['the standby is rolled back', 'a', old, false],
    ['it takes over', 'b', current, false],
    ['upgraded again', 'a', current, true],
  ]) {
    await open(id, release)
    await bill(step, usesKey)
  }
  await servers.a.close()
  await Promise.all([open('b', old), servers.b.close().then(() => open('a', current))])
  await bill('rolled back while both were stopped', false)
  t.same(
    [...new Set(faults)].filter((code) => !code.includes('WAITING')),
    ['ERR_HOTPAIR_EFFECT'],
  )
  // The folder is removed before the teardown, and a running member would write into it meanwhile.
  await both((server) => server.close())
})
