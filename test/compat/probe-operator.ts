import { readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { logTo, notifyRoles, OperatorClient } from 'hotpair/operator'
import { portsOfPair, startAlone } from '../member/support.js'
import { ask, servePair, statusOfBoth, token } from '../operator/support.js'
import { hotpair, start } from '../support/processes.js'
import { eventually } from '../support/timing.js'
import {
  facts,
  openRecorded,
  recordCommand,
  recordMetrics,
  recordProperties,
  recordShape,
  untilFact,
} from './facts.js'
import { freeAddress, jsonLines, ledger, secret, writeJson } from './support.js'

export async function helpCommands(t, released) {
  // An unknown flag fails even beside --help, so exit code 0 shows that each flag is known.
  await recordCommand(t, 'an unknown flag beside --help', 'check --unknown --help')
  for (const fact of released) {
    const [, commandLine] = /^hotpair (.*--(help|version)): exit 0$/.exec(fact) ?? []
    if (commandLine) await recordCommand(t, commandLine, commandLine)
  }
}

export async function offlineCommands(t) {
  await recordCommand(t, 'init', 'init surface --folder new --json')
  for (const name of readdirSync('new')) facts.add(`hotpair init writes ${name}`)
  await recordCommand(t, 'check', 'check new/a.jsonc new/b.jsonc --json')
  await recordCommand(t, 'check, unfit', 'check new/a.jsonc new/a.jsonc --json')
  await recordCommand(t, 'status of nobody', `status ${await freeAddress()} --json`)
}

export async function operatedPair(t) {
  const address = await freeAddress()
  const settings = {
    listen: [address],
    folder: resolve('w'),
    quiet: false,
    pairs: { surface: { secret } },
  }
  const witness = start(t, ['witness', '--config', writeJson('w.json', settings)])
  await eventually(() => witness.out.includes('listening'), 'the witness listens')
  const arbiter = { witness: { address, timeoutMs: 3_000 } }
  const ports = await portsOfPair()
  const members = { a: `127.0.0.1:${ports.a}`, b: `127.0.0.1:${ports.b}` }
  const journal = { folder: resolve('journals'), maxBytes: 1e6, files: 2 }
  const open = (member) =>
    openRecorded(t, { member, members, secret, arbiter, journal, folder: resolve(member) })

  const first = await open('a')
  const log = (fields) => recordProperties('log', fields)
  const logger = { info: log, warn: log, error: log }
  facts.add(`logTo: ${typeof logTo(first, logger)}`)
  const command = ['/bin/sh', '-c', '(echo $1 $2; env | cut -d= -f1) >> "$0"', resolve('notified')]
  const notifier = notifyRoles(first, { command, deadlineMs: 20_000 })
  await startAlone(first)
  const second = await open('b')
  const pair = await servePair(t, { ports, first, second }, { token, logger })
  await untilReady(pair)
  for (const input of ['x', 'bad']) await first.receive(Buffer.from(input))
  await onlineCommands(t, pair)
  await routes(pair.a)
  writeJson('record.json', { pair: 'surface', secret, arbiter })
  await recordCommand(t, 'record', 'record --config record.json')
  for (const member of [first, second]) recordShape('status', member.status())
  for (const key in first.status()) facts.add(`status has ${key}`)
  recordShape('beatStatistics', first.beatStatistics())

  witness.child.kill()
  facts.add(`hotpair witness: exit ${(await witness.ended).code}`)
  for (const line of jsonLines(witness.out)) recordShape('hotpair witness', line)
  await untilFact('event arbiter.reason: string')
  await Promise.all([first.close(), second.close()])
  await notifier.close()
  for (const word of readFileSync('notified', 'utf8').split(/\s/))
    facts.add(`notify is told ${word}`)
  symlinkSync(ledger, 'ledger.mjs')
  const [file] = readdirSync('journals')
  await recordCommand(t, 'replay', `replay --json --patience 30 --app ledger.mjs journals/${file}`)
}

const untilReady = ({ first, second }) =>
  eventually(() => [first, second].every((one) => one.status().readiness.isReady), 'ready')

async function onlineCommands(t, pair) {
  writeFileSync('token', token)
  const urls = [pair.a.url, pair.b.url]
  const common = `--url ${urls.join(' --url ')} --token-file token --json`
  for (const [label, flags] of [
    ['drill', '--rounds 1 --deadline 20000'],
    ['switchover', '--to b --reason test --deadline 20000'],
    ['switchover', '--to a --deadline 20000'],
    ['switchover --dry-run', '--to b'],
    ['switchover --force', '--yes --to b'],
    ['doctor', '--seconds 1'],
  ]) {
    await recordCommand(t, label, `${label} ${flags} ${common}`)
    await untilReady(pair)
  }
  const env = { HOTPAIR_URL: pair.a.url, HOTPAIR_TOKEN: token }
  const status = await eventually(() => hotpair(t, ['status', '--json'], env), 'the status is OK', {
    accept: ({ code }) => code === 0,
  })
  facts.add(`hotpair status: exit ${status.code}, ${JSON.parse(status.out).state}`)
  recordProperties('hotpair status', JSON.parse(status.out))
  const events = await hotpair(t, ['events', ...urls, '--json', '--after', '0'], {
    HOTPAIR_TOKEN_FILE: 'token',
  })
  for (const line of jsonLines(events.out)) recordShape(`hotpair events ${line.type}`, line)
}

async function routes(operator) {
  const request = async (path, init = {}, label = '') => {
    const response = await ask(operator, path, { shown: token, ...init })
    const [type] = response.headers.get('content-type').split(';')
    facts.add(`${init.method ?? 'GET'} ${path}${label}: ${response.status} ${type}`)
    return response
  }
  for (const path of ['/', '/healthz', '/readyz', '/primary', '/standby', '/status', '/metrics']) {
    await request(path, { shown: undefined }, ' without a token')
  }
  for (const query of ['', '?only=self']) await request(`/status${query}`)
  for (const query of ['', '?after=1', '?of=peer']) await request(`/events${query}`)
  const stream = await request(
    '/events',
    { headers: { accept: 'text/event-stream' } },
    ' as a stream',
  )
  await stream.body.cancel()
  for (const key in await (await request('/host?seconds=0.1&of=peer')).json())
    facts.add(`/host has ${key}`)
  recordShape('/status', await statusOfBoth(operator, token))
  await request('/switchover')
  const body = JSON.stringify({
    to: 'b',
    reason: 'test',
    deadlineMs: 5_000,
    isDryRun: true,
    force: false,
  })
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
  recordShape('/switchover', await (await request('/switchover', post)).json())

  recordMetrics(await (await request('/metrics')).text())
  recordProperties('Operator', operator)
  recordProperties('OperatorClient', new OperatorClient(new URL(operator.url), token))
}
