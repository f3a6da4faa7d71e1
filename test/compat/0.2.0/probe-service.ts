/** Probes of a service with storage: its client, HTTP routes, status, metrics, backup and restore. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import { resolve } from 'node:path'
import { CallError } from 'hotpair'
import { connect } from 'hotpair/client'
import { OperatorClient, serveOperator } from 'hotpair/operator'
import { defineService, openService, validated } from 'hotpair/service'
import { token } from '../../operator/support.js'
import { aloneTiming, eventually, soon } from '../../support/timing.js'
import {
  commonOptions,
  facts,
  recordCommand,
  recordErrorCode,
  recordFaults,
  recordMetrics,
  recordProperties,
  recordShape,
} from '../facts.js'
import { freeAddress, freeMembers, writeJson } from '../support.js'
import { plain, shop } from './support.js'

const values = {
  big: 1n,
  date: new Date(0),
  bytes: Buffer.of(255),
  set: new Set([1]),
  map: new Map([['k', 1]]),
}
const validate = (value) =>
  typeof value === 'string' ? { value } : { issues: [{ message: 'no text', path: ['x'] }] }
const service = defineService({
  ...shop,
  commands: {
    ...shop.commands,
    text: validated({ '~standard': { validate } }, (_, text) => text),
    later: () => Promise.resolve(),
    broken: () => null.x,
    context: (_, __, ctx) => recordProperties('ctx of a command', ctx),
  },
  queries: {
    ...shop.queries,
    echo: (_, args) => args,
    values: () => values,
    now: (_, __, { now }) => typeof now,
  },
})

export async function servedPair(t) {
  const [members, operators] = [await freeMembers(), await freeMembers()]
  const optionsOf = (member) => ({
    ...commonOptions,
    member,
    members,
    storage: { folder: resolve(member) },
  })
  const servers = []
  for (const [member, peer] of ['ab', 'ba']) {
    const access = { listen: await freeAddress(), http: await freeAddress(), token, maxClients: 1 }
    const server = await openService(service, { ...optionsOf(member), ...access })
    t.teardown(() => server.close())
    recordFaults(server.member)
    server.member.whilePrimary(
      (signal) => void facts.add(`whilePrimary has a signal: ${signal instanceof AbortSignal}`),
    )
    const operator = await serveOperator(server.member, {
      listen: operators[member],
      peer: `http://${operators[peer]}`,
    })
    t.teardown(() => operator.close())
    servers.push(server)
  }
  const [first, second] = servers
  await soon(first.member.until('has-primary'), 'there is a primary')
  await eventually(() => servers.every(({ member }) => member.status().readiness.isReady), 'ready')
  recordProperties('ServiceServer', first)
  recordProperties('Member', first.member)
  t.type(first[Symbol.asyncDispose], 'function')

  await clientCalls(
    t,
    servers.map(({ address }) => address),
  )
  await httpRoutes(second.httpAddress)
  const own = await ownHttpServer(t, first)
  await statusAndMetrics(first.member, first.member.role === 'primary' ? operators.a : operators.b)

  const options = optionsOf('a')
  const config = writeJson('s.json', { ...options, operator: { listen: operators.a } })
  await recordCommand(t, 'status --config', `status --config ${config} --json`)
  await eventually(() => first.member.status().storage.unwrittenFrames === 0, 'all is on disk')
  await recordCommand(t, 'backup', `backup x.hotpair --config ${config} --json`)
  await recordCommand(t, 'backup, file exists', `backup x.hotpair --config ${config}`)
  await recordCommand(t, 'restore, folder in use', `restore x.hotpair --config ${config}`)
  const elsewhere = { ...options, members: await freeMembers() }
  const reopen = async (more) => (await openService(service, { ...elsewhere, ...more })).close()
  await recordErrorCode('folder in use', reopen)
  for (const server of servers) await server.close()
  const headers = { 'x-name': 'x', 'idempotency-key': 'late' }
  await recordResponse('member closed', `${own}/commands/add`, { headers })
  await recordErrorCode('folder of another pair', () => reopen({ pair: 'other' }))
  await restore(t, { ...options, storage: { folder: resolve('restored') } })
}

async function clientCalls(t, endpoints) {
  const { signal } = new AbortController()
  const nobody = [await freeAddress()]
  await recordErrorCode('connect without the token', () => connect({ endpoints }))
  await recordErrorCode('connect to nobody', () => connect({ endpoints: nobody, timeoutMs: 50 }))
  const client = await connect({ endpoints, token, tls: false, timeoutMs: Infinity, signal })
  t.teardown(() => client.close())
  recordProperties('Client', client)
  t.type(client[Symbol.asyncDispose], 'function')
  const events = client.subscribe('count', { signal })
  const result = await client.call('add', undefined, { idempotencyKey: 'k', timeoutMs: 30_000 })
  facts.add(`call = ${result}, event = ${(await events.next()).value}`)
  await recordErrorCode('connect beyond maxClients', async () =>
    (await connect({ endpoints, token })).close(),
  )
  const echoed = await client.query('echo', [
    values,
    Number.NaN,
    -0,
    undefined,
    { gone: undefined },
  ])
  facts.add(`values = ${JSON.stringify(plain(echoed))}`)
  facts.add(`ctx.now of a query: ${await client.query('now')}`)
  const nested = (depth) => (depth === 0 ? 0 : [nested(depth - 1)])
  for (const [label, ...call] of [
    ['context', 'context'],
    ['unknown', 'nothing'],
    ['schema', 'text', 1],
    ['function', 'add', () => {}],
    ['64 levels', 'context', nested(64)],
    ['largest', 'context', 'x'.repeat(2 ** 20 - 2_050)],
    ['too large', 'add', 'x'.repeat(2 ** 20)],
    ['longest key', 'context', 1, { idempotencyKey: 'k'.repeat(256) }],
    ['reused key', 'add', 1, { idempotencyKey: 'k' }],
    ['bad option', 'add', 1, { timeoutMs: -1 }],
    ['aborted', 'add', 1, { signal: AbortSignal.abort() }],
    ['throws', 'broken'],
    ['promise', 'later'],
  ]) {
    await recordErrorCode(`call, ${label}`, () => client.call(...call))
  }
  recordShape('CallError.issues', await client.call('text', 1).catch(({ issues }) => issues))
  const error = await client.call('refuse', { id: 'x', delayMs: 1 }).catch((thrown) => thrown)
  facts.add(
    `CallError = ${error instanceof CallError} ${error.message} ${JSON.stringify({ ...error.cause })}`,
  )
  await client.close()
  await recordErrorCode('call, closed', () => client.call('add'))
}

async function recordResponse(label, url, { headers, ...init } = {}) {
  const response = await fetch(`http://${url}`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token}`, ...headers },
    ...init,
  })
  const body = await response.json()
  const hints = ['allow', 'www-authenticate'].flatMap((name) => response.headers.get(name) ?? [])
  const content = response.ok ? [JSON.stringify(body)] : [body.code, body.outcome, ...hints]
  const type = response.headers.get('content-type')
  facts.add([`HTTP ${label}:`, response.status, type, ...content].join(' '))
  if (!response.ok) recordShape('HTTP problem', body)
}

async function httpRoutes(address) {
  const typed = (body, type) => ({ body, headers: { 'content-type': `application/${type}` } })
  const keyed = (key) => ({ headers: { 'idempotency-key': key } })
  for (const [label, path, init] of [
    ['command', '/commands/text', typed('"é"', 'json; charset=utf-8')],
    ['form content type', '/commands/text', typed('"x"', 'x-www-form-urlencoded')],
    ['no result', '/commands/context'],
    ['key k', '/commands/add', keyed('k')],
    ['key "k"', '/commands/add', keyed('"k"')],
    ['reused key', '/commands/add', { body: '1', ...keyed('k') }],
    ['query', '/queries/values'],
    ['GET query', '/queries/echo?args=%5B1%5D', { method: 'GET' }],
    ['GET command', '/commands/add', { method: 'GET' }],
    ['unknown name', '/commands/nothing'],
    ['unknown path', '/nothing'],
    ['no JSON', '/commands/add', { body: '{' }],
    ['schema', '/commands/text', { body: '1' }],
    ['too large', '/commands/add', { body: `"${'x'.repeat(2 ** 20 - 100)}"` }],
    ['form of a page', '/commands/add', { body: '1', headers: { origin: 'http://page.test' } }],
    ['no token', '/commands/add', { headers: { authorization: '' } }],
    ['handler fails', '/commands/broken'],
    ['handler sets a status', '/commands/refuse', { body: '{"id":"x","delayMs":1}' }],
  ]) {
    await recordResponse(label, address + path, init)
  }
}

/** Serves `httpHandler` with every option, and returns the address. */
async function ownHttpServer(t, server) {
  const caller = ({ headers }) => headers['x-name']
  const handler = server.httpHandler({
    caller,
    requireKey: true,
    behindTlsProxy: true,
    timeoutMs: 30_000,
  })
  const own = createServer(handler).listen(0, '127.0.0.1')
  t.teardown(() => own.close().closeAllConnections())
  await once(own, 'listening')
  const address = `127.0.0.1:${own.address().port}`
  for (const [label, headers] of [
    ['no caller', {}],
    ['requireKey', { 'x-name': 'x' }],
    ["a caller's own key", { 'x-name': 'x', 'idempotency-key': 'k' }],
  ]) {
    await recordResponse(label, `${address}/commands/add`, { headers })
  }
  return address
}

