// suite: integration, alone
/** Running out of file descriptors fails single operations, never the process. */

import { execFileSync, spawnSync } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { Server } from 'node:http'
import { devNull } from 'node:os'
import { notifyRoles, serveOperator } from 'hotpair/operator'
import t from 'tap'
import { PeerResolver } from '#lib/member/dns.js'
import { startUnit } from '#lib/member/heartbeat.js'
import { measureHost } from '#lib/operator/host-stats.js'
import { systemClock } from '#lib/runtime/clock.js'
import { millis } from '#lib/util/branded.js'
import { freePorts } from '../../examples/demo/ports.js'
import { codeOf, echo, nextEvent, open, optionsOf, portsOfPair } from '../member/support.js'

const limited = { skip: spawnSync('prlimit', ['--version']).status !== 0 && 'needs prlimit' }
if (!limited.skip) execFileSync('prlimit', [`--pid=${process.pid}`, '--nofile=256:'])

async function withoutDescriptors<Value>(work: () => Promise<Value>): Promise<Value> {
  const held: number[] = []
  try {
    for (;;) held.push(openSync(devNull, 'r'))
  } catch {
    return await work()
  } finally {
    for (const fd of held) closeSync(fd)
  }
}

const member = await open(t, optionsOf('a', await portsOfPair(), echo([])))

t.test('a unit that cannot be spawned is reported', limited, async (t) => {
  const start = (path: string) => new Promise<string>((ended) => startUnit(path, ended))
  t.match(await withoutDescriptors(() => start(`${devNull}/unit`)), /EMFILE/)
  t.match(await start('x'.repeat(2 ** 22)), /E2BIG/, 'also if spawn throws')
})

t.test('a notifier that cannot be spawned reports a fault and closes', limited, async (t) => {
  const start = () => notifyRoles(member, { command: [process.execPath, '--version'] })
  await t.resolves(withoutDescriptors(() => start().close()))
  const fault = nextEvent(member, 'fault')
  await withoutDescriptors(async () => {
    const notifier = start()
    await fault
    await notifier.close()
  })
  t.match(await fault, { error: { code: 'ERR_HOTPAIR_NOTIFY' } })
})

t.test('host names are checked without the list of interfaces', limited, async (t) => {
  const check = (peer: string) => {
    const resolve = async (host: string) => (host === 'a' ? '127.0.1.1' : peer)
    const names = new PeerResolver([{ host: 'b', port: 1 }], resolve)
    return withoutDescriptors(() => names.resolveAll([{ host: 'a', port: 1 }], systemClock))
  }
  await t.resolves(check('127.0.0.1'))
  t.equal(await codeOf(check('192.0.2.1')), 'ERR_HOTPAIR_ADDRESS')
})

t.test('the host is measured without /proc', limited, async (t) => {
  const { signal } = new AbortController()
  const { memory } = await withoutDescriptors(() =>
    measureHost(member, systemClock, millis(1), signal),
  )
  t.ok(memory.usedBytes > 0 && memory.mostBytes > 0)
})

t.test('the HTTP server keeps listening after failed accepts', async (t) => {
  const listen = `127.0.0.1:${await freePorts(1, [])}`
  const servers: Server[] = []
  const original = Server.prototype.listen
  Server.prototype.listen = function (this: Server, ...args: unknown[]) {
    servers.push(this)
    Server.prototype.listen = original
    return Reflect.apply(original, this, args)
  }
  const operator = await serveOperator(member, { listen })
  t.teardown(() => operator.close())
  // libuv hides EMFILE as long as it has its spare descriptor, so the error is injected.
  for (const code of ['EMFILE', 'ENOMEM']) t.ok(servers[0]?.emit('error', new Error(code)))
  t.equal((await fetch(`${operator.url}/healthz`)).status, 200)
})
