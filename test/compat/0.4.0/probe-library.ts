/** Probes of the package, the options, strict services and classes. */

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { defineService, error, openService } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { peerOf } from '../../support/process-pair.js'
import { outcomeOf, recordValue } from '../0.3.0/support.js'
import { commonOptions, facts, recordErrorCode, recordOptions } from '../facts.js'
import { freeMembers } from '../support.js'
import { anything, counter, recorderOf, reinstall, root } from './support.js'

export function packageFiles(): void {
  if (existsSync(join(root, 'examples/nginx'))) facts.add('the package has examples/nginx')
  const { moduleNameMapper } = createRequire(import.meta.url)('hotpair/jest-preset')
  for (const [pattern, path] of Object.entries(moduleNameMapper))
    if (existsSync(path)) facts.add(`hotpair/jest-preset maps ${pattern}`)
}

export async function options(_, released: readonly string[]): Promise<void> {
  const members = await freeMembers()
  const base = { ...commonOptions, member: 'a', members, warmup: false, keeper: false }
  const tryWith = async (more) => (await openService(counter, { ...base, ...more })).close()
  await recordOptions(released, 'option', tryWith)
  await recordOptions(released, 'service key', (more) => defineService({ ...counter, ...more }))
  // Without `expose` or `canWatch`, clients could read any topic.
  process.on('warning', ({ code }) => facts.add(`process warning ${code}`))
  await tryWith({ listen: '127.0.0.1:0' })
}

export async function strictModes(): Promise<void> {
  for (const more of [{}, { atomic: false }, { queryMode: 'logged' }]) {
    const pair = await simulateService({ ...counter, strict: true, ...more })
    const label = `strict ${JSON.stringify(more)}: a failure, a query that writes, clone, the count`
    recordValue(label, [
      (await outcomeOf(pair.call('fail'))).code,
      await outcomeOf(pair.query('change')),
      await pair.query('copy'),
      await pair.query('count'),
    ])
  }
  const trapped = await simulateService({ ...counter, ...anything }, { trap: 'throw' })
  await recorderOf(trapped)("simulateService trap 'throw'", () => Math.random())
  await recordErrorCode('live without strict', () =>
    trapped.run(trapped.connect().live('run').next()),
  )
  const closed = await simulateService({ ...counter, strict: true })
  await recordErrorCode('strict: an undeclared topic', () =>
    closed.run(closed.connect().subscribe('other').next()),
  )
}

export async function strictHandlers(): Promise<void> {
  const firedAt = { once: new Set(), recurring: new Set(), cleared: new Set() }
  const onTimer = (_, { name }, ctx) => {
    firedAt[name].add(ctx.now)
    if (name === 'recurring') ctx.setTimer(name, 0)
    if (name === 'cleared') ctx.clearTimer(name)
    throw new Error('no')
  }
  const pair = await simulateService(
    { ...counter, ...anything, strict: true, effects: { work: { run() {} } }, onTimer },
    {
      effects: { work: (_, { key, sleep }) => sleep(5_000).then(() => key) },
      canWatch: (topic) => topic === 'own',
    },
  )
  const run = recorderOf(pair)
  await run('strict: the clock', (_, __, { now }) => [
    Date.now() === now,
    new Date().toISOString() === new Date(now).toISOString(),
  ])
  await run('strict: randomness', (state) => state.list.push(Math.random(), crypto.randomUUID()))
  const [ofA, ofB] = ['a', 'b'].map((id) => JSON.stringify(pair.state(id)))
  recordValue('strict: equal states', ofA === ofB)
  await run('strict: storing a function', (state) => void state.list.push(() => {}))
  await run('strict: storing an instance', (state) => void state.list.push(new (class Own {})()))
  await run('strict: the trap only reports', () => randomBytes(4).length)

  const key = 'k'.repeat(256)
  await run('an own key', (_, __, ctx) => ctx.start('work', 1, { key }).key.length)
  await run('an own key that is pending', (_, __, ctx) => ctx.start('work', 1, { key }))
  await run('an own key reaches run', (_, __, ctx) => ctx.start('work', 1, { key: 'own' }))
  await run('an own key after its done', (_, __, ctx) => ctx.start('work', 2, { key: 'own' }))

  await run('failing timers', (_, __, ctx) => {
    for (const name in firedAt) ctx.setTimer(name, 1)
  })
  await pair.advance(5_000)
  for (const [name, [...times]] of Object.entries(firedAt)) {
    const delays = times.slice(1, 6).map((now, at) => 100 * Math.round((now - times[at]) / 100))
    recordValue(`delays of the failing timer "${name}"`, delays)
  }
  for (const fault of pair.faults) facts.add(`strict: fault ${(fault.error ?? fault).code}`)
  await recordErrorCode('simulateService canWatch', () =>
    pair.run(pair.connect().subscribe('count').next()),
  )
}

