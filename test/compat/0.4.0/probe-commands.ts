/** Probes of `hotpair effects`, `check` and `dev`, of overload, and of a query that hangs. */

import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'hotpair/client'
import * as web from 'hotpair/web'
import type { Test } from 'tap'
import { ProcessPair } from '../../support/process-pair.js'
import { start } from '../../support/processes.js'
import { eventually, windowOf } from '../../support/timing.js'
import { recordValue, token, tokenOf, writeText } from '../0.3.0/support.js'
import { facts, recordCommand, recordErrorCode, recordShape } from '../facts.js'
import { freeAddress, freeMembers, jsonLines, linesOf, secret, writeJson } from '../support.js'
import { copyModule, desk } from './support.js'

export async function runningPair(t: Test): Promise<void> {
  const pair = await ProcessPair.create(t, desk, {
    ...{ ...windowOf(4_000), hangAfterMs: 6_000, secret, operator: {} },
    service: { authenticate: true, maxQueueMs: 300 },
  })
  await pair.startBoth()
  const config = `--json --config ${pair.configOf('a')}`
  for (const args of ['drill', 'doctor --seconds 1', 'switchover --dry-run'])
    await recordCommand(t, args.split(' ')[0], `${args} ${config}`)

  const endpoints = Object.values(pair.listen)
  const client = await connect({ endpoints, token: tokenOf('ann'), timeoutMs: 60_000 })
  t.teardown(() => client.close())
  for (const key of ['one', 'two', 'three']) await client.call('hold', key)
  const areRetrying = async () =>
    (await pair.client('a').effects({ state: 'retrying' })).count === 3
  await eventually(areRetrying, 'the effects have failed once')
  const filter = '--name stuck --caller ann --state retrying --limit 1'
  const [list] = await recordCommand(t, 'effects list', `effects list ${filter} ${config}`)
  recordShape('hotpair effects', list)
  for (const args of [
    'retry one --reason why',
    'cancel --key one',
    'cancel one',
    'cancel',
    'cancel --all',
  ]) {
    const [answer] = await recordCommand(t, `effects ${args}`, `effects ${args} ${config}`)
    recordValue(`hotpair effects ${args}`, answer)
  }
  const access = `--url ${pair.operator.a} --token-file ${writeText('token', token)}`
  await recordCommand(t, 'effects --url', `effects ${access}`)
  await recordCommand(t, 'effects without a member', `effects --url ${await freeAddress()}`)

  await recordErrorCode('a query that hangs', () => client.query('endless'))
  await recordErrorCode('the same query again', () => client.query('endless'))
  // Calls of 100 ms arrive ten times as fast as they can run.
  const refused = 'under overload: ERR_HOTPAIR_OVERLOADED not-executed'
  const calls = []
  for (; calls.length < 400 && !facts.has(refused); await sleep(10))
    calls.push(recordErrorCode('under overload', () => client.call('slow', 100)))
  await Promise.all(calls)
  await pair.kill()
}

export async function settingsFiles(t: Test): Promise<void> {
  const check = async (label, ...args) => {
    const [{ isValid }] = await recordCommand(t, `check ${label}`, `check --json ${args.join(' ')}`)
    recordValue(`hotpair check ${label}`, isValid)
  }
  const [members, listen, address] = [await freeMembers(), await freeMembers(), await freeAddress()]
  const file = (more) =>
    writeJson('members.json', { pair: 'desk', members, secret, arbiter: 'none', ...more })
  const witness = (pair) =>
    writeJson('witness.json', {
      listen: address,
      folder: '/var/lib/witness',
      pairs: { [pair]: { secret } },
    })
  const witnessed = file({ arbiter: { witness: { address } } })
  await check('of a witness', witness('desk'))
  await check('of members and their witness', witnessed, witness('desk'))
  await check('of members and a witness without their pair', witnessed, witness('other'))
  const dubious = file({ secret: `\${A_PLACEHOLDER_FOR_A_SECRET}` })
  await check('--lenient of a dubious value', '--lenient', dubious)
  const added = file({
    ...{ batchOutputs: true, checkRestore: true, checkShape: false, onResultsDiffer: 'continue' },
    ...{ nativeLink: false, memoryLimitBytes: 2 ** 29 },
    service: { listen, lenientArguments: true, maxQueueMs: 300 },
  })
  await check('of the new settings', added)

  await recordCommand(t, 'effects --partition --help', 'effects --partition=0 --help')
  await recordCommand(t, 'dev --inspect --help', 'dev --inspect --help')
  // An unknown flag fails even beside --help, so exit code 0 shows that each flag is known.
  await recordCommand(t, 'dev with an unknown flag', 'dev --no-such-flag --help')
  await recordCommand(t, 'dev without its module', 'dev none.mjs')
}

