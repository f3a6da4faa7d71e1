/** Where `hotpair call`, `query` and `watch` connect, and with which token. Nothing is dialed. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { partitionOf } from 'hotpair/client'
import t from 'tap'
import { findTarget } from '#lib/cli/call/target.js'

const folder = t.testdir({ token: 'the token in a file\n' })
const tokenFile = join(folder, 'token')
const tls = { cert: join(folder, 'absent'), key: join(folder, 'absent') }
const member = { pair: 'p', member: 'b', members: { a: 'host-a:7400', b: 'host-b:7400' } }
let fileCount = 0

function file(service: object | undefined, rest: object = member): string {
  const path = join(folder, `${++fileCount}.json`)
  writeFileSync(path, JSON.stringify({ ...rest, service }))
  return path
}

const partitions = file({ tls }, { name: 'p', partitions: 8, hosts: { x: 'host-a', y: 'host-b' } })

t.test('endpoints', async (t) => {
  const port = 7_403 + 4 * partitionOf('alice', 8)
  for (const [flags, expected] of [
    [{}, 'tcp 127.0.0.1:7500,127.0.0.1:7501'],
    [{ url: ['81', 'host-a:82'] }, 'tls 127.0.0.1:81,host-a:82'],
    [{ config: [file({ listen: '0.0.0.0:81', http: '0.0.0.0:82', tls })] }, 'tls host-b:81'],
    [{ config: [file({ http: '[::]:82', tls })] }, 'http https://host-b:82'],
    [{ config: [file({ http: '[::]:82', tls, behindTlsProxy: true })] }, 'http http://[::1]:82'],
    [{ config: [file({ listen: '[::]:0', tls })], url: ['81'] }, 'tls 127.0.0.1:81'],
    [{ config: [partitions], partition: '1' }, 'tls host-a:7407,host-b:7407'],
    [{ config: [partitions], 'partition-key': 'alice' }, `tls host-a:${port},host-b:${port}`],
  ]) {
    const { protocol, endpoints } = findTarget(flags, {})
    t.equal(`${protocol} ${endpoints.toSorted()}`, expected)
  }
  t.same(findTarget({}, { HOTPAIR_SERVICE_URL: 'x:1, y:2' }).endpoints, ['x:1', 'y:2'])
})

t.test('tokens', async (t) => {
  const env = { HOTPAIR_SERVICE_TOKEN: 'from the environment' }
  const tokenOf = (flags: object) => findTarget({ url: ['81'], ...flags }, env).token
  const [former, next] = ['the former token of clients', 'the next token of clients']
  t.equal(tokenOf({}), 'from the environment')
  t.equal(tokenOf({ config: [file({ tokenFile })] }), 'the token in a file')
  t.equal(tokenOf({ config: [file({ token: [former, next] }), file({ token: next })] }), next)
  const unreadable = file({ tokenFile: tls.key })
  t.equal(tokenOf({ config: [unreadable], 'token-file': tokenFile }), 'the token in a file')
  t.equal(findTarget({}, { HOTPAIR_TOKEN: former }).token, undefined, "never the operator's")
})

t.test('an unclear target is refused, and never replaced by the default', async (t) => {
  for (const [key, flags] of [
    ['service', { config: [file(undefined)] }],
    ['service.http', { config: [file({})] }],
    ['service.listen', { config: [file({ listen: '127.0.0.1:0' })] }],
    ['--config', { url: ['81'], config: [file({}), file({}, { pair: 'other' })] }],
    ['--url', { url: ['81', 'http://host-a'] }],
    ['--url', { url: ['https://user:password@host-a'] }],
    ['--partition', { config: [partitions] }],
    ['--partition', { 'partition-key': 'alice' }],
    ['--ca', { ca: tokenFile }],
  ]) {
    t.throws(() => findTarget(flags, {}), { key })
  }
})
