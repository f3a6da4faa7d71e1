/** Routes all traffic between two members through this process, which can partition them. */

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { freePorts } from '../../examples/demo/ports.js'
import { ids, type ProcessPair, peerOf } from '../support/process-pair.js'

const host = '127.0.0.1'

/** Call before the members start. Returns a function that begins or ends the partition. */
export async function routeMembers(t, pair: ProcessPair) {
  const [real, routed, sockets] = [pair.members, {}, new Set()]
  const portOf = (id) => Number(real[id].split(':')[1])
  let isCut = false
  const forward = (near, far) => {
    sockets.add(near.setNoDelay(true).on('error', () => {}))
    near.on('data', (bytes) => far.write(bytes)).on('close', () => far.destroy())
    if (isCut) near.pause()
  }
  for (const id of ids) {
    const port = await freePorts(10, [portOf('a')])
    const udp = createSocket('udp4', (packet) => isCut || udp.send(packet, portOf(id), host))
    const servers = [0, 1].map((offset) =>
      createServer((near) => {
        const far = connect(portOf(id) + offset, host)
        forward(near, far)
        forward(far, near)
      }).listen(port + offset, host),
    )
    await Promise.all([udp.bind(port, host), ...servers].map((each) => once(each, 'listening')))
    routed[id] = `${host}:${port}`
    t.teardown(() => {
      for (const each of [udp, ...servers]) each.close()
      for (const socket of sockets) socket.destroy()
    })
  }
  const configOf = pair.configOf.bind(pair)
  pair.configOf = (id) => {
    pair.members = { ...real, [peerOf(id)]: routed[peerOf(id)] }
    return configOf(id)
  }
  return (cuts: boolean) => {
    isCut = cuts
    for (const socket of sockets) socket[cuts ? 'pause' : 'resume']()
  }
}
