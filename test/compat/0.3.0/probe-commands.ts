/** Probes of the commands that call a service, and of one settings file for both members. */

import { readdirSync } from 'node:fs'
import type { Test } from 'tap'
import { selfSigned } from '../../peer/authority.js'
import { hotpair, start } from '../../support/processes.js'
import { eventually, timing } from '../../support/timing.js'
import { facts, recordMetrics, recordShape } from '../facts.js'
import { freeMembers, jsonLines, secret, writeJson } from '../support.js'
import { bank, changedBank, recordValue, token, writeText } from './support.js'

/** Records the exit code under `label`, and the output under the command's name. Returns its first line. */
async function command(
  t: Test,
  label: string,
  args: readonly string[],
  { input = '', env = {} } = {},
) {
  const run = start(t, args, env)
  run.child.stdin.end(input)
  const { code, out } = await run.ended
  facts.add(`hotpair ${label}: exit ${code}`)
  for (const line of jsonLines(out)) recordShape(`hotpair ${args[0]}`, line)
  return jsonLines(out)[0]
}

export async function runningPair(t: Test): Promise<void> {
  const tls = selfSigned(process.cwd(), ['127.0.0.1'])
  const [members, listen, http, sides] = [
    await freeMembers(),
    await freeMembers(),
    await freeMembers(),
    await freeMembers(),
  ]
  const config = [
    '--json',
    '--config',
    writeJson('pair.json', {
      pair: 'bank',
      members,
      arbiter: 'none',
      ...timing,
      warmup: false,
      secretFile: [writeText('secret', secret), writeText('secret-2', `${secret}-2`)],
      storage: { folder: { a: 'a', b: 'b' }, sync: 'always' },
      probes: { listen: '127.0.0.1:0' },
      operator: { listen: sides, peer: { a: `http://${sides.b}`, b: `http://${sides.a}` } },
      service: {
        listen,
        http,
        tls,
        tokenFile: [writeText('token', token), writeText('token-2', `${token}-2`)],
        authenticate: true,
      },
    }),
  ]
  const runs = ['a', '1'].map((member) => start(t, ['run', bank, ...config, '--member', member]))
  await eventually(
    () => runs.some(({ out }) => jsonLines(out).some(({ role }) => role === 'standby')),
    'a pair',
  )
  recordShape(
    'hotpair run probes',
    jsonLines(runs[0].out).find(({ type }) => type === 'probes'),
  )
  const watch = start(t, ['watch', 'moved', '--query', 'balance', '--args', '1', ...config])
  await eventually(() => jsonLines(watch.out).length === 1, 'the state')
  const keyed = ['--idempotency-key', 'k', ...config]
  recordValue(
    'hotpair call',
    [
      await command(t, 'call', ['call', 'deposit', '{"cents":5}', ...keyed]),
      await command(t, 'call -', ['call', 'deposit', '-', ...keyed], { input: '{"cents":5}' }),
    ].map(({ result }) => result.balance),
  )
  await eventually(() => jsonLines(watch.out).length === 2, 'the event')
  watch.child.kill('SIGINT')
  recordValue('hotpair watch', [jsonLines(watch.out), (await watch.ended).code])
  await command(t, 'call that fails', ['call', 'overdraw', '"declared"', ...config])
  await command(t, 'call without JSON', ['call', 'deposit', '{', ...config])
  const query = ['query', 'balance', '--json', '--ca', tls.cert]
  recordValue(
    'hotpair query',
    await command(t, 'query by HTTPS', [
      ...query,
      '--url',
      `https://${http.a}`,
      '--token-file',
      'token',
      '--timeout',
      '20000',
    ]),
  )
  await command(t, 'query with HOTPAIR_SERVICE_TOKEN', query, {
    env: { HOTPAIR_SERVICE_URL: `${listen.a},${listen.b}`, HOTPAIR_SERVICE_TOKEN: token },
  })
  await command(t, 'query with HOTPAIR_SERVICE_TOKEN_FILE', [...query, '--url', listen.b], {
    env: { HOTPAIR_SERVICE_TOKEN_FILE: 'token-2' },
  })
  await command(t, 'query without a token', [...query, '--url', listen.b])
  facts.add(`hotpair status of one file: exit ${(await hotpair(t, ['status', ...config])).code}`)
  recordShape(
    'status.service.certificate',
    (await (await fetch(`http://${sides.a}/status`)).json()).members.a.service.certificate,
  )
  recordMetrics(await (await fetch(`http://${sides.a}/metrics`)).text())

  await command(t, 'backup --require-current', [
    'backup',
    'x.hotpair',
    ...config,
    '--member',
    'a',
    '--require-current',
  ])
  const differing = changedBank(1)
  await command(t, 'replay of two versions', [
    'replay',
    '--json',
    '--app',
    bank,
    '--app',
    differing,
    'x.hotpair',
  ])
  for (const run of runs) {
    run.child.kill()
    await run.ended
  }
  const offline = (folder) => [
    '--json',
    '--member',
    'bank-0',
    '--config',
    writeJson('offline.json', { pair: 'bank', members, arbiter: 'none', storage: { folder } }),
  ]
  recordValue(
    'warnings of a backup',
    (
      await command(t, 'backup of a stopped member', ['backup', 'y.hotpair', ...offline('a')])
    ).warnings.map(({ kind }) => kind),
  )
  await command(t, 'backup --require-current of a stopped member', [
    'backup',
    'z.hotpair',
    ...offline('a'),
    '--require-current',
  ])
  await command(t, 'restore --member', ['restore', 'x.hotpair', ...offline('restored')])
}

export async function settingsFiles(t: Test): Promise<void> {
  await command(t, 'call with an unknown flag', ['call', '--no-such-flag', '--help'])
  for (const [folder, flag] of [
    ['one', '--one-file'],
    ['many', '--partitions=2'],
  ]) {
    await hotpair(t, ['init', 'surface', '--folder', folder, flag])
    for (const name of readdirSync(folder)) facts.add(`hotpair init ${flag} writes ${name}`)
  }
  await command(t, 'check of partitions without clients', [
    'check',
    writeJson('c.json', {
      name: 'x',
      partitions: 1,
      hosts: { h1: '127.0.0.1', h2: '::1' },
      arbiter: 'none',
      service: false,
    }),
  ])
}
