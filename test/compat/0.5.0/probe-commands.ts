/** Probes of rows, imports, the archive and rehearsals on a running pair, and in `hotpair dev`. */

import { copyFileSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { connect } from 'hotpair/client'
import * as web from 'hotpair/web'
import type { Test } from 'tap'
import { flipBit } from '../../nemesis/service/damage.js'
import { ids, ProcessPair } from '../../support/process-pair.js'
import { hotpair } from '../../support/processes.js'
import { eventually } from '../../support/timing.js'
import { recordValue, writeText } from '../0.3.0/support.js'
import { openDev } from '../0.4.0/probe-commands.js'
import { newProject, pick } from '../0.4.0/support.js'
import { facts, recordErrorCode, recordMetrics, recordShape } from '../facts.js'
import { freeAddress, jsonLines, linesOf, nextMoment, outputOf, writeJson } from '../support.js'
import { commandsOf, desk, release } from './support.js'

/** An unsigned JWT that expires after this time. */
const jwt = (seconds = 3_600): string =>
  ['{"alg":"none"}', JSON.stringify({ exp: Date.now() / 1_000 + seconds }), 'fake']
    .map((part) => Buffer.from(part).toString('base64url'))
    .join('.')
const codeIn = (text: string) => /ERR_HOTPAIR_\w+/.exec(text)?.[0]
const keysOf = (lines) => lines.map(({ key }) => key)

const batch = {
  format: 1,
  table: 'prices',
  isDryRun: false,
  keys: [],
  records: ['{"key":"p4","row":{"cents":"4"}}'],
}
/** The code whose rewrite fails for one price. */
const broken = { EDITION: '3', BAD: 'p3' }

/** Records the status and the error code of a request, and resolves with its JSON lines. */
async function request(label: string, where: string, body?: unknown) {
  const headers = {
    'content-type': 'application/json',
    ...(where.includes('/commands/') && { authorization: `Bearer ${jwt()}` }),
  }
  const init = { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) }
  const response = await fetch(`http://${where}`, init)
  const lines = jsonLines(`${await response.text()}\n`)
  facts.add(`HTTP ${label}: ${response.status} ${lines[0]?.code ?? ''}`.trim())
  return lines
}

async function recordProblem(pair: ProcessPair, id, kind: string): Promise<void> {
  await pair.untilStatus(id, ({ problems }) => problems.some((each) => each.kind === kind))
  facts.add(`problem ${kind}`)
}

export async function runningPair(t: Test): Promise<void> {
  const url = pathToFileURL('archive').href
  const pair = await ProcessPair.create(t, desk, {
    storage: { archive: { url } },
    service: { authenticate: true, maxClients: 1, maxQueueMs: 20_000 },
    operator: { rows: 'write' },
  })
  await pair.startWitness()
  await pair.startBoth()
  await pair.client('a').switchover({ to: 'a' }, 30_000)
  const endpoints = ids.map((id) => `http://${pair.http[id]}`)
  const page = await web.connect({ endpoints, token: jwt() })
  t.teardown(() => page.close())
  const command = commandsOf(t, ['--config', pair.configOf('a')])

  await imports(command)
  const at = await nextMoment()
  await page.call('put', ['prices', [['late', { cents: 9n }]]])
  await rowCommands(t, pair, command)
  await routes(pair, command)
  await archiveStatus(pair, at)
  await archiveCommands(t, pair, { url, at })
  await replays(t)
  await rehearsals(pair, command)
  await events(pair)

  const switchover = () => pair.client('a').switchover({ to: 'b' }, 30_000)
  await eventually(switchover, 'the switchover', { retryErrors: true })
  await recordProblem(pair, 'b', 'migrate-failed')
  await page.call('begin', 'p3')
  await recordProblem(pair, 'b', 'work-kept')
  const access = { endpoints: [pair.listen.b], token: jwt() }
  const only = await connect(access)
  t.teardown(() => only.close())
  await t.rejects(connect(access), 'a client beyond maxClients is refused')
  await recordProblem(pair, 'b', 'clients-refused')
  await damagedWitness(pair)
  await pair.kill()
}

async function imports(command): Promise<void> {
  async function importFile(label: string, fileAndFlags: string, text: string) {
    writeText(fileAndFlags.split(' ')[0], text)
    const [answer] = await command(`import ${label}`, `import prices ${fileAndFlags} --json`)
    const known = pick(answer, 'rows added replaced unchanged written code line')
    recordValue(`hotpair import ${label}`, known)
  }
  await importFile('--dry-run', 'one.csv --key sku --dry-run', 'sku,cents\np1,1\n')
  const sheet = '\ufeffPrices\r\n\r\nsku;cents\r\n007;1\r\np2;2\r\n;\r\np3;2\r\n'
  await importFile('of a spreadsheet', 'two.csv --key sku', sheet)
  const plainLine = '{"key":"p2","row":{"cents":"2"}}\n'
  const taggedLine = '{"key":"p4","row":{"cents":{"$hotpair":["integer","4"]}},"version":1}\n'
  await importFile('of JSON Lines', 'three.txt --format jsonl', plainLine + taggedLine)
  await importFile('of a row that does not fit', 'four.csv --key sku', 'sku,cents\np5,5\np6,many\n')
  await importFile(
    'of a line that is no JSON',
    'five.jsonl',
    '{"key":"p5","row":{"cents":"5"}}\n{\n',
  )
  await command('import into an unknown table', 'import none one.csv --key sku')
}

