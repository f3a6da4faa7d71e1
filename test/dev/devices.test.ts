// suite: integration, alone
/** `hotpair dev` stands in for a broker, and logs the values of calls. */

import { connect } from 'hotpair/client'
import t from 'tap'
import { Dev } from './support.js'

const pumps = `import { defineService, longQuery, table } from 'hotpair/service'
export const pumps = defineService({
  tables: { levels: table() },
  commands: { start: (_, { pump }, ctx) => (ctx.send(Buffer.of(255, 1), { channel: pump }), 7n) },
  queries: {
    level: ({ levels }, topic) => levels.get(topic),
    echo: longQuery(async (_, text) => text),
  },
  onMessage({ levels }, { topic, data }, ctx) {
    if (topic === 'echo') return ctx.send(data)
    levels.set(topic, JSON.parse(Buffer.from(data)).level)
    ctx.send(Buffer.from('high\\x1b[2J'), { channel: 'alarm' })
  },
})`

t.test('messages reach onMessage, and outputs and values are logged', async (t) => {
  const dev = new Dev(t, pumps)
  await dev.start('--calls')
  const valuesOf = async (pattern) => (await dev.line(pattern)).values

  dev.run.child.stdin.write(`publish tanks/1 '{"level": 99}'\n`)
  t.match(await dev.line(/^output/), { message: 'output to "alarm": "high\\u001b[2J"' })
  await dev.post('dev/kill')
  await dev.post(`dev/publish/${encodeURIComponent('tanks/2 ä')}`, { level: 5 })
  t.equal(await dev.post('queries/level', 'tanks/2 ä'), 5)
  t.equal(await valuesOf(/query "level"/), "('tanks/2 ä') => 5")

  await fetch(`${dev.url}/dev/publish/echo`, { method: 'POST', body: Buffer.of(254, 0) })
  await dev.line(/^output to "default": hex fe00$/)

  const client = await connect({ endpoints: [new URL(dev.url).host] })
  t.teardown(() => client.close())
  await client.call('start', { pump: 'p1' })
  await dev.line(/^output to "p1": hex ff01$/)
  t.equal(await valuesOf(/command "start"/), "({ pump: 'p1' }) => 7n")
  await client.query('echo', 'x'.repeat(1_000))
  t.match(await valuesOf(/query "echo"/), /^\('x{199}\.\.\.\) => 'x{199}\.\.\.$/)
  t.same(dev.errors, [])

  dev.run.child.stdin.write('publish tanks/3 no JSON\n')
  const { message } = await dev.error('PROCESS_THREW')
  t.match(message, /^onMessage\(\) of frame \d+ threw: .* \(topic "tanks\/3"\)/)
  t.equal(await dev.post('dev/publish/%zz', 1), 'ERR_HOTPAIR_HTTP_REQUEST')
  await dev.save(pumps.replace('onMessage(', 'onTimer('))
  t.equal(await dev.post('dev/publish/t', 1), 'ERR_HOTPAIR_DEV')
})
