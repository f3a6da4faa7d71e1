/** Probes of live queries, HTTP, the operator's view of effects, and monitoring. */

import { connect } from 'hotpair/client'
import { OperatorClient, serveOperator } from 'hotpair/operator'
import { defineService, event, openService, table, tryAgain } from 'hotpair/service'
import * as web from 'hotpair/web'
import type { Test } from 'tap'
import { serve } from '../../service/http-support.js'
import { ids, peerOf } from '../../support/process-pair.js'
import { deadlineMs, eventually } from '../../support/timing.js'
import { readEvents, recordValue, tokenOf } from '../0.3.0/support.js'
import {
  commonOptions,
  facts,
  recordErrorCode,
  recordFaults,
  recordMetrics,
  recordShape,
} from '../facts.js'
import { freeMembers } from '../support.js'
import { pick } from './support.js'

const service = defineService({
  tables: { rows: table({ indexes: { email: { fields: ['email'], unique: true } } }) },
  limits: { rowBytes: 1_024, transactionBytes: 4_096, tableBytes: 8_192 },
  events: { put: event() },
  commands: {
    put({ rows }, entries, ctx) {
      for (const [key, row] of entries) rows.set(key, row)
      ctx.publish('put', rows.size)
      return rows.size
    },
    update: ({ rows }, key) => rows.update(key, (row) => row),
    unplain: ({ rows }) => rows.set(1, () => {}),
    start: (_, key, ctx) => ctx.start('stuck', key, { key }),
  },
  queries: {
    size: ({ rows }, more, { caller }) => [rows.size + (more ?? 0), caller],
    echo: (_, args) => args,
    fail: ({ rows }) => rows.update,
  },
  effects: {
    stuck: {
      run: () => Promise.reject(new Error('stuck')),
      retry: { attempts: Infinity, delayMs: 600_000, maxDelayMs: 600_000 },
      done: (_, __, { error }) => error.code,
    },
  },
})

function authenticate(given: string): string | undefined {
  if (given === tokenOf('later')) throw tryAgain(new Error('down'))
  if (given === tokenOf('status')) throw Object.assign(new Error('down'), { status: 503 })
  return given.startsWith(tokenOf('')) ? given.slice(tokenOf('').length) : undefined
}

const request = (address: string, path: string, { headers = {}, ...init } = {}) =>
  fetch(`http://${address}${path}`, {
    headers: { authorization: `Bearer ${tokenOf('ann')}`, ...headers },
    signal: AbortSignal.timeout(deadlineMs),
    ...init,
  })
const post = (value, headers = {}) => ({ method: 'POST', body: JSON.stringify(value), headers })

/** Returns a function that sends a request to `address`, and records the response. */
const askerOf = (address: string) => async (label: string, path: string, init?) => {
  const response = await request(address, path, init)
  recordValue(`HTTP ${label}`, [response.status, pick(await response.json(), 'result code')])
}

export async function servedPair(t: Test): Promise<void> {
  const [members, listen, http, sides] = [
    await freeMembers(),
    await freeMembers(),
    await freeMembers(),
    await freeMembers(),
  ]
  const servers = []
  for (const member of ids) {
    const server = await openService(service, {
      ...{ ...commonOptions, member, members, listen: listen[member], http: http[member] },
      ...{ warmup: false, hangAfterMs: 15_000, memoryLimitBytes: 2 ** 32, authenticate },
    })
    t.teardown(() => server.close())
    const peer = `http://${sides[peerOf(member)]}`
    const side = await serveOperator(recordFaults(server.member), { listen: sides[member], peer })
    t.teardown(() => side.close())
    servers.push(server)
  }
  const [server] = servers
  const isReady = () => servers.every(({ member }) => member.status().readiness.isReady)
  await eventually(isReady, 'a pair')
  const operator = new OperatorClient(new URL(`http://${sides.b}`))
  recordShape('switchover', await operator.switchover({ to: 'a' }, 30_000))
  await eventually(isReady, 'a pair')

  const token = tokenOf('ann')
  const urls = Object.values(http).map((each) => `http://${each}`)
  const client = await connect({ endpoints: Object.values(listen), token })
  const page = await web.connect({ endpoints: urls, token })
  t.teardown(() => Promise.all([client.close(), page.close()]))
  await liveQueries(server, { client, web: page, server })
  await requests(http.b)
  await sharedStream(http.b)
  const lenient = askerOf(await serve(t, server.httpHandler({ lenientArguments: true })))
  for (const search of 'args=9007199254740993 args={"a":1,"a":2} other=1 args=1&args=2 args="+49"'.split(
    ' ',
  ))
    await lenient(`lenientArguments with ?${search}`, `/queries/echo?${search}`)
  await effects(client, operator, sides.b)
  await tableErrors(server, http.b)
  await monitoring(server, operator, sides.a)
}

