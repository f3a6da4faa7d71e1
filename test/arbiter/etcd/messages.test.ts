/**
 * Requests to etcd's gateway and the parsing of its responses, without a server.
 */

import t from 'tap'
import {
  parseRange,
  parseSwap,
  parseToken,
  rangeRequest,
  swapRequest,
} from '#lib/arbiter/etcd/messages.js'

const bytes = (text: string) => new TextEncoder().encode(text)
const header = { cluster_id: '1', revision: '7' }

t.test('a swap compares the whole value, or checks that the key is absent', async (t) => {
  const key = 'L2hvdHBhaXIvbGluZS00'
  t.same(rangeRequest(bytes('/hotpair/line-4')), { key })
  t.same(swapRequest(bytes('/hotpair/line-4'), bytes('old'), bytes('new')), {
    compare: [{ key, target: 'VALUE', result: 'EQUAL', value: 'b2xk' }],
    success: [{ request_put: { key, value: 'bmV3' } }],
    failure: [{ request_range: { key } }],
  })
  t.match(swapRequest(bytes('k'), undefined, bytes('new')), {
    compare: [{ target: 'CREATE', result: 'EQUAL', create_revision: '0' }],
  })
})

t.test('successful responses', async (t) => {
  t.same(parseRange(200, { header }), { kind: 'found', value: undefined })
  t.same(parseRange(200, { header, kvs: [], count: '0' }), { kind: 'found', value: undefined })
  const kvs = [{ key: 'aw==', value: 'b2xk' }]
  t.same(parseRange(200, { header, kvs }), { kind: 'found', value: bytes('old') })
  t.same(parseRange(200, { header, kvs: [{ key: 'aw==' }] }), { kind: 'found', value: bytes('') })
  t.same(parseSwap(200, { header, succeeded: true, responses: [] }), { kind: 'swapped' })
  const found = { kind: 'found', value: bytes('old') }
  t.same(parseSwap(200, { header, responses: [{ response_range: { header, kvs } }] }), found)
  t.same(parseSwap(200, { header, responses: [{ responseRange: { header, kvs } }] }), found)
})

t.test('a response that is not from etcd is a failure', async (t) => {
  for (const body of [undefined, null, 'ok', {}, [], { kvs: [{ value: 'b2xk' }] }]) {
    t.match(parseRange(200, body), { kind: 'failed', reason: /not an etcd server/ })
    t.match(parseSwap(200, body), { kind: 'failed', reason: /not an etcd server/ })
  }
  t.match(parseRange(200, { header, kvs: [{ value: 7 }] }), { kind: 'failed' })
  t.match(parseRange(502, undefined), { kind: 'failed', reason: 'HTTP status 502' })
})

t.test('a refusal, which changed nothing, is distinguished from a failure', async (t) => {
  const parseError = (code: number, message: string, status = 503) =>
    parseSwap(status, { error: message, code, message })
  t.match(parseError(14, 'etcdserver: request timed out'), { kind: 'failed', reason: /timed out/ })
  t.match(parseError(4, 'context deadline exceeded', 504), { kind: 'failed' })
  t.match(parseError(8, 'etcdserver: mvcc: database space exceeded', 429), { kind: 'failed' })
  t.match(parseError(7, 'etcdserver: permission denied', 403), {
    kind: 'refused',
    reason: /permission/,
  })
  t.match(parseError(3, 'etcdserver: user name is empty', 400), { kind: 'refused' })
  t.match(parseError(16, 'etcdserver: invalid auth token', 401), { kind: 'unauthenticated' })
  t.match(parseError(3, 'etcdserver: revision of auth store is old', 400), {
    kind: 'unauthenticated',
  })
  t.match(parseSwap(404, '404 page not found'), { kind: 'refused', reason: /older than 3.4/ })
})

t.test('authentication responses', async (t) => {
  t.equal(parseToken(200, { header, token: 'abc.7' }), 'abc.7')
  const wrong = {
    code: 3,
    message: 'etcdserver: authentication failed, invalid user ID or password',
  }
  t.match(parseToken(400, wrong), { kind: 'refused', reason: /invalid user ID or password/ })
  const off = { code: 9, message: 'etcdserver: authentication is not enabled' }
  t.equal(parseToken(412, off), undefined, 'none is needed')
  t.match(parseToken(412, { ...off, message: 'etcdserver: no' }), { kind: 'refused' })
  t.match(parseToken(401, { code: 16, message: 'no' }), { kind: 'refused' })
  t.match(parseToken(503, { code: 14, message: 'later' }), { kind: 'failed' })
})
