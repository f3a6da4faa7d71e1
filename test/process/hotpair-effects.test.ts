// suite: integration, alone
/** `hotpair effects` and its routes, and an effect that crashes real processes. */

import { connect } from 'hotpair/client'
import t from 'tap'
import { ids, ProcessPair } from '../support/process-pair.js'
import { hotpair } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'

const source = (isFixed: boolean): string => `export const service = {
  atomic: true,
  limits: { effects: 600 },
  init: () => [],
  commands: {
    order: (_errors, key, ctx) => ctx.start('confirm', 0, { key }),
    add(_errors, [name, count], ctx) { while (count--) ctx.start(name) },
  },
  queries: { errors: (errors) => errors },
  effects: {
    confirm: {
      async run() {
        await new Promise(setImmediate)
        if (${isFixed}) return 'sent'
        Promise.reject(new Error('invalid address'))
        await new Promise(() => {})
      },
    },
    hook: {
      concurrency: 1,
      timeoutMs: 50,
      retry: { delayMs: 600_000 },
      run: () => new Promise(() => {}),
      done: (errors, _args, { error }) => errors.push(error.code + ' ' + error.message),
    },
  },
}`

const pair = await ProcessPair.create(t, '', {
  service: {},
  operator: {},
  storage: { sync: 'always' },
})
pair.module = pair.write('app.mjs', source(false))
await pair.startWitness()
await pair.startBoth()
const client = await connect({ endpoints: Object.values(pair.listen), timeoutMs: 300_000 })
t.teardown(() => client.close())

/** Asks the standby, which must pass the request on. */
async function effects(t, ...args: string[]) {
  const { standby } = await pair.untilPaired()
  return hotpair(t, ['effects', ...args, '--url', pair.operator[standby]])
}

const untilProblem = (wanted: string, isPresent = true) =>
  pair.untilStatus(
    'a',
    ({ problems }) => problems.some(({ kind }) => kind === wanted) === isPresent,
  )

t.test('an unhandled rejection parks its effect until an operator retries it', async (t) => {
  const { primary } = await pair.untilPaired()
  const key = 'order\u001b[2J 1'
  const answer = client.call('order', key)
  await soon(pair.running[primary].ended, 'the primary has crashed')
  await eventually(() => pair.faultCodes.includes('ERR_HOTPAIR_EFFECT_PARKED'), 'it is parked')
  pair.write('app.mjs', source(true))
  pair.start(primary)
  await pair.untilPaired()
  await pair.kill(ids)
  await pair.startBoth()
  await untilProblem('effects-parked')
  t.match((await effects(t)).out, /^order\\u001b\[2J 1 +confirm +- +parked .*invalid address$/m)
  t.match(await effects(t, 'retry', key), { code: 0, out: 'retried 1 effect' })
  t.equal(await answer, 'sent')
  await untilProblem('effects-parked', false)
})

t.test('stuck effects show in the status, and reach done when they are cancelled', async (t) => {
  await client.call('add', ['hook', 600])
  await untilProblem('effects-full')
  await untilProblem('effects-abandoned')
  t.equal(await client.call('order'), 'sent')
  const list = await pair.client('a').effects({ name: 'hook', limit: 1 })
  t.match(list, { count: 600, effects: { length: 1, 0: { state: 'retrying', attempts: 1 } } })
  t.match(await pair.client('b').changeEffects('retry', { key: list.effects[0].key }), {
    changed: 1,
  })
  const { out } = await effects(t, 'cancel', '--name', 'hook', '--reason', 'gone', '--json')
  t.same(JSON.parse(out), { matched: 600, changed: 600 })
  const errors = await client.query('errors')
  t.same([errors.length, new Set(errors).size], [600, 1])
  t.match(errors[0], /^ERR_HOTPAIR_EFFECT_CANCELLED .*gone$/)
  await untilProblem('effects-full', false)
  t.match(pair.lines('operator').at(-1), { what: 'cancel-effects', filter: { name: 'hook' } })
})

t.test('a mistaken request changes nothing', async (t) => {
  await client.call('add', ['hook', 1])
  for (const change of [
    {},
    [],
    { all: false },
    { all: true, nmae: 'x' },
    { key: '' },
    { state: 'x' },
  ]) {
    await t.rejects(pair.client('a').changeEffects('cancel', change), { status: 400 })
  }
  await t.rejects(pair.client('a').effects({ limit: 0 }), { status: 400 })
  t.match(await effects(t, 'cancel'), { code: 2, err: '--all' })
  t.match(await effects(t, 'cancel', 'no-such-key'), { code: 1 })
  t.match(await pair.client('b').effects(), { count: 1 })
})
