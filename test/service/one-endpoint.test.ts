/** A client with one endpoint for both members: a load balancer, or a name with two addresses. */

import { once } from 'node:events'
import { connect as connectTcp, createServer, type Socket } from 'node:net'
import { connect } from 'hotpair/client'
import { defineService } from 'hotpair/service'
import t, { type Test } from 'tap'
import { createLookup } from '#lib/peer/address.js'
import { boundAddress } from '#lib/util/net.js'
import { stubNames } from '../member/names.js'
import { eventually } from '../support/timing.js'
import { openServers } from './support.js'

const counter = defineService({
  init: () => ({ count: 0 }),
  commands: { add: (state) => ++state.count },
})

interface TcpProxy {
  /** The member's address; undefined for a vanished host, which never answers. */
  readonly target: string | undefined
  /** From now on, nothing passes in either direction. */
  silence(): void
}

/** Forwards each connection to the member that `pick` names. `open` are those the client keeps. */
async function openProxy(t: Test, pick: () => string | undefined, host = '127.0.0.1', port = 0) {
  const open = new Set<TcpProxy>()
  const sockets: Socket[] = []
  const server = createServer((near) => {
    const target = pick()
    const far = target ? connectTcp(Number(target.split(':')[1]), '127.0.0.1') : undefined
    const silence = () => {
      far?.unpipe(near)
      near.unpipe().resume()
    }
    const route = { target, silence }
    open.add(route)
    for (const socket of far ? [near, far] : [near]) sockets.push(socket.on('error', () => {}))
    near.on('close', () => open.delete(route))
    if (far) near.pipe(far).pipe(near)
    else silence()
  })
  await once(server.listen(port, host), 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return { open, port: boundAddress(server)?.port ?? 0 }
}

function untilOnlyAt(open: () => readonly TcpProxy[], target: string): Promise<void> {
  const holds = () => open().length === 1 && open()[0]?.target === target
  return eventually(holds, `the client's only connection is to ${target}`)
}

t.test('behind a load balancer, the client finds each new primary', async (t) => {
  const { primary, standby } = await openServers(t, counter)
  const [first, second] = [primary.address, standby.address]
  let picks = [undefined, second, second, first]
  const proxy = await openProxy(t, () => (picks.length > 1 ? picks.shift() : picks[0]))
  const open = () => [...proxy.open]
  const client = await connect<typeof counter>({ endpoints: [`127.0.0.1:${proxy.port}`] })
  t.teardown(() => client.close())
  t.equal(open()[0]?.target, undefined, 'a silent connection does not hold up the next')
  t.equal(await client.call('add'), 1)
  await untilOnlyAt(open, first)

  picks = [first, second]
  const calls = Promise.all([client.call('add'), client.call('add')])
  await primary.member.switchover()
  await untilOnlyAt(open, second)
  t.same(await calls, [2, 3], 'after a switchover')

  picks = [undefined, first]
  for (const route of open()) route.silence()
  const unanswered = client.call('add')
  await standby.close()
  t.equal(await unanswered, 4, 'after the primary has vanished')
})

t.test('a name that resolves late, to both members, leads to the primary', async (t) => {
  const { primary, standby } = await openServers(t, counter)
  const one = await openProxy(t, () => standby.address, '127.0.0.2')
  const other = await openProxy(t, () => primary.address, '127.0.0.3', one.port)
  const open = () => [...one.open, ...other.open]
  let lookups = 0
  // Any other name would need TLS.
  stubNames(t, () => (++lookups < 3 ? [] : ['127.0.0.2', '127.0.0.3']), /^localhost$/)
  const client = await connect<typeof counter>({ endpoints: [`localhost:${one.port}`] })
  t.teardown(() => client.close())
  await untilOnlyAt(open, primary.address)
  await primary.member.switchover()
  await untilOnlyAt(open, standby.address)
  t.equal(await client.call('add'), 1)
})

t.test(
  'concurrent lookups are shared, and a rotating name server cannot undo the turns',
  async (t) => {
    const ips = ['10.0.0.1', '10.0.0.2']
    let lookups = 0
    stubNames(t, () => (lookups++ % 2 === 0 ? ips : ips.toReversed()))
    const lookup = createLookup()
    const next = () => new Promise((found) => lookup('pair.test', {}, (_, ip) => found(ip)))
    t.same([await next(), await next(), await next(), await next()], [...ips, ...ips])
    t.same(await Promise.all([next(), next()]), ips)
    t.equal(lookups, 5)
  },
)
