/** Services on loopback for tests. Everything is closed when the test ends. */

import { connect } from 'hotpair/client'
import { openService } from 'hotpair/service'
import { optionsOf, portsOfPair } from '../member/support.js'
import { aloneTiming, soon } from '../support/timing.js'

export async function openServer(t, service, [member, ports], changes = {}) {
  const { app, ...options } = optionsOf(member, ports, undefined)
  const listen = '127.0.0.1:0'
  const server = await openService(service, { ...options, listen, ...changes })
  const faults = []
  server.member.on('fault', ({ error }) => faults.push(error))
  t.teardown(() => server.close())
  return Object.assign(server, { faults })
}

/** A server without a peer. */
export async function openAlone(t, service, changes = {}) {
  return openServer(t, service, ['a', await portsOfPair()], { ...aloneTiming, ...changes })
}

export async function openClient(t, servers, options = {}) {
  const client = await connect({ endpoints: servers.map(({ address }) => address), ...options })
  t.teardown(() => client.close())
  return client
}

export async function openServers(t, service, changes = {}) {
  const ports = await portsOfPair()
  const servers = await Promise.all(
    ['a', 'b'].map((member) => openServer(t, service, [member, ports], changes)),
  )
  await soon(Promise.all(servers.map(({ member }) => member.until('paired'))), 'both are paired')
  const [primary, standby] = servers[0].member.role === 'primary' ? servers : servers.reverse()
  return { primary, standby, servers, ports }
}

/** The code and outcome with which `call` fails. */
export function failureOf(call) {
  return call.then(
    (result) => ({ result }),
    ({ code, outcome }) => `${code.replace('ERR_HOTPAIR_', '')} ${outcome}`,
  )
}

export async function take(events, count) {
  const values = []
  for await (const value of events) if (values.push(value) === count) break
  return values
}
