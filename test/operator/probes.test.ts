// suite: integration
/** The server for health checks without a token. */

import { once } from 'node:events'
import { connect } from 'node:net'
import { serveProbes } from 'hotpair/operator'
import t from 'tap'
import { checkMemberSettings } from '#lib/cli/member-config.js'
import { checkPartitionsFile } from '#lib/cli/partitions-file.js'
import { codeOf, echo, open, optionsOf, portsOfPair } from '../member/support.js'
import { aloneTiming, soon } from '../support/timing.js'
import { ask, probe } from './support.js'

t.test('probes serve the health checks of a member, and nothing else', async (t) => {
  const member = await open(t, optionsOf('a', await portsOfPair(), echo([]), { ...aloneTiming }))
  const probes = await serveProbes(member, { listen: '127.0.0.1:0' })
  t.teardown(() => probes.close())
  await soon(member.until('primary'), 'a is primary')
  t.same(await probe(probes), { healthz: 200, readyz: 200, primary: 200, standby: 503 })
  t.equal(await (await ask(probes, '/readyz?verbose')).text(), 'primary\n')
  for (const path of ['/', '/page/main.js', '/status', '/events', '/metrics', '/switchover']) {
    const response = await ask(probes, path)
    t.same([response.status, await response.text()], [404, ''], path)
  }

  const { host, port } = new URL(probes.url)
  const idle = Array.from({ length: 64 }, () => connect(Number(port), '127.0.0.1').resume())
  const evicted = Promise.race(idle.map((socket) => once(socket, 'close')))
  await Promise.all(idle.map((socket) => once(socket, 'connect')))
  t.equal((await ask(probes, '/healthz')).status, 200, 'idle connections do not block a probe')
  await soon(evicted, 'one is evicted')
  t.equal(idle.filter(({ closed }) => closed).length, 1)

  t.equal(await codeOf(serveProbes(member, { listen: host })), 'ERR_HOTPAIR_ADDRESS_IN_USE')
  await t.rejects(serveProbes(member, { listen: '7481' }), { key: 'probes.listen' })
  await soon(Promise.all([probes.close(), probes.close()]), 'it closes with open connections')
})

t.test('a settings file refuses probes that could not listen', async (t) => {
  const members = { a: '127.0.0.1:7400', b: '127.0.0.1:7402' }
  const others = { operator: {}, service: { listen: '127.0.0.1:7500' } }
  const file = { pair: 'p', member: 'a', members, arbiter: 'none', ...others }
  const ofMember = (probes: unknown) => checkMemberSettings({ ...file, probes }, () => {}).probes
  t.same(ofMember({ listen: '0.0.0.0:7481' }), { host: '0.0.0.0', port: 7481 })
  t.throws(() => ofMember('0.0.0.0:7481'), { key: 'probes' })
  t.throws(() => ofMember({}), { key: 'probes.listen' })
  t.throws(() => ofMember({ listen: '0.0.0.0:7481', token: 'x' }), { key: 'probes.token' })
  for (const port of [7400, 7401, 7480, 7500]) {
    t.throws(() => ofMember({ listen: `0.0.0.0:${port}` }), { key: 'probes.listen' }, `${port}`)
  }
  const hosts = { h1: '127.0.0.1', h2: '127.0.0.2' }
  const layout = { name: 'p', partitions: 2, hosts, port: 7400, arbiter: 'none' }
  const ofHost = (listen: string) =>
    checkPartitionsFile({ ...layout, probes: { listen } }, () => {})
  t.equal(ofHost('0.0.0.0:7399').probes?.port, 7399)
  t.throws(() => ofHost('0.0.0.0:7405'), { key: 'probes.listen' })
})