async function liveQueries(server, callers): Promise<void> {
  for (const [key, [name, caller]] of Object.entries(callers).entries()) {
    const stop = new AbortController()
    const own = caller === server && { caller: 'own' }
    const live = caller.live('size', 100, { signal: stop.signal, timeoutMs: 20_000, ...own })
    const first = await live.next()
    await server.call('put', [[key + 1, { email: String(key + 1) }]])
    const second = await live.next()
    stop.abort()
    recordValue(`${name}: live`, [first.value, second.value, (await live.next()).done])
    for (const [label, ...query] of [
      ['of a query that fails', 'fail'],
      ['of an unknown query', 'none'],
      ['with 8,000 bytes of arguments', 'echo', 'x'.repeat(8_000)],
    ])
      await recordErrorCode(`${name}: live ${label}`, () => caller.live(...query).next())
  }
}

/** These and the shared stream are also what a page sends that has bundled `hotpair/web` of 0.4.0. */
async function requests(address: string): Promise<void> {
  const ask = askerOf(address)
  const tagged = (tag) => ({ headers: { accept: `*/*, application/vnd.hotpair;v=1;${tag}` } })
  const greeting = await (await request(address, '/_hotpair', tagged('id=page.0;ms=5000'))).json()
  recordValue('HTTP greeting', pick(greeting.result, 'releasesKeys hasLive held'))
  await ask('a tagged call', '/queries/size', tagged('id=page.1;ms=20000'))
  const live = await request(address, '/queries/size/live?args=100')
  const [type] = live.headers.get('content-type').split(';')
  recordValue('HTTP live', [live.status, type, (await readEvents(live, 1)).map(({ data }) => data)])
  for (const [name, thrown] of Object.entries({ later: 'tryAgain()', status: 'a status of 503' })) {
    const headers = { authorization: `Bearer ${tokenOf(name)}` }
    await ask(`authenticate throws ${thrown}`, '/queries/size', { headers })
  }
}

async function sharedStream(address: string): Promise<void> {
  const ask = askerOf(address)
  const stream = await request(address, '/watch/_stream', post({ version: 1 }))
  const reader = stream.body.pipeThrough(new TextDecoderStream()).getReader()
  let text = ''
  const readUntil = async (pattern: RegExp) => {
    while (!pattern.test(text)) {
      const { done, value } = await reader.read()
      if (done) throw new Error(`the stream has ended without ${pattern}: ${text}`)
      text += value
    }
    return pattern.exec(text)
  }
  const [, id] = await readUntil(/^stream: ?(\S+)\n/m)
  const joining = (to) => ({
    headers: { accept: `*/*, application/vnd.hotpair.join;v=1;id=${to}` },
  })
  await ask('a watch joins the stream', '/watch/put?query=size', joining(`${id}.1`))
  await readUntil(/"state"/)
  await ask('a live query joins the stream', '/queries/size/live', joining(`${id}.2`))
  await readUntil(/"result"/)
  await ask('a watch joins an unknown stream', '/watch/put', joining('other.3'))
  const leaving = post({ version: 1, stream: id, remove: [2] })
  await ask('a live query leaves the stream', '/watch/_stream', leaving)
  const keyed = post([], { 'idempotency-key': 'first' })
  await ask('a keyed command', '/commands/put', keyed)
  await readUntil(/"event".*\n/)
  await reader.cancel()
  const items = []
  let watch: number
  for (const [, field, value] of text.matchAll(/^(watch|data): ?(.*)$/gm)) {
    if (field === 'watch') watch = Number(value)
    else items.push([watch, JSON.parse(value)])
  }
  recordValue('HTTP shared stream', items)

  const releasing = post([], { 'idempotency-key': 'second', 'hotpair-release': 'first' })
  await ask('a command releases a key', '/commands/put', releasing)
  await eventually(async () => !(await request(address, '/commands/put', keyed)).ok, 'the release')
  await ask('a released key', '/commands/put', keyed)
}

