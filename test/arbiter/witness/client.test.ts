/**
 * The witness client reports swap outcomes truthfully and reconnects by itself when the witness is
 * down, restarted, slow or partitioned.
 */

import t from 'tap'
import { areSameRecords } from '#lib/wire/record.js'
import { HandClock } from '../../peer/hand-clock.js'
import { temporaryFolder } from '../../support/folder.js'
import { collect } from '../contract.js'
import { recordOf } from '../records.js'
import { TcpProxy } from '../tcp-proxy.js'
import { clientOf, openWitness, secret } from './world.js'

const pairs = [{ name: 'line-4', secrets: [secret] }]

t.test('a refused connection is reported as unreachable', async (t) => {
  const { port, close } = await openWitness(t, pairs)
  await close()
  const client = clientOf(t, port, 'line-4', { secret, timeoutMs: 200 })
  const gone = { code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE', message: /ECONNREFUSED/ }
  await t.rejects(client.read(), gone)
  await t.rejects(client.swap(undefined, recordOf({})), gone)
  const nameless = clientOf(t, 1, 'line-4', { secret, timeoutMs: 200 })
  await t.rejects(nameless.read(), { code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE' })
})

t.test('the record survives a restart, and the client reconnects', async (t) => {
  const folder = temporaryFolder(t)
  const first = await openWitness(t, pairs, { folder })
  const client = clientOf(t, first.port, 'line-4', { secret, timeoutMs: 3_000 })
  const seen = collect(client)
  const record = recordOf({ epoch: 7 })
  await client.swap(undefined, record)
  await seen.until((notice) => notice.kind === 'record' && areSameRecords(notice.record, record))
  await first.close()
  const lost = await seen.until((notice) => notice.kind === 'reach' && !notice.isReachable)
  t.match(lost, { error: { code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE' } })
  const count = seen.notices.length
  await openWitness(t, pairs, { folder, port: first.port })
  t.same(await client.read(), record)
  await seen.until((notice) => seen.notices.indexOf(notice) >= count && notice.kind === 'reach')
  const reported = seen.notices.filter(
    (notice) => notice.kind === 'record' && notice.record?.epoch === 7,
  )
  t.equal(reported.length, 1, 'nothing is reported twice')
})

t.test('a lost swap response is an unknown outcome, resolved by the claim', async (t) => {
  for (const how of ['cut', 'drop'] as const) {
    const { port, events } = await openWitness(t, pairs)
    const proxy = await TcpProxy.open(t, port)
    const client = clientOf(t, proxy.port, 'line-4', { secret, timeoutMs: 1_500 })
    await client.read()
    proxy.back = how
    const record = recordOf({ epoch: 3 })
    const lost = { code: 'ERR_HOTPAIR_ARBITER_UNKNOWN', message: /may or may not have updated/ }
    await t.rejects(client.swap(undefined, record), lost, how)
    t.ok(
      events.some(({ type }) => type === 'record'),
      'it was done',
    )
    proxy.back = 'pass'
    t.equal((await client.read())?.claim, record.claim, 'and the record bears the claim')
  }
})

t.test('a lost swap request is an unknown outcome too, and can be repeated', async (t) => {
  const { port } = await openWitness(t, pairs)
  const proxy = await TcpProxy.open(t, port)
  const client = clientOf(t, proxy.port, 'line-4', { secret, timeoutMs: 1_500 })
  await client.read()
  proxy.forth = 'drop'
  const record = recordOf({})
  await t.rejects(client.swap(undefined, record), { code: 'ERR_HOTPAIR_ARBITER_UNKNOWN' })
  proxy.forth = 'pass'
  t.equal(await client.read(), undefined)
  t.same(await client.swap(undefined, record), { isSwapped: true }, 'it may be asked again')
})

t.test('each round trip to a slow witness may take most of the timeout', async (t) => {
  const clock = new HandClock()
  const { port } = await openWitness(t, pairs, { clock })
  const proxy = await TcpProxy.open(t, port)
  proxy.onRoundTrip = () => clock.move(2_900)
  const client = clientOf(t, proxy.port, 'line-4', { secret, timeoutMs: 3_000, clock })
  t.same(await client.swap(undefined, recordOf({})), { isSwapped: true })
})

t.test('a watcher notices a silent partition', async (t) => {
  const { port } = await openWitness(t, pairs)
  const proxy = await TcpProxy.open(t, port)
  const client = clientOf(t, proxy.port, 'line-4', { secret, timeoutMs: 1_000 })
  const seen = collect(client)
  await seen.until((notice) => notice.kind === 'reach' && notice.isReachable)
  proxy.forth = 'drop'
  proxy.back = 'drop'
  await seen.until((notice) => notice.kind === 'reach' && !notice.isReachable)
  const other = clientOf(t, port, 'line-4', { secret })
  const record = recordOf({})
  await other.swap(undefined, record)
  proxy.forth = 'pass'
  proxy.back = 'pass'
  await seen.until((notice) => notice.kind === 'record' && areSameRecords(notice.record, record))
  t.match(seen.notices.at(-1), { kind: 'record' })
})

t.test('aborting one request does not affect the others', async (t) => {
  const { port } = await openWitness(t, pairs)
  const proxy = await TcpProxy.open(t, port)
  const client = clientOf(t, proxy.port, 'line-4', { secret })
  const seen = collect(client)
  await seen.until((notice) => notice.kind === 'record')
  proxy.delayMs = 50
  const controller = new AbortController()
  const record = recordOf({ epoch: 5 })
  const reason = new Error('no longer wanted')
  const given = client.swap(undefined, record, controller.signal)
  const reading = client.read()
  controller.abort(reason)
  await t.rejects(given, reason)
  t.same(await reading, record, 'it was done all the same')
  await seen.until((notice) => notice.kind === 'record' && areSameRecords(notice.record, record))
})

t.test('closing during a swap makes its outcome unknown', async (t) => {
  const { port } = await openWitness(t, pairs)
  const proxy = await TcpProxy.open(t, port)
  const client = clientOf(t, proxy.port, 'line-4', { secret })
  await client.read()
  proxy.back = 'drop'
  const swapping = client.swap(undefined, recordOf({}))
  await client.close()
  await t.rejects(swapping, { code: 'ERR_HOTPAIR_ARBITER_UNKNOWN' })
})
