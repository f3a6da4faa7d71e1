/** A ping reaches the other member of the same pair, and no party that does not know pings. */

import { once } from 'node:events'
import { connect } from 'node:tls'
import t, { type Test } from 'tap'
import type { WitnessClient } from '#lib/arbiter/witness/client.js'
import { deriveKey } from '#lib/arbiter/witness/tls.js'
import { pskOnlyOptions } from '#lib/peer/tls.js'
import { encodeWitness } from '#lib/wire/witness.js'
import { clientOf, openWitness, secret } from './world.js'

const pairs = ['line-4', 'line-5'].map((name) => ({ name, secrets: [secret] }))

/** The reads follow the ping and its answer over the same connections. */
async function ping(client: WitnessClient, ...others: WitnessClient[]): Promise<string[]> {
  const progress: string[] = []
  for (const each of [client, ...others]) await each.read()
  client.pingPeer((step) => progress.push(step))
  for (const each of [client, ...others, ...others, client]) await each.read()
  return progress
}

/** Connects as member b of 0.3.0 does, without ALPN. */
async function olderMember(t: Test, port: number) {
  const { identity, key } = deriveKey(secret, 'line-4')
  const pskCallback = () => ({ identity, psk: key })
  const socket = connect({ host: '127.0.0.1', port, ...pskOnlyOptions, pskCallback })
  t.teardown(() => socket.destroy())
  socket.write(encodeWitness({ type: 'ask', protocol: 1, pair: 'line-4', member: 'b' }))
  await once(socket, 'data')
  return socket
}

t.test('only the other member of the pair answers', async (t) => {
  const { port } = await openWitness(t, pairs)
  const open = (pair: string, member: 'a' | 'b') => clientOf(t, port, pair, { secret, member })
  const a = open('line-4', 'a')
  t.same(await ping(a, open('line-4', 'a'), open('line-5', 'b')), ['forwarded'])
  a.pingPeer(() => t.fail('a later ping has ended this one'))
  a.pingPeer(() => {})
  t.same(await ping(a, open('line-4', 'b')), ['forwarded', 'answered'])
})

t.test('an older member is sent no ping, and may send none', async (t) => {
  const { port, events } = await openWitness(t, pairs)
  const older = await olderMember(t, port)
  older.on('data', () => t.fail('it would disconnect'))
  t.same(await ping(clientOf(t, port, 'line-4', { secret })), [])
  older.write(encodeWitness({ type: 'ping', number: 1 }))
  await once(older, 'close')
  t.match(events.at(-1), { type: 'refused', code: 'ERR_HOTPAIR_PEER_PROTOCOL' })
})

t.test('a member sends no ping unless the witness has agreed', async (t) => {
  const { port, events } = await openWitness(t, [{ name: 'line-4', secrets: [] }])
  t.same(await ping(clientOf(t, port, 'line-4')), [])
  t.equal(events.length, 1)
})
