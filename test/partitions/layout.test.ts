// suite: quick, alone
/** The partition of a key, the placement, and the settings that a partitions file gives a member. */

import { resolve } from 'node:path'
import { connectPartitions, partitionOf } from 'hotpair/client'
import t from 'tap'
import { checkMemberSettings } from '#lib/cli/member-config.js'
import { checkPartitionsFile } from '#lib/cli/partitions-file.js'
import { parseLayout } from '#lib/partitions/layout.js'
import { checkPartitionSettings, settingsOfMember } from '#lib/partitions/settings.js'
import { checkReload } from '#lib/partitions/supervisor.js'

const hostsOf = (count) =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`h${at}`, `127.0.0.${at + 1}`]))
const base = { name: 'n', partitions: 8, hosts: hostsOf(3), arbiter: 'none' }
const check = (changes) => checkPartitionsFile({ ...base, ...changes }, () => {})
const spreadOf = (names, hosts) => {
  const counts = hosts.map((host) => names.filter((name) => name === host).length)
  return Math.max(...counts) - Math.min(...counts)
}

t.test('a key is hashed with FNV-1a', async (t) => {
  // The reference vectors of the FNV specification.
  const hashes = { '': 0x811c9dc5, a: 0xe40c292c, foobar: 0xbf9cf968 }
  for (const [key, hash] of Object.entries(hashes)) t.equal(partitionOf(key, 9_973), hash % 9_973)
  t.equal(partitionOf(42, 9_973), partitionOf('42', 9_973))
  for (const key of [undefined, {}, 1.5]) t.throws(() => partitionOf(key, 8), { key: 'key' })
  t.throws(() => partitionOf('a', 0), { key: 'partitions' })
})

t.test('primaries are spread evenly, also after the loss of any host', async (t) => {
  for (const count of [2, 3, 5, 10]) {
    for (const partitions of [1, 8, 40, 1_000]) {
      const layout = parseLayout({ ...base, partitions, hosts: hostsOf(count) })
      const { hostNames } = layout
      const pairs = layout.partitions.map(({ a, b }) => [a.hostName, b.hostName])
      const afterLoss = hostNames.map((lost) =>
        spreadOf(
          pairs.map(([a, b]) => (a === lost ? b : a)),
          hostNames.filter((name) => name !== lost),
        ),
      )
      const name = `${partitions} on ${count}`
      t.ok(
        pairs.every(([a, b]) => a !== b),
        name,
      )
      t.ok(
        spreadOf(
          pairs.map(([a]) => a),
          hostNames,
        ) <= 1,
        name,
      )
      t.ok(Math.max(...afterLoss) <= 2, name)
    }
  }
})

t.test('a spare host and a placement change only the named partition', async (t) => {
  const before = parseLayout(base).partitions
  const changes = { spareHosts: { new: '::1' }, placement: { 3: ['h0', 'new'] } }
  const after = parseLayout({ ...base, ...changes }).partitions
  t.strictSame(after.toSpliced(3, 1), before.toSpliced(3, 1))
  t.strictSame(after[3].b, {
    hostName: 'new',
    host: '::1',
    heartbeat: '[::1]:7412',
    operator: '[::1]:7414',
    service: '[::1]:7415',
  })
})

t.test('hostOrder keeps the placement when the keys are sorted', async (t) => {
  const hosts = { paris: '127.0.0.1', london: '127.0.0.2', berlin: '127.0.0.3' }
  const sorted = Object.fromEntries(Object.entries(hosts).sort())
  const warnings = []
  const read = (changes) =>
    checkPartitionsFile({ ...base, ...changes }, (text) => warnings.push(text))
  const released = read({ hosts })
  t.match(released.layout.partitions[0], { a: { hostName: 'paris' }, b: { hostName: 'london' } })
  t.match(warnings.splice(0), ['"hostOrder": ["paris","london","berlin"]'])
  const pinned = read({ hosts: sorted, hostOrder: Object.keys(hosts) })
  t.strictSame(pinned.layout, released.layout)
  t.doesNotThrow(() => checkReload(released, pinned))
  t.throws(() => checkReload(released, read({ hosts: sorted })), { code: 'ERR_HOTPAIR_PARTITIONS' })
  t.same(warnings, [])
})

