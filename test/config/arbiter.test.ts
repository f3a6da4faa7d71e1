/**
 * The option `arbiter`: omitted keys get their defaults, and errors name their key.
 */

import t from 'tap'
import type { ConfigError } from '#lib/api/errors.js'
import { parseArbiter } from '#lib/config/arbiter.js'

const pem = 'never-read.pem'

t.test('omitted keys get their defaults', async (t) => {
  t.same(parseArbiter('none', false), { kind: 'none' })
  t.same(parseArbiter({ witness: { address: 'witness:7500' } }, true), {
    kind: 'witness',
    address: { host: 'witness', port: 7_500 },
    timeoutMs: 1_000,
  })
  t.same(parseArbiter({ witness: { address: '[::1]:7500', timeoutMs: 50 } }, false), {
    kind: 'witness',
    address: { host: '::1', port: 7_500 },
    timeoutMs: 50,
  })
  t.same(parseArbiter({ etcd: { endpoints: 'http://etcd-1:2379' } }, false), {
    kind: 'etcd',
    endpoints: [new URL('http://etcd-1:2379')],
    prefix: '/hotpair/',
    user: undefined,
    password: undefined,
    tls: undefined,
    timeoutMs: 1_000,
  })
  const etcd = {
    endpoints: ['https://etcd-1:2379', 'https://etcd-2:2379/'],
    prefix: '/lines/',
    user: 'line-4',
    password: 'pw',
  }
  t.match(parseArbiter({ etcd }, true), { ...etcd, endpoints: [{}, {}] })
})

const url = 'https://etcd-1:2379'
const wrong: readonly [unknown, string, RegExp][] = [
  [undefined, 'arbiter', /must be 'none', \{ witness/],
  ['witness', 'arbiter', /not "witness"/],
  [{}, 'arbiter', /must be 'none'/],
  [{ witness: { address: 'w:1' }, etcd: { endpoints: url } }, 'arbiter', /must be/],
  [{ zookeeper: {} }, 'arbiter.zookeeper', /not an option; valid options are witness, etcd/],
  [{ witness: 'w:7500' }, 'arbiter.witness', /must be an object/],
  [{ witness: {} }, 'arbiter.witness.address', /must be 'host:port'/],
  [{ witness: { adress: 'w:1' } }, 'arbiter.witness.adress', /not an option/],
  [{ witness: { address: 'w' } }, 'arbiter.witness.address', /not "w"/],
  [{ witness: { address: 'w:1', timeoutMs: 49 } }, 'arbiter.witness.timeoutMs', /from 50 to/],
  [{ etcd: null }, 'arbiter.etcd', /must be an object/],
  [{ etcd: {} }, 'arbiter.etcd.endpoints', /must be like/],
  [{ etcd: { endpoints: [] } }, 'arbiter.etcd.endpoints', /1 to 9 addresses, not 0/],
  [{ etcd: { endpoints: 'etcd-1:2379' } }, 'arbiter.etcd.endpoints', /a scheme/],
  [{ etcd: { endpoints: `${url}/v3` } }, 'arbiter.etcd.endpoints', /nothing else/],
  [{ etcd: { endpoints: 'https://u:p@etcd' } }, 'arbiter.etcd.endpoints', /nothing else/],
  [{ etcd: { endpoints: 'http://e', tls: { ca: pem } } }, 'arbiter.etcd.endpoints', /https/],
  [{ etcd: { endpoints: 'http://2379' } }, 'arbiter.etcd.endpoints', /a host/],
  [{ witness: { address: '7500:7500' } }, 'arbiter.witness.address', /host:port/],
  [{ etcd: { endpoints: url, prefix: '' } }, 'arbiter.etcd.prefix', /1 to 200/],
  [{ etcd: { endpoints: url, user: 'u' } }, 'arbiter.etcd.password', /is missing/],
  [{ etcd: { endpoints: url, password: 'p' } }, 'arbiter.etcd.user', /is missing/],
  [{ etcd: { endpoints: url, user: 'u', password: 7 } }, 'arbiter.etcd.password', /a string/],
  [{ etcd: { endpoints: url, tls: true } }, 'arbiter.etcd.tls', /must be an object/],
  [{ etcd: { endpoints: url, tls: { pfx: pem } } }, 'arbiter.etcd.tls.pfx', /not an option/],
  [{ etcd: { endpoints: url, tls: { cert: pem } } }, 'arbiter.etcd.tls.key', /is missing/],
  [{ etcd: { endpoints: url, tls: { key: pem } } }, 'arbiter.etcd.tls.cert', /is missing/],
  [{ etcd: { endpoints: url, tls: { ca: '/nowhere' } } }, 'arbiter.etcd.tls.ca', /cannot be read/],
  [{ etcd: { endpoints: url, timeoutMs: 'soon' } }, 'arbiter.etcd.timeoutMs', /a number/],
]

t.test('an error names its key', async (t) => {
  for (const [option, key, message] of wrong) {
    const refuse = () => parseArbiter(option, true)
    t.throws(refuse, { code: 'ERR_HOTPAIR_CONFIG', key, message }, JSON.stringify(option))
  }
})

t.test('a secret is needed for a witness elsewhere, and is never shown', async (t) => {
  const elsewhere = () => parseArbiter({ witness: { address: 'witness:7500' } }, false)
  t.throws(elsewhere, { key: 'secret', message: /host witness is not loopback/ })
  try {
    parseArbiter({ etcd: { endpoints: url, user: 'u', password: ['hunter2'] } }, true)
    t.fail('a list is no password')
  } catch (error) {
    t.notMatch((error as ConfigError).message, /hunter2/)
  }
})

t.test('a password in a rejected address is not shown', async (t) => {
  const hidden = { message: /^(?!.*hunter).*…@host/s }
  for (const address of ['https://u:hunter2@host', 'https://u:hunter/2@host', 'u:hunter@2@host']) {
    t.throws(() => parseArbiter({ etcd: { endpoints: address } }, true), hidden)
    t.throws(() => parseArbiter({ witness: { address } }, true), hidden)
  }
})
