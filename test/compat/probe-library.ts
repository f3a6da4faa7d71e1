/** Probes of the library's exports, options and calls. */

import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { errorCodes, openMember, PairError } from 'hotpair'
import * as receiving from 'hotpair/receiver'
import { simulatePair } from 'hotpair/testing'
import { open, openPair } from '../member/support.js'
import { eventually, timing } from '../support/timing.js'
import { facts, recordErrorCode, recordOptions, recordProperties, recordShape } from './facts.js'
import { app } from './ledger.js'
import { freeAddress, freeMembers, secret } from './support.js'

export async function entryPoints(t, released) {
  const entries = released.flatMap((fact) => /(?<=^(?:export|declared) )\S+/.exec(fact) ?? [])
  for (const entry of new Set(entries)) {
    const url = import.meta.resolve(entry.replace('.', 'hotpair'))
    for (const [name, value] of Object.entries(await import(url))) {
      facts.add(`export ${entry} ${name}: ${typeof value}`)
      if (/^(Closed|Config|Input|Native|Peer)Error$/.test(name))
        t.ok(value.prototype instanceof PairError)
    }
    const types = readFileSync(new URL(url.replace(/js$/, 'd.ts')), 'utf8')
    const lists = types.match(/^export (type )?\{[^}]*\}/gm) ?? []
    const listed = lists.join().match(/\w+(?=\s*[,}])/g) ?? []
    const declared = types.match(/(?<=^export (declare )?\w+ )\w+/gm) ?? []
    for (const name of [...listed, ...declared]) facts.add(`declared ${entry} ${name}`)
  }
  for (const code in errorCodes) facts.add(`code ${code}`)
}

export async function options(t, released) {
  const base = { pair: 'surface', member: 'a', members: await freeMembers(), arbiter: 'none', app }
  const tryWith = async (more) => (await openMember({ ...base, ...more })).close()
  await recordOptions(released, 'option', tryWith)
  const unused = await freeAddress()
  const etcd = {
    endpoints: [`http://${unused}`],
    prefix: '/x/',
    user: 'u',
    password: 'p',
    timeoutMs: 100,
  }
  await recordErrorCode('option arbiter.etcd', () => tryWith({ arbiter: { etcd } }))

  // An error about the missing file shows that every key was recognised.
  const file = resolve('missing.pem')
  const tls = { cert: file, key: file, ca: file }
  const names = { a: 'a.test', b: 'b.test' }
  for (const [name, more] of Object.entries({
    certificate: { secret, certificate: { ...tls, crl: file, names, isRequired: false } },
    'arbiter.etcd.tls': { arbiter: { etcd: { endpoints: [`https://${unused}`], tls } } },
  })) {
    const { code, message } = await tryWith(more).catch((error) => error)
    facts.add(`option ${name}: ${code} ${message.includes(file)}`)
  }
  await t.rejects(tryWith({ member: 'c' }), { code: 'ERR_HOTPAIR_CONFIG', key: 'member' })

  const { settings, bounds, phase } = (await open(t, base)).status()
  recordShape('status.phase', phase)
  for (const [name, value] of Object.entries({ ...settings, ...bounds })) {
    facts.add(`default ${name} = ${value}`)
  }
}

export async function simulation() {
  const times = {
    latencyMs: 1,
    heartbeatMs: 20,
    windowMs: 100,
    hangAfterMs: 500,
    deliverTimeoutMs: 1_000,
  }
  const policies = {
    onLoss: 'wait',
    onSuspect: 'retry',
    onStuckDeliver: 'retry',
    reunion: 'more-work',
  }
  const rest = { appVersion: '1', seed: 7, inFlight: 8, inDoubt: {}, limits: {} }
  const pair = await simulatePair({ app: () => app, ...times, ...policies, ...rest })
  for (const input of 'abcde') pair.feed(input)
  await pair.assertWhole()
  recordProperties('SimulatedPair', pair)
  recordShape('SimulatedPair.delivered', pair.delivered)
  facts.add(`simulated outputs = ${pair.outputs().length}`)
}

const observedApp = (outputs) => ({
  ...app,
  prepare: ({ signal }) => void facts.add(`prepare has a signal: ${signal instanceof AbortSignal}`),
  process(state, frame, ctx) {
    recordShape('frame', frame)
    recordProperties('ctx', ctx)
    app.process(state, frame, ctx)
  },
  deliver(output, { signal }) {
    signal.throwIfAborted()
    outputs.push(output)
  },
})

export async function memberCalls(t) {
  const { first, second, outputs } = await openPair(t, observedApp, timing)
  await second.until('ruled')
  recordProperties('Member', first)
  const data = Buffer.from('x')
  const send = (seq) => first.receive(data, { source: 's', seq })
  recordShape('receive', await send(1))
  facts.add(`receive again: duplicate = ${(await send(1)).duplicate}`)
  await new Promise((done) =>
    first.intake({ highWaterMark: 4 }).end({ data, source: 's', seq: 2 }, done),
  )
  await first.receive(Buffer.from('bad'))
  facts.add(`read = ${first.read(({ count }, frameNo) => [count, frameNo])}`)
  await recordErrorCode('refusal, gap', () => send(9))
  await recordErrorCode('refusal, large', () => first.receive(Buffer.alloc(2 ** 20 + 1)))
  await recordErrorCode('refusal, no bytes', () => first.receive(7))
  await recordErrorCode('refusal, to the standby', () => second.receive(data))
  await recordErrorCode('refusal, switchover of the standby', () => second.switchover())
  await recordErrorCode('refusal, force', () => second.force({ isDryRun: true }))
  first.announceBlock({ atMost: 100 })[Symbol.dispose]()
  const next = first.events()[Symbol.asyncIterator]().next()
  first.report(new PairError('ERR_HOTPAIR_NOTIFY', 'reported'))
  facts.add(`events(): ${(await next).value.type}`)
  await eventually(() => outputs.length >= 2, 'two outputs')
  receiverCalls(outputs)
  recordShape('switchover', await first.switchover({ deadlineMs: 20_000 }))
  await first[Symbol.asyncDispose]()
  await recordErrorCode('refusal, closed', () => send(3))
}

function receiverCalls([one, two]) {
  recordShape('output', one)
  recordShape('envelope', receiving.decodeEnvelope(receiving.encodeEnvelope(one)))
  facts.add(`default channel = ${one.channel}`)
  facts.add(`checksum = ${receiving.checksum(Buffer.from('surface'))}`)
  receiving.createReceiver({ begin: 'any' })
  const receiver = receiving.createReceiver({
    begin: 'one',
    keep: 64,
    maxPositions: 8,
    positions: [],
  })
  const fork = { ...two, number: one.number, epoch: one.epoch + 1 }
  for (const [index, output] of [two, one, one, fork, two].entries()) {
    const verdict = receiver.take(output)
    recordShape(`verdict ${index} ${verdict.type}`, verdict)
  }
  recordShape('positions', receiver.positions())
}
