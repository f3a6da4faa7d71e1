// suite: integration, alone
/** Text from files, peers and applications cannot control a terminal or forge a log line. */

import { writeFileSync } from 'node:fs'
import t from 'tap'
import { portsOfPair } from '../member/support.js'
import { openServedPair, token } from '../operator/support.js'
import { fileSaver } from '../saved-files.js'
import { hotpair, start } from '../support/processes.js'
import { aloneTiming, eventually } from '../support/timing.js'

const save = fileSaver(t)
const odd = 'odd\x1b[31m\x9b2J\u202e\nforged'
const unescaped = /(?!\n)[\p{Cc}\u202e]|^forged/mu

t.test('commands escape text from members and files', async (t) => {
  const logged: string[] = []
  const log = (_: object, message: string): void => void logged.push(message)
  const logger = { info: log, warn: log, error: log }
  const { a, b } = await openServedPair(t, { token, logger }, { pair: odd })
  const operator = { listen: new URL(a.url).host, peer: b.url, tokenFile: save(token) }
  const config = ['--config', save(JSON.stringify({ operator }))]
  const wrong = save(JSON.stringify({ [odd]: 1 }))
  for (const args of [
    ['status', ...config],
    ['drill', ...config],
    ['check', wrong],
    ['witness', '--config', wrong],
  ]) {
    const { out, err } = await hotpair(t, args)
    t.match(out + err, 'forged', args[0])
    t.notMatch(out + err, unescaped, args[0])
  }
  await hotpair(t, ['switchover', '--reason', odd, ...config])
  t.match(logged.join(), 'forged')
  t.notMatch(logged.join(), unescaped, 'the log')

  const lines = (await hotpair(t, ['events', ...config])).out.trimEnd().split('\n')
  t.match(lines.join('\n'), 'forged')
  t.notMatch(lines.join('\n'), unescaped, 'events')
  for (const line of lines) t.match(line, /^\d{4}-\d\d-\d\d /, 'one line per event')

  await a.close()
  const { out } = await hotpair(t, ['status', '--json', ...config])
  t.notMatch(out, unescaped)
  t.has(
    JSON.parse(out),
    { pair: odd, asked: 'b' },
    'the second member answers; JSON keeps the value',
  )
})

t.test('hotpair run escapes what the application throws', async (t) => {
  const app = `${save('')}.mjs`
  writeFileSync(
    app,
    `const process = () => { throw new Error(${JSON.stringify(odd)}) }
export const app = { init: () => ({}), process, deliver() {} }
export const feed = (member) => member.until('primary').then(() => member.receive(Buffer.of(1)))`,
  )
  const { a, b } = await portsOfPair()
  const members = { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}` }
  const settings = { pair: 'test', member: 'a', members, arbiter: 'none', ...aloneTiming }
  const run = start(t, ['run', app, '--config', save(JSON.stringify(settings))])
  await eventually(() => run.err.includes('forged'), 'the stack trace is printed')
  t.notMatch(run.out + run.err, unescaped)
})