async function rowCommands(t: Test, pair: ProcessPair, command): Promise<void> {
  recordShape('hotpair rows', (await command('rows', 'rows --json'))[0])
  const rowsWith = (flags: string) => command(`rows ${flags}`, `rows prices --json ${flags}`)
  const whole = (await rowsWith('--key 007')).map((line) => pick(line, 'key row version'))
  recordValue('hotpair rows --key 007', whole)
  for (const flags of [
    '--prefix p --reverse --limit 2',
    '--from p2 --to p4',
    '--by cents --key 2',
    '--duplicates cents',
    '--failed',
    '--all --format jsonl',
  ])
    recordValue(`hotpair rows ${flags}`, keysOf(await rowsWith(flags)))
  const asCsv = 'rows prices --format csv --key 007 --config'.split(' ')
  recordValue('hotpair rows --format csv', await outputOf(t, ...asCsv, pair.configOf('a')))
  await command('rows --format table', 'rows prices --format table')
  for (const label of ['--output', '--output that exists'])
    await command(`rows ${label}`, 'rows prices --output prices.jsonl')
  recordValue('the mode of an export', (statSync('prices.jsonl').mode & 0o777).toString(8))
  await command('rows of an unknown table', 'rows none')
  await commandsOf(t)('rows without a member', `rows prices --url ${await freeAddress()}`)
}

async function routes({ http, operator }: ProcessPair, command): Promise<void> {
  await request('a row that does not fit', `${http.a}/commands/put`, ['prices', [['p5', {}]]])
  recordShape('/rows', (await request('GET /rows', `${operator.a}/rows`))[0])
  const firstRow = `${operator.b}/rows?table=prices&limit=1&columns=true`
  const [head, { key }, { end }] = await request('GET /rows?table', firstRow)
  recordValue('GET /rows?table', [pick(head, 'format fields'), key, end.rows, typeof end.cursor])
  const [next] = await command(
    'rows --cursor',
    `rows prices --json --limit 1 --cursor ${end.cursor}`,
  )
  recordValue('hotpair rows --cursor', next.key)
  const [imported] = await request('POST /rows/import', `${operator.a}/rows/import`, batch)
  recordValue('POST /rows/import', pick(imported, 'count'))

  const headers = { authorization: `Bearer ${jwt(2)}` }
  const stream = await fetch(`http://${http.a}/queries/calls/live`, { headers })
  facts.add(`a live query at the expiry of its JWT: ${codeIn(await stream.text())}`)
}

async function archiveStatus(pair: ProcessPair, at: string): Promise<void> {
  const { storage, service } = await pair.untilStatus(
    'a',
    ({ storage: { archive } }) => archive.lagMs === 0 && archive.newestAt > Date.parse(at),
  )
  recordShape('/status.members.*.storage.archive', storage.archive)
  recordShape('/status.members.*.service.liveLagMs', service.liveLagMs)
  const ofStandby = (await pair.client('b').memberStatus()).storage.archive
  recordValue('the states of the archive', [storage.archive.state, ofStandby.state])
  recordMetrics(await (await fetch(`http://${pair.operator.a}/metrics`)).text())
}

async function archiveCommands(t: Test, pair: ProcessPair, { url, at }): Promise<void> {
  const command = commandsOf(t, ['--json'])
  const withShape = async (label: string, commandLine: string) => {
    const [answer] = await command(label, commandLine)
    recordShape(`hotpair ${label}`, answer)
    return answer
  }
  const { timelines } = await withShape('archive', `archive ${url}`)
  const moment = `--at ${at} --timeline ${timelines[0].id}`
  await withShape('archive --name', `archive ${url} ${moment} --name put --minutes 1 --limit 5`)
  const config = pair.configOf('a')
  await withShape('backup --from', `backup then.hotpair --from ${url} ${moment} --config ${config}`)
  const rows = await command('rows --backup', 'rows prices --backup then.hotpair')
  recordValue('hotpair rows --backup', keysOf(rows))

  const other = writeJson('other.json', {
    ...JSON.parse(readFileSync(config, 'utf8')),
    pair: 'other',
  })
  for (const [label, flags] of Object.entries({
    'before the start': [url, '--at', '2000-01-01T00:00:00Z'],
    'without an archive': [`${url}-none`],
    'of another pair': [url, '--config', other],
  })) {
    const { code, out, err } = await hotpair(t, [
      'backup',
      'none.hotpair',
      '--json',
      '--from',
      ...flags,
    ])
    facts.add(`hotpair backup --from ${label}: exit ${code} ${codeIn(out + err)}`)
  }
}

