/** The address `[::]` on hosts without IPv6. */

import { syncBuiltinESMExports } from 'node:module'
import { createServer } from 'node:net'
import os from 'node:os'
import t, { type Test } from 'tap'
import { connectableUrl } from '#lib/cli/output.js'
import { boundAddress, listen } from '#lib/util/net.js'

/** A server that fails with `code` on these hosts. */
function failingServer(t: Test, code: string, hosts: readonly string[]) {
  const server = createServer()
  const bind = server.listen.bind(server)
  const fail = () => server.emit('error', Object.assign(new Error(code), { code }))
  server.listen = (options, done) =>
    hosts.includes(options.host) ? process.nextTick(fail) : bind(options, done)
  t.teardown(() => void server.close())
  return server
}

t.test('the wildcard falls back to IPv4 if the kernel has no IPv6', async (t) => {
  const server = failingServer(t, 'EAFNOSUPPORT', ['::'])
  await listen(server, { host: '::', port: 0 }, 'it')
  t.equal(boundAddress(server).host, '0.0.0.0')
})

t.test('any other failure is reported', async (t) => {
  for (const [cause, hosts, code] of [
    ['EAFNOSUPPORT', ['::1'], 'ERR_HOTPAIR_ADDRESS'],
    ['EAFNOSUPPORT', ['::', '0.0.0.0'], 'ERR_HOTPAIR_ADDRESS'],
    ['EADDRINUSE', ['::'], 'ERR_HOTPAIR_ADDRESS_IN_USE'],
  ]) {
    await t.rejects(listen(failingServer(t, cause, hosts), { host: hosts[0], port: 0 }, 'it'), {
      code,
    })
  }
})

t.test('commands reach the wildcard over IPv4 unless the host has ::1', async (t) => {
  const lo = [{ address: '127.0.0.1' }]
  t.capture(os, 'networkInterfaces', () => ({ lo }))
  syncBuiltinESMExports()
  t.equal(connectableUrl('http://[::]:7480'), 'http://127.0.0.1:7480')
  lo.push({ address: '::1' })
  t.equal(connectableUrl('http://[::]:7480'), 'http://[::1]:7480')
})