async function statusAndMetrics(member, operatorOfPrimary) {
  const status = member.status()
  for (const key in status) facts.add(`status has ${key}`)
  for (const key in status.storage) facts.add(`status.storage has ${key}`)
  recordShape('status', status)
  facts.add(`default storage.sync = ${status.storage.sync}`)
  const url = new URL(`http://${operatorOfPrimary}`)
  recordShape('/status.members.*', await new OperatorClient(url).memberStatus())
  recordMetrics(await (await fetch(new URL('/metrics', url))).text())
}

async function restore(t, options) {
  const config = (more) => writeJson('s.json', { ...options, ...more })
  await recordCommand(
    t,
    'restore, other pair',
    `restore x.hotpair --config ${config({ pair: 'other' })}`,
  )
  await recordCommand(t, 'restore', `restore x.hotpair --config ${config()} --json`)
  const server = await openService(service, { ...options, ...aloneTiming })
  t.teardown(() => server.close())
  let isWaiting = false
  recordFaults(server.member).on('fault', ({ error }) => {
    isWaiting ||= error.code === 'ERR_HOTPAIR_STORAGE_WAITING'
  })
  await eventually(() => isWaiting, 'it waits for its peer')
  await recordErrorCode('call without a primary', () => server.call('add', 1, { timeoutMs: 20 }))
  await server.member.force()
  facts.add(`restored count = ${await server.query('count')}`)
  recordShape('status', server.member.status())
  await server.close()
}
