// suite: integration, alone
/**
 * Unauthenticated clients may send any bytes, endlessly, slowly or not at all, on any number of
 * connections. The member and its operator server keep working.
 */

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Member } from 'hotpair'
import { type Operator, serveOperator } from 'hotpair/operator'
import t, { type Test } from 'tap'
import { type Count, echo, open, optionsOf, portsOfPair } from '../../member/support.js'
import { fc } from '../../support/fast-check.js'
import { change, changed, effort, fuzzSeconds } from '../../wire/changes.js'
import { ask, token } from '../support.js'

t.setTimeout(120_000 + fuzzSeconds * 2_000)

async function served(t: Test): Promise<{ operator: Operator; member: Member<Count> }> {
  const member = await open(t, optionsOf('a', await portsOfPair(), echo([])))
  const operator = await serveOperator(member, { listen: '127.0.0.1:0', token })
  t.teardown(() => operator.close())
  return { operator, member }
}

function connectTo(t: Test, { url }: Operator): Socket {
  const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => {})
  t.teardown(() => socket.destroy())
  return socket
}

/** Sends `bytes` and ends; returns what came until the connection was closed. */
async function send(t: Test, operator: Operator, bytes: string | Uint8Array): Promise<string> {
  const socket = connectTo(t, operator)
  const came: Buffer[] = []
  socket.on('data', (piece) => came.push(piece))
  socket.end(bytes)
  await once(socket, 'close')
  return Buffer.concat(came).toString('latin1')
}

const requestOf = (target: string, more = '') =>
  `GET ${target} HTTP/1.1\r\nhost: here\r\nconnection: close\r\n${more}\r\n`

t.test('a malformed request target gets a response', async (t) => {
  const { operator } = await served(t)
  for (const [target, status] of [
    ['//', 401],
    ['//[', 401],
    ['/%', 401],
    ['http://[', 400],
    ['*', 400],
    ['http://elsewhere/healthz', 200],
  ] as const) {
    t.match(await send(t, operator, requestOf(target)), new RegExp(`^HTTP/1.1 ${status} `), target)
  }
})

t.test('the member survives arbitrary bytes', async (t) => {
  const { operator, member } = await served(t)
  const good = [
    requestOf('/status?only=self', 'origin: http://here\r\nauthorization: Bearer guess\r\n'),
    requestOf('/page/page.js', 'content-length: 3\r\n'),
    'POST /switchover HTTP/1.1\r\nhost: here\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{}',
  ].map((text) => Buffer.from(text))
  const changes = fc.array(change, { minLength: 1, maxLength: 4 })
  const property = fc.property(fc.constantFrom(...good), changes, async (one, some) => {
    await send(t, operator, changed(one, some))
  })
  await fc.assert(property, effort)
  t.equal((await ask(operator, '/healthz')).status, 200)
  t.not(member.role, 'stopped')
})

t.test('a request whose head does not end is refused', async (t) => {
  const { operator } = await served(t)
  const long = requestOf('/status', `x: ${'y'.repeat(40_000)}\r\n`)
  t.match(await send(t, operator, long), /^HTTP\/1.1 431 /)
})

t.test('a silent or slow client is disconnected after five seconds', async (t) => {
  const { operator } = await served(t)
  const began = performance.now()
  const silent = connectTo(t, operator)
  const slow = connectTo(t, operator)
  const drip = setInterval(() => slow.write('x'), 100)
  t.teardown(() => clearInterval(drip))
  slow.write('GET /status HTTP/1.1\r\nx: ')
  for (const each of [silent, slow]) each.resume()
  await Promise.all([silent, slow].map((each) => once(each, 'close')))
  const tookMs = performance.now() - began
  // By itself Node.js would look after half a minute.
  t.ok(tookMs > 4_500 && tookMs < 20_000, `${Math.round(tookMs)} ms`)
})

t.test('connections are limited to 200, and closing one frees its slot', async (t) => {
  const { operator } = await served(t)
  const crowd = Array.from({ length: 200 }, () => connectTo(t, operator))
  await Promise.all(crowd.map((each) => once(each, 'connect')))
  const late = connectTo(t, operator)
  late.resume()
  await once(late, 'close')
  t.notOk(crowd.some(({ closed }) => closed))
  for (const each of crowd) each.destroy()
  let status = 0
  while (status !== 200)
    status = (await ask(operator, '/healthz').catch(() => undefined))?.status ?? 0
  t.pass('and the port answers')
})
