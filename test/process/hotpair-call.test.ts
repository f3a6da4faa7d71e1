// suite: integration, alone
/** `hotpair call`, `query` and `watch` against the pair of `hotpair init`, and with TLS. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { error } from 'hotpair/service'
import { parse } from 'jsonc-parser'
import t from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { Authority, dayMs } from '../peer/authority.js'
import { openAlone } from '../service/support.js'
import { hotpair, start } from '../support/processes.js'
import { eventually, soon, timing } from '../support/timing.js'

t.test('the sample service is called, and watched through a kill', async (t) => {
  const [folder, port] = [t.testdir(), await freePorts(8, [])]
  const at = (offset: number) => `127.0.0.1:${port + offset}`
  await hotpair(t, ['init', 'line-4', at(0), at(2), '--folder', folder])
  const module = join(folder, 'counter.mjs')
  const configs = ['a', 'b'].map((id, index) => {
    const path = join(folder, `${id}.jsonc`)
    const { operator, storage, ...settings } = parse(readFileSync(path, 'utf8'))
    const service = { listen: at(4 + index), http: at(6 + index) }
    writeFileSync(path, JSON.stringify({ ...settings, ...timing, warmup: false, service }))
    return ['--config', path]
  })
  const members = configs.map((config) => start(t, ['run', module, ...config, '--json']))
  const primary = () => members.find(({ out }) => out.includes('"mode":"paired"'))
  await eventually(() => primary() !== undefined, 'both are paired')
  const urls = [6, 7].map((offset) => `--url=http://${at(offset)}`)
  if (primary() === members[1]) urls.reverse()
  const watch = (flags: string[]) => start(t, ['watch', 'added', '--query', 'count', ...flags])
  const watches = [watch(configs.flat()), watch([...urls, '--json']), watch(urls)]
  const [plain, web, head] = watches
  await eventually(() => watches.every(({ out }) => out !== ''), 'each has the state')
  head.child.stdout.destroy()

  const add = ['call', 'add', '{"amount":5}', '--idempotency-key', 'k']
  t.same(await hotpair(t, [...add, ...configs[0]]), { code: 0, out: '5\n', err: '' })
  t.same(await soon(head.ended, 'its reader has gone'), { code: 0, out: 'state 0\n', err: '' })
  primary().child.kill('SIGKILL')
  t.equal((await hotpair(t, [...add, ...urls, '--json'])).out, '{"result":5}\n')
  for (const config of configs) {
    const { out } = await hotpair(t, ['query', 'count', ...config])
    t.equal(out, '5\n', "one member's file leads to the other's")
  }
  start(t, ['call', 'add', '-', ...configs.flat()]).child.stdin.end('{"amount":7}\n')
  for (const [running, out] of [
    [plain, 'state 0\nevent 5\nevent 7\n'],
    [web, '{"state":0}\n{"event":5}\n{"event":7}\n'],
  ]) {
    await eventually(() => running.out.includes('7'), 'the last event arrives')
    running.child.kill('SIGINT')
    t.same(await soon(running.ended, 'the watch ends'), { code: 0, out, err: '' })
  }
})

t.test('TLS, values and errors', async (t) => {
  const authority = new Authority(t)
  const { ca, ...tls } = authority.issue({ names: 'DNS:localhost' })
  const token = 'a token for the clients'
  const refuse = (_, data, ctx) => {
    throw ctx.error('NO', data, 'no\x1b[2J')
  }
  const queries = { echo: (_, args) => [args, 2n ** 64n] }
  const service = { init: () => ({}), errors: { NO: error() }, commands: { refuse }, queries }
  const access = { tls, token, http: '127.0.0.1:0' }
  const { address, httpAddress } = await openAlone(t, service, access)
  const file = (name: string, section: object) => {
    const path = join(authority.folder, name)
    const members = { a: '127.0.0.1:7400', b: '127.0.0.1:7402' }
    const service = { tls, token, ...section }
    writeFileSync(
      path,
      JSON.stringify({ pair: 'test', member: 'a', members, arbiter: 'none', service }),
    )
    return path
  }
  const expiring = (until: number) => {
    const { cert, key } = authority.issue({ from: -100 * dayMs, until })
    return file(`until${until}`, { listen: address, tls: { cert, key } })
  }
  const named = ['--url', `https://${httpAddress.replace('127.0.0.1', 'localhost')}`, '--ca', ca]
  const cases = [
    [
      ['query', 'echo', '"\\u009b"', '--config', file('http', { http: httpAddress })],
      { code: 0, out: '["\\u009b","18446744073709551616"]\n' },
    ],
    [
      ['call', 'refuse', '[1]', '--config', file('listen', { listen: address })],
      {
        code: 1,
        err: /no\\u001b.*\n +code: ERR_HOTPAIR_HANDLER\n +outcome: executed\n.*NO\n.*\[1]/,
      },
    ],
    [
      ['call', 'absent', ...named, '--json'],
      { code: 1, out: '"code":"ERR_HOTPAIR_UNKNOWN_COMMAND","outcome":"not-executed"' },
    ],
    [['query', 'echo', '9007199254740993', ...named], { code: 2, err: 'would become' }],
    // The authority is trusted, but the certificate has another name and is not the file's.
    [
      ['query', 'echo', '--config', expiring(dayMs), '--ca', ca],
      { code: 3, err: 'ERR_HOTPAIR_UNAUTHORIZED' },
    ],
    [['check', expiring(2 * dayMs)], { code: 0, err: 'expires at' }],
    [['check', expiring(-dayMs)], { code: 1, out: 'expired at' }],
  ]
  const env = { HOTPAIR_SERVICE_TOKEN: token }
  await Promise.all(
    cases.map(async ([args, expected]) => t.match(await hotpair(t, args, env), expected)),
  )
})
