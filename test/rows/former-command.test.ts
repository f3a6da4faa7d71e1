// suite: integration
/** The import command of 0.5.0 resends a batch without its position. No line is repeated or skipped. */

import { once } from 'node:events'
import { Agent, request as httpRequest } from 'node:http'
import { json, text } from 'node:stream/consumers'
import t from 'tap'
import { rowsControl } from '#lib/api/rows.js'
import { systemClock } from '#lib/runtime/clock.js'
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
  const request = async (path, { method, body } = {}) => {
    const sent = httpRequest(new URL(path, await urlOf()), { agent, headers, method }).end(body)
    const [response] = await once(sent, 'response')
    return path.includes('?') ? text(response) : json(response)
  }
  const post = async (keys, isDryRun) => {
    const records = keys.map((key) => JSON.stringify({ key, row: 0 }))
    const body = JSON.stringify({ format: 1, table, keys: [], records, isDryRun })
    const { count, failure } = await request('/rows/import', { method: 'POST', body })
    return failure ? [count, failure.code] : count
  }
  return {
    async check(...batches) {
      await request('/rows')
      for (const each of [[], ...batches]) await post(each, true)
    },
    write: (keys) => post(keys, false),
    list: () => request('/rows'),
    export: () => request('/rows').then(() => request(`/rows?table=${table}`)),
    /** Its search has found this member as the standby. */
    lateExport: () => request(`/rows?table=${table}`),
    resend: (keys) => request('/rows').then(() => post(keys, false)),
  }
}

/** Row 2 is the one that calls change. */
async function openCommand(t) {
  const { urls, servers, write, read } = await openRows(t)
  const primary = () => servers.findIndex(({ member }) => member.role === 'primary')
  const longAgo = (run, ms = 60_000) => {
    const earlier = systemClock.now() - ms
    const { restore } = t.capture(systemClock, 'now', () => earlier)
    run(servers[primary()].member[rowsControl])
    restore()
  }
  return {
    command: commandOf(() => urls[primary()], 'rows'),
    atStandby: commandOf(() => urls[1 - primary()], 'rows'),
    program: commandOf(() => urls[primary()], 'rows', '*/*'),
    pay: () => write(({ rows }) => void rows.set(2, 'paid')),
    row: (key = 2) => read(({ rows }) => rows.get(key)),
    switchover: () => servers[primary()].member.switchover(),
    longAgo,
    /** As if the primary had taken over from a member of 0.5.0 that many ms ago. */
    follow05(ms) {
      const { member } = servers[primary()]
      t.capture(member.current.state.rows, 'isPeerAfter05', () => false)
      const { restore } = t.intercept(member, 'role', { value: 'standby' })
      member[rowsControl].update()
      restore()
      longAgo((control) => control.update(), ms)
    },
  }
}

t.test('a resent batch is written once', async (t) => {
  const { command, pay, row, switchover } = await openCommand(t)
  await command.check([1, 2], [3])
  await command.write([1, 2])
  for (let count = 0; count < 3; count += 1) {
    await pay()
    await switchover()
  }
  t.strictSame([await command.resend([1, 2]), await row()], [2, 'paid'])
  t.strictSame([await command.resend([3]), await row(3)], [1, 0], 'also one that had not arrived')
})

t.test('a new import writes its batches again', async (t) => {
  const { command, program, pay, row, longAgo } = await openCommand(t)
  await command.check([1, 2])
  await command.write([1, 2])
  await pay()
  longAgo((control) => control.list(true))
  await command.check([1, 2])
  t.strictSame([await command.write([1, 2]), await row()], [2, 0], 'after a listing')
  await pay()
  await command.check([1, 2])
  await command.export()
  t.strictSame([await command.write([1, 2]), await row()], [2, 0], 'beside an export')
  await pay()
  t.strictSame([await program.resend([1, 2]), await row()], [2, 0], 'a program may repeat a batch')
})

t.test("another command's dry run causes no repetition", async (t) => {
  const { command, pay, row } = await openCommand(t)
  await command.check([1, 2], [3, 4])
  await command.write([1, 2])
  await command.write([3, 4])
  await command.check([1, 2], [3, 4])
  t.equal(await command.resend([3, 4]), 2, 'rows that no call has changed stop nothing')
  await pay()
  t.strictSame([await command.resend([1, 2]), await row()], [stoppedAt(1), 'paid'])
  t.strictSame([await command.resend([1, 2]), await row()], [stoppedAt(1), 'paid'], 'or later')
})

t.test('a batch that no member of this build has checked may be written already', async (t) => {
  const { command, atStandby, pay, row, longAgo, switchover } = await openCommand(t)
  await pay()
  await atStandby.list()
  await switchover()
  longAgo((control) => control.list(true))
  await command.lateExport()
  await command.check([5])
  t.strictSame([await command.write([2]), await row()], [stoppedAt(0), 'paid'])
})

t.test('a listing stops a first import only just after a primary of 0.5.0', async (t) => {
  const { command, follow05 } = await openCommand(t)
  await command.check([1])
  await command.list()
  follow05(0)
  t.strictSame(await command.write([1]), stoppedAt(0))
  follow05(180_000)
  t.equal(await command.write([1]), 1)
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
  await command.check([3, 4], [5])
  t.strictSame(
    [await command.resend([3, 4]), await row(4)],
    [stoppedAt(1), 'paid'],
    'not after a dry run of the same file either',
  )
  await command.check([5])
  await command.export()
  t.equal(await command.write([5]), 1, 'another import works')
  t.same(pair.disagreements, [])
})
