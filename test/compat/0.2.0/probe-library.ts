/** Probes of options, connectors, `hotpair/testing` and the new methods of a member. */

import { writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { envelopeOf, mqtt } from 'hotpair/mqtt'
import { nats } from 'hotpair/nats'
import { defineService, openService } from 'hotpair/service'
import { simulatePair, simulateService } from 'hotpair/testing'
import { open, startAlone } from '../../member/support.js'
import { selfSigned } from '../../peer/authority.js'
import { facts, recordErrorCode, recordFaults, recordProperties, untilFact } from '../facts.js'
import { freeMembers } from '../support.js'
import { plain, shop } from './support.js'

/** Tries each value that the release accepted. A path in a fact starts at the scratch folder. */
export async function options(_, released) {
  selfSigned('.', ['127.0.0.1'])
  writeFileSync('password', 'fake')
  writeFileSync('fake.creds', 'NATS USER JWT NKEY SEED')
  const base = { pair: 'surface', member: 'a', members: await freeMembers(), arbiter: 'none' }
  const login = (more) => ('password' in more || 'passwordFile' in more) && { user: 'fake' }
  // A connector only validates its options here. It connects when a member opens.
  const users = {
    option: async (more) => (await openService(shop, { ...base, warmup: false, ...more })).close(),
    'service limit': (limits) => defineService({ ...shop, limits }),
    nats: (more) => nats({ servers: '127.0.0.1:25990', output: 'out', ...login(more), ...more }),
    mqtt: (more) =>
      mqtt({
        url: 'mqtts://127.0.0.1:25991',
        output: 'out',
        messageId: () => 1,
        ...login(more),
        ...more,
      }),
  }
  const inScratch = (_, value) =>
    typeof value === 'string' && value[0] === '/' ? resolve(`.${value}`) : value
  for (const fact of released) {
    const [label, user, name, json] =
      /^(option|service limit|nats|mqtt) (\w+) (.+)(?=: no error$)/.exec(fact) ?? []
    if (label)
      await recordErrorCode(label, () => users[user]({ [name]: JSON.parse(json, inScratch) }))
  }
  for (const hook of ['onMessage', 'wasReceived', 'prepare', 'migrate']) {
    await recordErrorCode(`service hook ${hook}`, () => defineService({ ...shop, [hook]() {} }))
  }
}

export function mqttEnvelope() {
  const userProperties = {
    'hotpair-pair': 'p',
    'hotpair-history': 'ab'.repeat(16),
    'hotpair-epoch': '1',
    'hotpair-first-of-epoch': '1',
    'hotpair-channel': 'a%2Bb',
    'hotpair-number': '1',
    'hotpair-digest': '0',
    'hotpair-repeat': 'true',
  }
  const envelope = envelopeOf({ payload: '', properties: { userProperties } })
  facts.add(`envelopeOf = ${JSON.stringify(plain(envelope))}`)
}

export async function simulatedService() {
  const onMessage = (_, { topic, data, isRetained }) =>
    void facts.add(`onMessage = ${topic} ${data.length} ${isRetained}`)
  const limits = { keys: 1, events: 2, resultBytes: 1_024 }
  const pair = await simulateService({ ...shop, onMessage, limits }, { seed: 7 })
  recordProperties('SimulatedService', pair)
  const client = pair.connect({ timeoutMs: 1_000 })
  const unread = client.subscribe('count')
  const added = client.call('add', undefined, { idempotencyKey: 'first' })
  await pair.advance(0.7)
  const first = pair.primary
  pair.kill(first)
  const [result, count] = [await pair.run(added), await pair.query('count')]
  facts.add(`simulated call across a failover = ${result}, count = ${count}`)
  pair.start(first)
  pair.publish('t', 'xy', { isRetained: true })
  await recordErrorCode('call with too many keys', () =>
    pair.call('add', undefined, { idempotencyKey: 'second' }),
  )
  await recordErrorCode('call with a large result', () =>
    pair.call('order', { id: 'x', cents: 1, note: 'x'.repeat(2_000) }),
  )
  for (let calls = 0; calls < 9; calls++) await pair.call('add')
  const readAll = async () => {
    for await (const _ of unread);
  }
  await recordErrorCode('slow subscriber', () => pair.run(readAll()))
  await pair.assertWhole()
}

export async function classInstanceAsState() {
  class Tally {
    frames = []
  }
  const app = {
    init: () => new Tally(),
    snapshot: ({ frames }) => frames,
    restore: (frames) => Object.assign(new Tally(), { frames }),
    replicateGlobals: true,
    process: (state, { topic }, ctx) =>
      void state.frames.push([topic, Date.now() === ctx.now, Math.random()]),
  }
  const pair = await simulatePair({ app })
  pair.publish('a/b', 'x')
  await pair.assertWhole()
  const state = pair.state('b')
  const found = `${state instanceof Tally} ${state.frames[0].slice(0, 2)}`
  facts.add(`snapshot, restore, replicateGlobals, frame.topic = ${found}`)
}

export async function memberMethods(t) {
  const app = { init: () => ({}), process() {}, deliver() {} }
  const options = { pair: 'plain', member: 'a', members: await freeMembers(), arbiter: 'none' }
  const member = await open(t, { ...options, app })
  recordFaults(member)
  await startAlone(member)
  await member.receive(Buffer.of(1), { source: 's', seq: 4 }, { forward: true })
  await member.receive(Buffer.of(2), { source: 's', seq: 4 })
  facts.add(`position = ${member.position('s')} ${member.position('other')}`)
  const task = member.whilePrimary(() => Promise.reject(new Error('for the test')))
  await untilFact('fault ERR_HOTPAIR_PRIMARY_TASK')
  task[Symbol.dispose]()
  await member.close()
}