export async function openDev(t: Test, module: string, ...flags: string[]) {
  const run = start(t, ['dev', module, '--json', '--port', '0', ...flags])
  /** Resolves with the next line of this type after `act`. */
  const answerTo = (act: () => unknown, type: string) => {
    const { length } = linesOf([run], type)
    act()
    return eventually(() => linesOf([run], type)[length], `hotpair dev prints "${type}"`)
  }
  await answerTo(() => {}, 'loaded')
  const [{ url }] = linesOf([run], 'listening')
  const ask = async (headers = {}) => {
    const response = await fetch(`${url}/queries/count`, { method: 'POST', headers })
    return [response.status, await response.json().catch(() => ({}))]
  }
  return {
    url,
    ask,
    answerTo,
    type: (line: string, type: string) => answerTo(() => run.child.stdin.write(`${line}\n`), type),
    recordCount: async (label: string) => recordValue(label, (await ask())[1].result),
    async stop(signal: NodeJS.Signals) {
      run.child.kill(signal)
      facts.add(`hotpair dev after ${signal}: exit ${(await run.ended).code}`)
      for (const line of jsonLines(run.out)) recordShape(`hotpair dev ${line.type}`, line)
    },
  }
}

async function devClients({ url, ask }): Promise<void> {
  const [type] = (await fetch(url)).headers.get('content-type').split(';')
  facts.add(`hotpair dev: the page is ${type}`)
  const clients = [
    await connect({ endpoints: [new URL(url).host], token: 'ann:development-token' }),
    await web.connect({ endpoints: [url] }),
  ]
  const ofEach = (use) => Promise.all(clients.map(use))
  recordValue(
    'hotpair dev: callers',
    await ofEach(async (each) => (await each.call('echo')).caller),
  )
  recordValue(
    'hotpair dev: live',
    await ofEach(async (each) => (await each.live('count').next()).value),
  )
  await ofEach((each) => each.close())
  for (const origin of ['http://localhost:5173', 'https://other.test'])
    recordValue(`hotpair dev: a call from ${origin}`, (await ask({ origin }))[0])
}

export async function development(t: Test): Promise<void> {
  const module = copyModule('desk.mjs')
  let dev = await openDev(t, module)
  await devClients(dev)
  await dev.type('call add', 'result')
  recordValue('hotpair dev: typed query', (await dev.type('query indexed "id"', 'result')).message)
  recordValue('hotpair dev: typed call that fails', (await dev.type('call refuse', 'error')).code)
  const answers = { state: 'result', kill: 'role', switchover: 'role', reload: 'loaded' }
  for (const [line, type] of Object.entries(answers)) {
    await dev.type(line, type)
    await dev.recordCount(`hotpair dev: the count after ${line}`)
  }
  await recordCommand(t, 'dev twice', `dev ${module} --port 0`)
  const changed = readFileSync(module, 'utf8').replace("counts.get('calls') ?? 0", '100 + ($&)')
  await dev.answerTo(() => writeText(module, changed), 'loaded')
  await dev.recordCount('hotpair dev: the count after a save')
  await dev.stop('SIGINT')

  dev = await openDev(t, module, '--auth')
  recordValue('hotpair dev --auth, in the next run', [
    await dev.ask({ authorization: `Bearer ${tokenOf('ann')}` }),
    (await dev.ask({ authorization: 'Bearer ann:development-token' }))[0],
  ])
  await dev.stop('SIGHUP')

  dev = await openDev(t, module, '--reset')
  await dev.recordCount('hotpair dev --reset')
  await dev.type('call add', 'result')
  await dev.type('reset', 'loaded')
  await dev.recordCount('hotpair dev: the count after reset')
  await dev.stop('SIGTERM')
  for (const name of readdirSync(join(dirname(module), '.hotpair')))
    facts.add(`hotpair dev writes .hotpair/${name}`)
}
