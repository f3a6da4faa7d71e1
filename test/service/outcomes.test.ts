/** `not-executed` is said only of a call that has not run, in this attempt or under its key. */

import { validated } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { z } from 'zod'
import { lose, openPair, openWeb } from '../web/support.js'
import { ask, serve } from './http-support.js'
import { failureOf } from './support.js'

const former = { init: () => ({ tips: 0 }), commands: { other() {} } }
const withTip = { ...former, commands: { ...former.commands, tip: (state) => ++state.tips } }
const [used, unused] = [{ idempotencyKey: 'used' }, { idempotencyKey: 'unused' }]

t.test('a key that has run outlasts its command', async (t) => {
  const pair = await simulateService(withTip, { expose: ['other'] })
  const retry = (caller) =>
    Promise.all([used, unused].map((key) => failureOf(caller.call('tip', 1, key))))
  const expected = ['UNKNOWN_COMMAND unknown', 'UNKNOWN_COMMAND not-executed']
  await pair.call('tip', 1, used)
  t.same(await pair.run(retry(pair.connect())), expected, 'hidden')
  for (const id of ['a', 'b']) {
    pair.install(id, { service: former })
    pair.restart(id)
    await pair.until(() => pair.isPaired)
  }
  t.equal(await failureOf(pair.call('tip', 1, used)), expected[0], 'rolled back')
  t.equal(await failureOf(pair.call('other', 1, used)), 'KEY_REUSED not-executed')
})

t.test('a keyed call that never reaches the pair may have run before', async (t) => {
  const pair = await simulateService(withTip)
  for (const id of ['a', 'b']) pair.kill(id)
  const client = pair.connect({ timeoutMs: 100 })
  const call = (options) => pair.run(failureOf(client.call('tip', 1, options)))
  t.same([await call(used), await call({})], ['TIMEOUT unknown', 'TIMEOUT not-executed'])
  t.equal(await call({ ...used, signal: AbortSignal.abort() }), 'ABORTED unknown')
})

t.test('a validated command that calls itself has run', async (t) => {
  const tip = validated(z.number().positive(), (state, count) => {
    state.tips += 1
    tip(state, count - 1)
  })
  const pair = await simulateService({ ...former, commands: { tip } })
  t.equal(await failureOf(pair.call('tip', 0)), 'ARGUMENTS not-executed')
  t.equal(await failureOf(pair.call('tip', 1)), 'ARGUMENTS executed')
})

t.test('refusals over HTTP allow for earlier attempts', async (t) => {
  const { primary, standby, endpoints } = await openPair(t)
  await primary.call('add', undefined, used)
  const retry = async (options, key: string): Promise<string> => {
    const address = await serve(t, standby.httpHandler(options))
    const answer = await ask(address, 'POST /commands/add', '', { 'idempotency-key': key })
    return `${answer.status} ${answer.outcome}`
  }
  t.equal(await retry({ expose: [] }, 'used'), '404 unknown')
  t.equal(await retry({ expose: [] }, 'unused'), '404 not-executed')
  t.equal(await retry({ caller() {} }, 'used'), '401 unknown')

  const problem = { status: 413, code: 'ERR_HOTPAIR_INPUT_TOO_LARGE', outcome: 'not-executed' }
  const headers = { 'content-type': 'application/problem+json' }
  const lowerLimit = async () => Response.json({ ...problem, detail: '' }, { status: 413, headers })
  const { client } = await openWeb(t, endpoints, [lose, lowerLimit])
  t.equal(await failureOf(client.call('add')), 'INPUT_TOO_LARGE unknown')
  await client.close()
  t.equal(await failureOf(client.call('add', undefined, used)), 'CLOSED unknown')

  await standby.close()
  t.equal(await retry({}, 'used'), '503 unknown')
})
