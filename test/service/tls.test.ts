/** A service with TLS and a token, as other hosts must use it. */

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { get } from 'node:https'
import { connect } from 'hotpair/client'
import t from 'tap'
import { codeOf } from '../member/support.js'
import { Authority } from '../peer/authority.js'
import { ledger } from './ledger.js'
import { openClient, openServers } from './support.js'

const { cert, key, ca: caPath } = new Authority(t).issue()
const ca = readFileSync(caPath)
const token = 'a token for the clients'
const access = { tls: { cert, key: readFileSync(key) }, token, http: '127.0.0.1:0' }
const { servers, primary } = await openServers(t, ledger, access)
const endpoints = servers.map(({ address }) => address)

t.test('calls survive a switchover', async (t) => {
  const client = await openClient(t, servers, { tls: { ca }, token })
  const calls = Array.from({ length: 2_000 }, () => client.call('append', 'x'.repeat(500)))
  await primary.member.switchover()
  t.equal((await Promise.all(calls)).at(-1), 2_000)
  const headers = { authorization: `Bearer ${token}` }
  const url = `https://${primary.httpAddress}/queries/length`
  const [response] = await once(get(url, { ca, headers, agent: false }), 'response')
  t.same(JSON.parse(Buffer.concat(await response.toArray())), { result: 2_000 })
})

t.test('an untrusted certificate, or no TLS, does not connect', async (t) => {
  t.equal(await codeOf(connect({ endpoints, token, tls: true })), 'ERR_HOTPAIR_UNAUTHORIZED')
  const otherName = { ca, servername: 'other.example' }
  t.equal(await codeOf(connect({ endpoints, token, tls: otherName })), 'ERR_HOTPAIR_UNAUTHORIZED')
  await t.rejects(connect({ endpoints, token, timeoutMs: 300 }))
})
