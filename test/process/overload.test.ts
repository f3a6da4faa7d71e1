// suite: integration, alone
/** Slow queries and refused commands, with a witness, storage and release 0.3.0. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'hotpair/client'
import { connect as connectWeb } from 'hotpair/web'
import t, { type Test } from 'tap'
import { failureOf } from '../service/support.js'
import { ProcessPair } from '../support/process-pair.js'
import { eventually } from '../support/timing.js'
import { installFormer, skip } from './former.js'

const source = (strict: boolean, log: string) => `
import { appendFileSync } from 'node:fs'
const work = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
export const service = {
  ${strict ? 'strict: true,' : ''}
  init: () => ({ count: 0 }),
  commands: { add: (state) => (work(20), ++state.count) },
  queries: {
    count: (state) => state.count,
    report: (state) => (appendFileSync(${JSON.stringify(log)}, '.'), work(3200), state.count),
  },
}`

async function create(t: Test, strict: boolean) {
  const pair = await ProcessPair.create(t, '', {
    service: {},
    operator: {},
    // Otherwise a kill of both members may lose the last answered commands.
    storage: { sync: 'always' },
    trap: 'off',
  })
  const log = pair.write('runs', '')
  pair.module = pair.write('app.mjs', source(strict, log))
  await pair.startWitness()
  return { pair, runs: () => readFileSync(log).length }
}

const formerDist = skip ? '' : installFormer('0.3.0')
t.jobs = 2

t.test('a slow query is not run again for a resend', { skip }, async (t) => {
  const { pair, runs } = await create(t, true)
  await pair.startBoth()
  const { primary, standby } = await pair.roles()
  const former = await import(join(formerDist, 'client/index.js'))
  for (const [at, open] of [
    () => connect({ endpoints: [pair.listen[primary], pair.listen[standby]] }),
    () => connectWeb({ endpoints: [`http://${pair.http[primary]}`] }),
    () => former.connect({ endpoints: [pair.listen[primary]] }),
  ].entries()) {
    const client = await open()
    await client.query('count')
    t.same([await client.query('report'), await client.call('add'), runs()], [at, at + 1, at + 1])
    await client.close()
  }
})

t.test('shed commands run neither on a peer of 0.3.0 nor in a replay', { skip }, async (t) => {
  const { pair } = await create(t, false)
  await pair.startBoth({ program: join(formerDist, 'cli/main.js') })
  const { primary: old, standby: upgraded } = await pair.roles()
  pair.settings.service = { maxQueueMs: 300 }
  await pair.restart(upgraded)
  const client = await connect({ endpoints: [pair.listen[upgraded]] })
  const web = await connectWeb({ endpoints: [`http://${pair.http[upgraded]}`] })
  t.teardown(() => client.close())
  const ends = []
  for (const each of [client, web]) {
    const calls = []
    let isRefused = false
    const add = async () => {
      const end = await failureOf(each.call('add'))
      isRefused ||= typeof end === 'string'
      return end
    }
    const offer = () => calls.push(add(), add(), add(), add()) && isRefused
    await eventually(offer, 'a call is refused', { intervalMs: 10 })
    ends.push(...(await Promise.all(calls)))
  }
  const refused = ends.filter((end) => typeof end === 'string')
  // On a slow machine, the web client may have sent an earlier request for a refused command.
  const unknown = refused.filter((end) => end !== 'OVERLOADED not-executed')
  t.ok(unknown.every((end) => end === 'OVERLOADED unknown'))
  const { problems } = await pair.untilStatus(upgraded, ({ service }) => service.shed.refused > 0)
  t.ok(problems.some(({ kind }) => kind === 'overloaded'))
  // This comes after all commands that the member has submitted for the web client.
  await web.query('count')
  const direct = await connect({ endpoints: [pair.listen[old]] })
  const count = await direct.query('count')
  const unanswered = count - (ends.length - refused.length)
  t.ok(unanswered >= 0 && unanswered <= unknown.length, `${unanswered} ran without an answer`)
  await direct.close()
  t.same(pair.lines('resync'), [])
  await pair.kill()
  await pair.startBoth()
  t.equal(await client.query('count'), count)
})