async function effects(client, operator: OperatorClient, address: string): Promise<void> {
  const waiting = Promise.all(['one', 'two'].map((key) => client.call('start', key)))
  const areRetrying = async () => (await operator.effects({ state: 'retrying' })).count === 2
  await eventually(areRetrying, 'the effects have failed once')
  const ask = async (path, value?) => {
    const init = value && post(value, { 'content-type': 'application/json' })
    const response = await request(address, path, init)
    return [response.status, await response.json()]
  }
  const [, list] = await ask('/effects?name=stuck&caller=ann&state=retrying&limit=1')
  recordShape('/effects', list)
  const listed = list.effects.map((each) => pick(each, 'name key caller state attempts'))
  recordValue('GET /effects', [list.count, listed])
  for (const state of ['parked', 'held', 'unknown', 'running', 'queued', 'finishing'])
    recordValue(`GET /effects?state=${state}`, await ask(`/effects?state=${state}`))
  recordValue('POST /effects/retry', await ask('/effects/retry', { key: 'one', reason: 'why' }))
  recordValue('POST /effects/cancel', await ask('/effects/cancel', { key: 'one' }))
  recordValue('POST /effects/cancel without a filter', (await ask('/effects/cancel', {}))[0])
  const answer = await operator.changeEffects('cancel', { all: true })
  recordValue('OperatorClient.changeEffects', [answer, await waiting])
}

async function tableErrors(server, address: string): Promise<void> {
  const ask = askerOf(address)
  const filler = (count, from, bytes = 900) =>
    Array.from({ length: count }, (_, n) => [from + n, 'x'.repeat(bytes)])
  for (const [label, name, args] of [
    ['an invalid key', 'put', [[null, 1]]],
    ['no row', 'update', 99],
    ['a duplicate', 'put', [[99, { email: '1' }]]],
    ['a large row', 'put', filler(1, 10, 2_000)],
    ['a large transaction', 'put', filler(5, 10)],
    ['a row that is not plain', 'unplain'],
  ])
    await ask(label, `/commands/${name}`, post(args))
  for (let key = 10; key < 30; key++) await server.call('put', filler(1, key)).catch(() => {})
  await ask('full tables', '/commands/put', post(filler(1, 99)))
  const isFull = () => server.member.status().problems.some(({ kind }) => kind === 'tables-full')
  await eventually(isFull, 'the problem tables-full')
  facts.add('problem tables-full')
}

async function monitoring(server, operator: OperatorClient, address: string): Promise<void> {
  const own = server.member.status()
  const { dataLink, service, resources } = own
  recordShape('status', own)
  const limits = [service.database.bytes, resources.timers, resources.stallMs]
  recordValue('status', [dataLink, ...limits.map(({ limit }) => limit)])
  const { outlook, members } = await operator.status()
  recordShape('/status.members.*', members.a)
  recordValue('/status.outlook', pick(outlook, 'primary failover canSwitchOver'))
  recordMetrics(await (await fetch(`http://${address}/metrics`)).text())
}
