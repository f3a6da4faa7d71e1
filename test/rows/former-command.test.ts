// suite: integration
/** The import command of 0.5.0 resends a batch without its position. No line is repeated or skipped. */

import { once } from 'node:events'
import { Agent, request as httpRequest } from 'node:http'
import type { Socket } from 'node:net'
import { json } from 'node:stream/consumers'
import t from 'tap'
import { desk } from '../compat/0.5.0/support.js'
import { skip } from '../process/former.js'
import { MixedPair } from '../process/mixed-pair.js'
import { openRows } from './support.js'

const stoppedAt = (count) => [count, 'ERR_HOTPAIR_IMPORT']

/** The requests of that command to the current primary. */
function commandOf(urlOf, table, accept = 'application/json, application/jsonl') {
  const headers = { accept, 'content-type': 'application/json' }
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  t.teardown(() => agent.destroy())
  let socket: Socket
  const request = async (path, { method, body } = {}) => {
    const sent = httpRequest(new URL(path, await urlOf()), { agent, headers, method }).end(body)
    const [response] = await once(sent, 'response')
    socket = response.socket
    return json(response)
  }
  const post = async (keys, isDryRun) => {
    const records = keys.map((key) => JSON.stringify({ key, row: 0 }))
    const body = JSON.stringify({ format: 1, table, keys: [], records, isDryRun })
    const { count, failure } = await request('/rows/import', { method: 'POST', body })
    return failure ? [count, failure.code] : count
  }
  return {
    async check(keys) {
      await request('/rows')
      for (const each of [[], keys]) await post(each, true)
    },
    write: (keys) => post(keys, false),
    /** To the member, that answer is lost. */
    writeAndReset: (keys) => post(keys, false).then(() => once(socket.resetAndDestroy(), 'close')),
    list: () => request('/rows'),
    resend: (keys) => request('/rows').then(() => post(keys, false)),
  }
}

t.test('with members of this build', async (t) => {
  const { urls, servers, write, read } = await openRows(t)
  const primary = () => servers.findIndex(({ member }) => member.role === 'primary')
  const command = commandOf(() => urls[primary()], 'rows')
  const pay = () => write(({ rows }) => void rows.set(2, 'paid'))
  const row = () => read(({ rows }) => rows.get(2))
  await command.check([1, 2])
  await command.write([1, 2])
  for (let count = 0; count < 3; count += 1) {
    await pay()
    await servers[primary()].member.switchover()
  }
  t.strictSame([await command.resend([1, 2]), await row()], [2, 'paid'], 'it is written once')
  t.equal(await command.resend([3]), 1, 'a batch that has not arrived before is written')
  await command.check([1, 2])
  t.strictSame([await command.write([1, 2]), await row()], [2, 0], 'a new import writes it')
  await pay()
  await command.check([1, 2])
  await command.list()
  t.strictSame([await command.write([1, 2]), await row()], [2, 0], 'also beside `hotpair rows`')
  await pay()
  await command.check([1, 2])
  await command.writeAndReset([1, 2])
  await pay()
  await command.check([1, 2])
  t.strictSame(
    [await command.resend([1, 2]), await row()],
    [stoppedAt(1), 'paid'],
    "another command's dry run causes no repetition",
  )
  const program = commandOf(() => urls[primary()], 'rows', '*/*')
  t.strictSame([await program.resend([1, 2]), await row()], [2, 0], 'a program may repeat a batch')
})

t.test('after a primary of 0.5.0', { skip }, async (t) => {
  const settings = { operator: { rows: 'write' } }
  const pair = await MixedPair.open(t, { release: '0.5.0', module: desk, settings })
  const client = await pair.connect('b', ['a', 'b'])
  const urlOf = async () => pair.processes.client(await pair.untilInSync()).url
  const command = commandOf(urlOf, 'counts')
  const pay = (key) => client.call('put', ['counts', [[key, 'paid']]])
  const row = async (key) => new Map(await client.query('rows', 'counts')).get(key)
  await pair.switchTo('b')
  await command.check([1, 2])
  await command.write([1, 2])
  await pay(2)

  await pair.switchTo('a')
  await command.check([1, 2])
  await pair.switchTo('b')
  t.strictSame(await command.resend([1, 2]), stoppedAt(1), 'a new batch is not skipped')

  await command.check([3, 4])
  await pair.switchTo('a')
  await command.resend([3, 4])
  await pay(4)
  await pair.switchTo('b')
  await command.check([5])
  t.strictSame([await command.resend([3, 4]), await row(4)], [stoppedAt(1), 'paid'], 'or repeated')
  t.equal(await command.write([5]), 1, 'another import works meanwhile')
  t.same(pair.disagreements, [])
})
