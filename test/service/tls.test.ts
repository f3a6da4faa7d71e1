// suite: integration
/** A service with TLS and a token, as other hosts must use it. */

import { once } from 'node:events'
import {
  copyFileSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { connect } from 'hotpair/client'
import t from 'tap'
import { codeOf, portsOfPair } from '../member/support.js'
import { Authority, dayMs } from '../peer/authority.js'
import { eventually } from '../support/timing.js'
import { ledger } from './ledger.js'
import { openAlone, openClient, openServer, openServers } from './support.js'

const authority = new Authority(t)
const { cert, key, ca: caPath } = authority.issue()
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

t.test(
  'an expired certificate is a problem until its files are renewed, in any PEM form',
  async (t) => {
    const paths = authority.issue({ from: -2 * dayMs, until: -dayMs })
    // As in a Kubernetes secret volume, the files are behind a link that is swapped.
    const volume = t.testdir()
    const mount = (files) => {
      const version = mkdtempSync(join(volume, '..version'))
      for (const name of ['cert', 'key']) copyFileSync(files[name], join(version, name))
      symlinkSync(version, join(volume, '..next'))
      renameSync(join(volume, '..next'), join(volume, '..data'))
    }
    const tls = { cert: join(volume, 'cert'), key: join(volume, 'key') }
    for (const name of ['cert', 'key']) symlinkSync(join('..data', name), tls[name])
    mount(paths)
    const server = await openAlone(t, ledger, { ...access, tls })
    const problems = () =>
      server.member
        .status()
        .problems.map(({ kind }) => kind)
        .join()
    t.equal(problems(), 'service-certificate-invalid')
    t.equal(
      await codeOf(openClient(t, [server], { tls: { ca }, token })),
      'ERR_HOTPAIR_UNAUTHORIZED',
    )
    const renewed = authority.issue({ from: -90 * dayMs, until: dayMs })
    writeFileSync(
      renewed.cert,
      `\ufeff  ${readFileSync(renewed.cert, 'utf8').replaceAll('\n', ' ')}`,
      'utf16le',
    )
    mount(renewed)
    await eventually(() => problems() === 'service-certificate-expiring', 'the files are reloaded')
    await openClient(t, [server], { tls: { ca }, token })
    const [response] = await once(
      get(`https://${server.httpAddress}/`, { ca, agent: false }),
      'response',
    )
    t.equal(response.resume().statusCode, 401)
    t.match(server.faults, [{ code: 'ERR_HOTPAIR_CERTIFICATE' }])
  },
)

t.test('behind a proxy, http is plain and needs a credential', async (t) => {
  const open = async (changes) =>
    openAlone(t, ledger, {
      ...access,
      behindTlsProxy: true,
      ...changes,
    })
  await t.rejects(open({ token: undefined }), { key: 'token' })
  await t.rejects(open({ tls: undefined, listen: '0.0.0.0:0' }), { key: 'tls' })
  t.equal((await fetch(`http://${(await open({})).httpAddress}/`)).status, 401)
})

t.test('a pair in which only one member serves HTTPS is not ready', async (t) => {
  const ports = await portsOfPair()
  const open = (id) => openServer(t, ledger, [id, ports], { ...access, behindTlsProxy: id === 'a' })
  for (const { member } of await Promise.all(['a', 'b'].map(open))) {
    await member.until('paired')
    t.match(member.status(), {
      readiness: { isReady: false },
      problems: [{ kind: 'standby-unusable' }],
    })
  }
})

t.test('an untrusted certificate, or no TLS, does not connect', async (t) => {
  t.equal(await codeOf(connect({ endpoints, token, tls: true })), 'ERR_HOTPAIR_UNAUTHORIZED')
  const otherName = { ca, servername: 'other.example' }
  t.equal(await codeOf(connect({ endpoints, token, tls: otherName })), 'ERR_HOTPAIR_UNAUTHORIZED')
  await t.rejects(connect({ endpoints, token, timeoutMs: 300 }))
})