async function replays(t: Test): Promise<void> {
  const replayWith = (env) => commandsOf(t, ['--app', desk, 'then.hotpair'], env)
  await replayWith({ EDITION: '3' })('replay of tables that fit', 'replay')
  const [report] = await replayWith(broken)('replay of tables that fail', 'replay --json')
  recordShape('hotpair replay.rehearsal', report.rehearsal)
}

async function rehearsals(pair: ProcessPair, command): Promise<void> {
  const { operator } = pair
  const unchanged = await command('rehearsal without a change', 'rehearsal --json')
  recordValue('hotpair rehearsal without a change', unchanged)
  await request('POST /rehearsal/accept without a failure', `${operator.a}/rehearsal/accept`, {})
  await pair.stop('b')
  pair.settings.operator = { rows: 'read' }
  pair.start('b', { env: broken })
  await recordProblem(pair, 'a', 'rehearsal-failed')
  await request('POST /rows/import with rows "read"', `${operator.b}/rows/import`, batch)

  const untilRehearsal = async (accept) => {
    const status = await pair.untilStatus('b', ({ service }) => accept(service.database.rehearsal))
    return status.service.database.rehearsal
  }
  const failed = await untilRehearsal((each) => each?.isComplete)
  recordShape('/status.members.*.service.database.rehearsal', failed)
  recordValue('a failed rehearsal', [
    pick(failed, 'state isComplete'),
    pick(failed.findings[0], 'table kind isFailure rows'),
    await pair.probe('b', '/readyz'),
  ])
  recordValue('hotpair rehearsal', (await command('rehearsal', 'rehearsal --json'))[0].b.state)
  const rows = await command('rows --failed, for the standby', 'rows prices --json --failed')
  const errors = rows.map(({ key, error }) => [key, typeof error])
  recordValue('hotpair rows --failed, for the standby', errors)
  const client = pair.client('a')
  await recordErrorCode('a switchover after a failed rehearsal', () =>
    client.switchover({}, 30_000),
  )
  const accepted = await command('rehearsal --accept', 'rehearsal --accept --reason why --json')
  recordValue('hotpair rehearsal --accept', accepted)
  recordValue(
    'an accepted rehearsal',
    (await untilRehearsal((each) => each.state !== 'failed')).state,
  )
  facts.add(`OperatorClient.acceptRehearsal: ${typeof client.acceptRehearsal}`)
}

/** Follows both members' events until one of them has reported each operation. */
async function events({ operator }: ProcessPair): Promise<void> {
  const stop = new AbortController()
  const texts = { a: '', b: '' }
  const streams = ids.map(async (id) => {
    const { body } = await fetch(`http://${operator[id]}/events?after=0`, { signal: stop.signal })
    for await (const text of body.pipeThrough(new TextDecoderStream())) texts[id] += text
  })
  const ended = Promise.allSettled(streams)
  for (const what of ['accept-rehearsal', 'import-rows']) {
    await eventually(() => ids.some((id) => texts[id].includes(`"what":"${what}"`)), what)
    facts.add(`event ${what}`)
  }
  stop.abort()
  await ended
}

async function damagedWitness(pair: ProcessPair): Promise<void> {
  await pair.stop('witness')
  const folder = join(pair.folder, 'witness')
  flipBit(folder, 0.5)
  await pair.startWitness()
  const line = await eventually(() => linesOf([pair.running.witness], 'damaged')[0], 'the damage')
  recordShape('hotpair witness damaged', line)
  const hasCopy = readdirSync(folder).some((name) => name.endsWith('.record.damaged'))
  recordValue('the witness keeps a damaged copy', hasCopy)
}

export async function development(t: Test): Promise<void> {
  const folder = newProject()
  for (const name of ['desk.mjs', 'schema.mjs']) copyFileSync(release + name, join(folder, name))
  const dev = await openDev(t, join(folder, 'desk.mjs'), '--calls')
  await dev.type('call put ["entries", [[1n, {"id": "one", "at": Date("2027-01-31")}]]]', 'result')
  const command = commandsOf(t, ['--json', '--url', dev.url])
  const rows = await command('rows of hotpair dev', 'rows entries')
  const typed = rows.map((line) => pick(line, 'key row'))
  recordValue('hotpair dev: a typed bigint and date', typed)
  const file = writeText('dev.csv', 'sku\tcents\np1\t1\n')
  await command('import into hotpair dev', `import prices ${file} --key sku`)
  await dev.stop('SIGTERM')
}
