// suite: integration
/**
 * The etcd client against a real etcd: the contract, restarts, slow and lost responses, several
 * endpoints, authentication and TLS.
 */

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { areSameRecords, encodeRecord } from '#lib/wire/record.js'
import { temporaryFolder } from '../../support/folder.js'
import { arbiterContract, collect } from '../contract.js'
import { recordOf } from '../records.js'
import { TcpProxy } from '../tcp-proxy.js'
import { clientOf, noEtcd, TestEtcd } from './world.js'

const opened = noEtcd === false ? TestEtcd.open(t) : undefined
const skip = noEtcd
const urlOf = (port: number) => `http://127.0.0.1:${port}`
/** A busy machine may hold up etcd for a second, and then this process: that is no lost answer. */
const timeoutMs = 2_500

async function etcd(): Promise<TestEtcd> {
  if (opened === undefined) throw new Error('there is no etcd')
  return await opened
}

if (noEtcd === false) {
  arbiterContract('etcd', {
    open: async (t, pair) => clientOf(t, [(await etcd()).url], pair, { timeoutMs }),
  })
}

t.test('a refused connection is reported as unreachable', { skip }, async (t) => {
  const client = clientOf(t, ['http://127.0.0.1:1'], 'nobody')
  const gone = { code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE', message: /ECONNREFUSED/ }
  await t.rejects(client.read(), gone)
  await t.rejects(client.swap(undefined, recordOf({})), gone)
})

t.test('a lost swap response is an unknown outcome, resolved by the claim', { skip }, async (t) => {
  const { port } = await etcd()
  for (const how of ['cut', 'drop'] as const) {
    const proxy = await TcpProxy.open(t, port)
    const client = clientOf(t, [urlOf(proxy.port), (await etcd()).url], `lost-${how}`, {
      timeoutMs,
    })
    await client.read()
    proxy.back = how
    const record = recordOf({ epoch: 3 })
    const lost = { code: 'ERR_HOTPAIR_ARBITER_UNKNOWN', message: /may or may not have updated/ }
    await t.rejects(client.swap(undefined, record), lost, how)
    t.equal((await client.read())?.claim, record.claim, 'the other endpoint tells')
  }
})

t.test(
  'a lost swap request is an unknown outcome too, and can be repeated',
  { skip },
  async (t) => {
    const proxy = await TcpProxy.open(t, (await etcd()).port)
    const client = clientOf(t, [urlOf(proxy.port)], 'unasked', { timeoutMs })
    await client.read()
    proxy.forth = 'drop'
    const record = recordOf({})
    await t.rejects(client.swap(undefined, record), { code: 'ERR_HOTPAIR_ARBITER_UNKNOWN' })
    proxy.cut()
    proxy.forth = 'pass'
    t.equal(await client.read(), undefined)
    t.same(await client.swap(undefined, record), { isSwapped: true }, 'it may be asked again')
  },
)

t.test('an etcd with a one-second round trip is usable', { skip }, async (t) => {
  const proxy = await TcpProxy.open(t, (await etcd()).port)
  proxy.delayMs = 500
  const client = clientOf(t, [urlOf(proxy.port)], 'slow', { timeoutMs: 5_000 })
  const record = recordOf({})
  t.same(await client.swap(undefined, record), { isSwapped: true })
  t.same(await client.read(), record)
})

t.test('a failing endpoint is skipped', { skip }, async (t) => {
  const { url, port } = await etcd()
  const silent = await TcpProxy.open(t, port)
  silent.forth = 'drop'
  const endpoints = ['http://127.0.0.1:1', urlOf(silent.port), url]
  const client = clientOf(t, endpoints, 'several', { timeoutMs })
  t.equal(await client.read(), undefined, 'a read, of which one may ask again')
  let isAskedAgain = false
  silent.onLoss = () => {
    isAskedAgain = true
  }
  t.same(await client.swap(undefined, recordOf({})), { isSwapped: true })
  t.notOk(isAskedAgain, 'the one that answered is asked first')
  const fresh = clientOf(t, ['http://127.0.0.1:1', url], 'several-2')
  t.same(await fresh.swap(undefined, recordOf({})), { isSwapped: true }, 'nothing had left')
})

t.test('concurrent requests skip a failing endpoint once', { skip }, async (t) => {
  const { url } = await etcd()
  const client = clientOf(t, ['http://127.0.0.1:1', url], 'at-once', { timeoutMs })
  const reads = await Promise.allSettled([client.read(), client.read(), client.read()])
  const found = { status: 'fulfilled', value: undefined }
  t.same(reads, [found, found, found])
})

t.test('credentials are harmless when authentication is disabled', { skip }, async (t) => {
  const { url } = await etcd()
  const client = clientOf(t, [url], 'userless', { user: 'line-4', password: 'of line-4' })
  const record = recordOf({})
  t.same(await client.swap(undefined, record), { isSwapped: true })
  t.same(await client.read(), record)
})

t.test('the record survives a restart, and watchers are notified', { skip }, async (t) => {
  const own = await TestEtcd.open(t)
  const client = clientOf(t, [own.url], 'restarted', { timeoutMs })
  const seen = collect(client)
  const record = recordOf({ epoch: 5 })
  t.same(await client.swap(undefined, record), { isSwapped: true })
  await seen.until((notice) => notice.kind === 'record' && areSameRecords(notice.record, record))
  await own.kill()
  await seen.until((notice) => notice.kind === 'reach' && !notice.isReachable)
  await t.rejects(client.read(), { code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE' })
  const count = seen.notices.length
  await own.start()
  await seen.until((notice) => seen.notices.indexOf(notice) >= count && notice.kind === 'reach')
  t.same(await client.read(), record)
  const reported = seen.notices.filter(
    (notice) => notice.kind === 'record' && notice.record?.epoch === 5,
  )
  t.equal(reported.length, 1, 'nothing is reported twice')
})

t.test('a value that is not a record is reported and not overwritten', { skip }, async (t) => {
  const own = await etcd()
  const key = Buffer.from('/hotpair/foreign').toString('base64')
  await own.ask('/v3/kv/put', { key, value: Buffer.from('hello').toString('base64') })
  const client = clientOf(t, [own.url], 'foreign')
  const foreign = {
    code: 'ERR_HOTPAIR_ARBITER_RECORD',
    message: /not a record in a supported format/,
  }
  await t.rejects(client.read(), foreign)
  await t.rejects(client.swap(undefined, recordOf({})), foreign)
  const kept = await own.ask('/v3/kv/range', { key })
  t.match(kept, { kvs: [{ value: Buffer.from('hello').toString('base64') }] })
})

t.test('different prefixes use different keys', { skip }, async (t) => {
  const own = await etcd()
  const record = recordOf({})
  await clientOf(t, [own.url], 'kept', { prefix: '/one/' }).swap(undefined, record)
  t.equal(await clientOf(t, [own.url], 'kept', { prefix: '/two/' }).read(), undefined)
  const key = Buffer.from('/one/kept').toString('base64')
  const kept = await own.ask('/v3/kv/range', { key })
  const value = Buffer.from(encodeRecord(record)).toString('base64')
  t.match(kept, { kvs: [{ value }] }, 'as any other client sees it')
})

t.test('a token is fetched, and renewed when it becomes invalid', { skip }, async (t) => {
  const own = await TestEtcd.open(t)
  for (const name of ['root', 'line-4']) {
    await own.ask('/v3/auth/user/add', { name, password: `${name} password` })
  }
  await own.ask('/v3/auth/role/add', { name: 'root' })
  await own.ask('/v3/auth/role/add', { name: 'mine' })
  const key = Buffer.from('/hotpair/line-4').toString('base64')
  const perm = { permType: 'READWRITE', key }
  await own.ask('/v3/auth/role/grant', { name: 'mine', perm })
  await own.ask('/v3/auth/user/grant', { user: 'root', role: 'root' })
  await own.ask('/v3/auth/user/grant', { user: 'line-4', role: 'mine' })
  await own.ask('/v3/auth/enable', {})
  const user = { user: 'line-4', password: 'line-4 password' }
  const client = clientOf(t, [own.url], 'line-4', user)
  const record = recordOf({})
  t.same(await client.swap(undefined, record), { isSwapped: true })
  const refused = 'ERR_HOTPAIR_ARBITER_REFUSED'
  const elsewhere = clientOf(t, [own.url], 'line-5', user)
  await t.rejects(elsewhere.read(), { code: refused, message: /permission denied/ })
  const wrong = clientOf(t, [own.url], 'line-4', { ...user, password: 'guessed' })
  await t.rejects(wrong.read(), { code: refused, message: /invalid user ID or password/ })
  await t.rejects(clientOf(t, [own.url], 'line-4').read(), { code: refused })
  // A restart invalidates earlier tokens, as does a change of users.
  await own.kill()
  await own.start()
  const next = recordOf({ epoch: 2 })
  t.same(await client.swap(record, next), { isSwapped: true })
  t.same(await client.read(), next)
  const { token } = await own.ask('/v3/auth/authenticate', {
    name: 'root',
    password: 'root password',
  })
  await own.ask('/v3/auth/disable', {}, String(token))
  t.same(await client.read(), next, 'nor does it matter when users are not asked for any more')
})

t.test('TLS requires a trusted certificate', { skip }, async (t) => {
  const folder = temporaryFolder(t)
  const certificate = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') }
  const args = ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes']
  const files = ['-keyout', certificate.key, '-out', certificate.cert, '-days', '2']
  const name = ['-subj', '/CN=etcd', '-addext', 'subjectAltName=IP:127.0.0.1']
  execFileSync('openssl', [...args, ...files, ...name], { stdio: 'ignore' })
  const own = await TestEtcd.open(t, certificate)
  const ca = readFileSync(certificate.cert)
  const client = clientOf(t, [own.url], 'line-4', { tls: { ca } })
  t.same(await client.swap(undefined, recordOf({})), { isSwapped: true })
  const distrustful = clientOf(t, [own.url], 'line-4')
  await t.rejects(distrustful.swap(undefined, recordOf({})), {
    code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE',
    message: /certificate/,
  })
})

/** The URL of an HTTP server that responds with `answer()`. */
async function answering(t: Test, answer: () => string, status = 200): Promise<string> {
  const server = createServer((_, response) => response.writeHead(status).end(answer()))
  t.teardown(() => server.close())
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  const address = server.address()
  return urlOf(typeof address === 'object' && address ? address.port : 0)
}

t.test('a learner endpoint is skipped', { skip }, async (t) => {
  let asked = 0
  const learner = await answering(
    t,
    () => {
      asked += 1
      // As etcd 3.5 says it; 3.4 calls it unavailable.
      return JSON.stringify({ code: 9, message: 'etcdserver: rpc not supported for learner' })
    },
    400,
  )
  const client = clientOf(t, [learner, (await etcd()).url], 'learner', { timeoutMs })
  const record = recordOf({})
  t.same(await client.swap(undefined, record), { isSwapped: true })
  t.ok(areSameRecords(await client.read(), record))
  t.equal(asked, 1, 'and not asked first again')
  await t.rejects(clientOf(t, [learner, urlOf(1)], 'learner').read(), {
    code: 'ERR_HOTPAIR_ARBITER_REFUSED',
    message: /learner/,
  })
})

t.test('a server that is not etcd is reported', async (t) => {
  let answer = '<html>'
  const client = clientOf(t, [await answering(t, () => answer)], 'line-4')
  await t.rejects(client.read(), {
    code: 'ERR_HOTPAIR_ARBITER_UNREACHABLE',
    message: /not an etcd server/,
  })
  await t.rejects(client.swap(undefined, recordOf({})), { code: 'ERR_HOTPAIR_ARBITER_UNKNOWN' })
  answer = 'x'.repeat(100_000)
  await t.rejects(client.read(), { message: /exceeds 65536 bytes/ })
})

t.test('the write probe adds no revision, and finds a full etcd', { skip }, async (t) => {
  const server = await etcd()
  const client = clientOf(t, [server.url], 'probed')
  const header = async () => (await server.ask('/v3/kv/range', { key: 'AA==' })).header
  const { revision, member_id: memberID } = await header()
  await client.probeWrite()
  t.equal((await header()).revision, revision)
  const alarm = (action) =>
    server.ask('/v3/maintenance/alarm', { action, memberID, alarm: 'NOSPACE' })
  await alarm('ACTIVATE')
  await t.rejects(client.probeWrite(), { message: /space exceeded/ })
  await alarm('DEACTIVATE')
  await t.resolves(client.probeWrite())
})

t.test('a refusal in plain text keeps its explanation', async (t) => {
  const gateway = createServer((_, response) =>
    response.writeHead(400).end('CommonName is ignored\n'),
  )
  await new Promise((resolve) => gateway.listen(0, '127.0.0.1', resolve))
  t.teardown(() => gateway.close())
  await t.rejects(clientOf(t, [urlOf(gateway.address().port)], 'any').read(), {
    code: 'ERR_HOTPAIR_ARBITER_REFUSED',
    message: /CommonName is ignored; check/,
  })
})