export async function differingResults(): Promise<void> {
  const commands = { add: () => 'other' }
  const service = { ...counter, version: '2', migrate: (state) => state, commands }
  for (const onResultsDiffer of ['wait', 'continue']) {
    const pair = await simulateService(counter)
    const standby = peerOf(pair.primary)
    await reinstall(pair, standby, { onResultsDiffer, service })
    await pair.call('add')
    await pair.advance(50)
    const label = `onResultsDiffer '${onResultsDiffer}': stays the standby`
    recordValue(label, pair.role(standby) === 'standby')
  }
}

class Money {
  #cents: bigint
  constructor(cents: bigint) {
    this.#cents = cents
  }
  get cents() {
    return this.#cents
  }
}
class Account {
  balance = new Money(1n)
  get twice() {
    return 2n * this.balance.cents
  }
}
class Named {
  toJSON() {
    return 'named'
  }
}
class Wallet {}

export async function instances(): Promise<void> {
  const classes = {
    Account,
    Named,
    Money: { type: Money, encode: ({ cents }) => cents, decode: (cents) => new Money(cents) },
  }
  const done = (_, args, { value }) => [args instanceof Account, value instanceof Money]
  const service = {
    ...anything,
    classes,
    init: () => ({ account: new Account() }),
    errors: { POOR: error() },
    effects: { work: { run() {}, done } },
    onTimer(state, { value }) {
      state.rung = value instanceof Account
    },
  }
  const pair = await simulateService(service, { effects: { work: ({ balance }) => balance } })
  const run = recorderOf(pair)
  await run('classes: results', ({ account }) => [account, account.balance, new Named()])
  await run("classes: an error's data", ({ account }, _, ctx) => {
    account.balance = new Money(9n)
    throw ctx.error('POOR', account)
  })
  await run('classes: after a rollback', ({ account }) => account.twice)
  await run('classes: a subclass', (state) => {
    state.account = new (class extends Account {})()
  })
  await run('classes: in an effect', ({ account }, _, ctx) => {
    ctx.setTimer('t', 0, account)
    return ctx.start('work', account)
  })
  await run('classes: in a timer, and cloned', (state, _, ctx) => [
    state.rung,
    ctx.clone(state).account instanceof Account,
  ])
  await recordErrorCode('classes: as an argument', () => pair.call('run', new Account()))

  const standby = peerOf(pair.primary)
  const deploy = (more) => reinstall(pair, standby, { service: { ...service, ...more } })
  const renamed = { Wallet, ...classes, Account: Wallet }
  await deploy({ version: '2', classes: renamed, migrate: (state) => state })
  recordValue('classes: renamed', pair.state(standby).account instanceof Wallet)
  await deploy({
    version: '3',
    classes: { Named },
    init: () => ({}),
    migrate({ account }) {
      recordValue('classes: what migrate gets of removed ones', account)
      return {}
    },
  })
}

export async function ownTransactions(): Promise<void> {
  const pair = await simulateService({
    ...counter,
    snapshot: (state) => ({ ...state }),
    restore: (data) => data,
    atomic(state, run) {
      const { count } = state
      try {
        run()
      } catch {
        state.count = count
      }
    },
  })
  const { code } = await outcomeOf(pair.call('fail'))
  recordValue('atomic as a function', [code, await pair.call('add')])
}