t.test('an unusable host is refused by its key, unless it has no member', async (t) => {
  const spareHosts = { x: '127.0.0.256' }
  t.throws(() => check({ hosts: { ...base.hosts, ...spareHosts } }), { key: 'hosts.x' })
  t.throws(() => check({ spareHosts, placement: { 0: ['h0', 'x'] } }), { key: 'spareHosts.x' })
  t.throws(() => check({ hosts: { x: 'host', y: 'HOST.' } }), { key: 'hosts.y' })
  t.doesNotThrow(() => check({ spareHosts }))
})

t.test('one member of each kind is checked, however many hosts there are', async (t) => {
  const hosts = Object.fromEntries(
    Array.from({ length: 10_000 }, (_, at) => [`h${at}`, `127.1.${at >> 8}.${at & 255}`]),
  )
  const checkMember = t.captureFn(checkMemberSettings)
  checkPartitionSettings({ ...base, partitions: 10_000, hosts }, () => {}, checkMember)
  t.equal(checkMember.calls.length, 2)
  t.throws(() => check({ hosts: { ...base.hosts, x: '192.0.2.1' } }), { key: 'operator.token' })
})

t.test('a member gets its own name, ports and folders', async (t) => {
  const file = check({ storage: { folder: 'data' }, service: {}, nats: { servers: 'localhost' } })
  const { config, operatorConfig, service } = settingsOfMember(
    file,
    file.layout.partitions[1],
    'b',
    { check: checkMemberSettings },
  )
  t.match(config, { pair: 'n-1of8', member: 'b', inFlight: 1_024, connector: { hasInput: true } })
  t.equal(config.storage.folder, resolve('data/n-1of8-b'))
  t.strictSame(file.folders, [resolve('data')])
  t.equal(operatorConfig.peer.host, '127.0.0.2:7406')
  t.equal(service.listen, '127.0.0.3:7407')
})

t.test('a mistake in the file names its key', async (t) => {
  const mistakes = [
    ['name', { name: 'a.b' }],
    ['partitions', { partitions: '8' }],
    ['hosts', { hosts: ['127.0.0.1', '127.0.0.2'] }],
    ['hosts', { hosts: hostsOf(1) }],
    ['hosts', { hosts: { 2: '127.0.0.1', 1: '127.0.0.2' } }],
    ['hosts', { spareHosts: { other: '127.0.0.1' } }],
    ['hosts.x', { hosts: { ...hostsOf(2), x: '127.0.0.9:7400' } }],
    ...['h0', ['h0', 'h1'], ['h0', 'h1', 'h1'], ['h0', 'h1', 'h2', 'h3']].map((hostOrder) => [
      'hostOrder',
      { hostOrder },
    ]),
    ['service', { service: true }],
    ['port', { port: 65_520 }],
    ['placement', { placement: { 8: ['h0', 'h1'] } }],
    ['placement.1', { placement: { 1: ['h0', 'h0'] } }],
    ['placement.1', { placement: { 1: ['h0', 'h9'] } }],
    ['members', { members: {} }],
    ['nats.input', { nats: { servers: 'localhost', input: 'x' } }],
    ['nats.servers', { nats: {} }],
    ['operator.listen', { operator: { listen: '127.0.0.1:1' } }],
    ['storage.folder', { storage: {} }],
    ['processes', { processes: 0 }],
    ['placment', { placment: {} }],
    ['hosts', { spareHosts: { other: 'localhost' } }],
  ]
  for (const [key, changes] of mistakes) t.throws(() => check(changes), { key }, key)
  await t.rejects(connectPartitions({ layout: 'partitions.json' }), { key: 'layout' })
  const remote = { ...base, hosts: { x: '127.0.0.1', y: 'y.invalid' } }
  await t.rejects(connectPartitions({ layout: remote }), { key: 'tls' })
})

t.test('a reload may move one member of each partition, and nothing else', async (t) => {
  const reload = (changes) => () => checkReload(check({}), check(changes))
  t.doesNotThrow(reload({ hosts: { ...hostsOf(3), h1: '127.0.0.99' } }))
  t.throws(reload({ hosts: hostsOf(4) }), { code: 'ERR_HOTPAIR_PARTITIONS' })
  t.throws(reload({ placement: { 0: ['h1', 'h0'] } }), { code: 'ERR_HOTPAIR_PARTITIONS' })
  t.throws(reload({ partitions: 9 }), { key: 'partitions' })
  t.throws(reload({ windowMs: 900 }), { key: 'windowMs' })
})
