/** Probes of the package's files, options, `hotpair/testing` and batches. */

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { nats } from 'hotpair/nats'
import { defineService, openService } from 'hotpair/service'
import { simulatePair, simulateService } from 'hotpair/testing'
import type { Test } from 'tap'
import { open } from '../../member/support.js'
import { eventually, timing } from '../../support/timing.js'
import { facts, recordErrorCode, recordProperties, recordShape } from '../facts.js'
import { freeMembers } from '../support.js'
import { counter, outcomeOf, recordValue, token, writeText } from './support.js'

export function files(_: Test, released: readonly string[]): void {
  for (const fact of released) {
    const [, name] = /^the package has (.+)/.exec(fact) ?? []
    if (name && existsSync(new URL(name, import.meta.resolve('hotpair/package.json'))))
      facts.add(fact)
  }
}

export async function options(): Promise<void> {
  const base = {
    pair: 'surface',
    member: 'a',
    members: await freeMembers(),
    arbiter: 'none',
    warmup: false,
    keeper: false,
  }
  const each = async (label, options, use) => {
    for (const [key, list] of Object.entries(options)) {
      for (const value of list)
        await recordErrorCode(
          `${label} ${key} ${JSON.stringify(value)?.replaceAll(process.cwd(), '').slice(0, 70) ?? 'function'}`,
          () => use({ [key]: value }),
        )
    }
  }
  await each(
    'option',
    {
      addressWaitMs: [0, 3_600_000],
      onAddressWait: [() => {}],
      batchOutputs: [true, false],
      origins: [['*']],
      behindTlsProxy: [true],
      maxViewers: [1, 100_000],
    },
    (more) =>
      openService({ ...counter, deliverBatch() {} }, { ...base, ...more }).then((server) =>
        server.close(),
      ),
  )
  await each(
    'service key',
    { version: ['', 'v'.repeat(200)], renamed: [{ plus: 'add', total: 'count', labour: 'work' }] },
    (more) => defineService({ ...counter, ...more }),
  )
  await each('service limit', { effects: [1, 100_000], effectBytes: [1_024, 2 ** 30] }, (limits) =>
    defineService({ ...counter, limits }),
  )
  await each(
    'effect',
    {
      retry: [
        { attempts: 1, delayMs: 1, maxDelayMs: 3_600_000 },
        { attempts: Infinity, when() {} },
      ],
      timeoutMs: [1, 86_400_000],
      concurrency: [1, 10_000],
      overdueMs: [1, 86_400_000],
    },
    (more) => defineService({ ...counter, effects: { work: { run() {}, ...more } } }),
  )
  // The connector is only validated here, and connects to nothing.
  await each(
    'nats',
    {
      domain: ['hub'],
      inboxPrefix: ['_own.inbox'],
      maxBytes: [2 ** 30],
      tokenFile: [resolve(writeText('nats-token', token))],
    },
    (more) => nats({ servers: '127.0.0.1:25990', output: 'out', ...more }),
  )
}

export async function simulations(): Promise<void> {
  for (const atomic of [true, undefined]) {
    const pair = await simulateService({ ...counter, atomic, effects: {} })
    await outcomeOf(pair.call('fail', 'POOR'))
    recordValue(`count after a failure with atomic ${atomic}`, await pair.query('count'))
  }
  const attempts = []
  const work = async (how, context) => {
    recordProperties('context of an effect', context)
    attempts.push(context.attempt)
    if (how === 'fails') throw Object.assign(new RangeError('declined'), { code: 'DECLINED' })
    await context.sleep({ slow: 9_900, late: 10_100 }[how] ?? 1)
    return how === 'unusable' ? () => {} : how
  }
  const service = {
    ...counter,
    atomic: true,
    version: '1',
    limits: { effects: 2 },
    renamed: { plus: 'add' },
    effects: {
      work: { run() {} },
      once: {
        run() {},
        retry: { attempts: 1 },
        done: (_, args, { ok, value, error }, { caller }) => [
          args,
          ok,
          value ?? error.code,
          caller,
        ],
      },
    },
    commands: {
      ...counter.commands,
      context(state, _, ctx) {
        recordProperties('ctx of a command', ctx)
        recordProperties('StartedEffect', ctx.start('work'))
        return structuredClone(ctx.clone(state))
      },
      many: (_, __, ctx) => void [1, 2, 3].map(() => ctx.start('work')),
    },
    onMessage: (_, { headers }) => recordValue('headers of onMessage', headers),
  }
  const pair = await simulateService(service, {
    seed: 7,
    effects: { work, once: work },
    expose: ['start', 'caller'],
  })
  const client = pair.connect({ caller: 'ann' })
  for (const args of [
    ['work', 'value'],
    ['work', 'fails'],
    ['work', 'unusable'],
    ['once', 'slow'],
    ['once', 'late'],
    ['once', 'fails'],
    ['nothing'],
  ]) {
    attempts.length = 0
    recordValue(`effect ${args}`, [
      await pair.run(outcomeOf(client.call('start', args)), 60_000),
      attempts,
    ])
  }
  recordValue('simulated callers', [
    await pair.run(client.query('caller')),
    await pair.query('caller', undefined, { caller: 'bob' }),
    await pair.run(outcomeOf(client.call('add'))),
  ])
  for (const name of ['many', 'context', 'plus'])
    recordValue(`command ${name}`, await outcomeOf(pair.call(name, undefined, { caller: 'ann' })))
  pair.publish('t', 'x', { headers: { One: '1', Two: ['x', 'y'] } })
  await pair.assertWhole()
  const standby = pair.primary === 'a' ? 'b' : 'a'
  pair.install(standby, {
    service: {
      ...service,
      version: '2',
      migrate: (state, from) => {
        recordValue('migrate from version', from)
        return state
      },
    },
  })
  pair.restart(standby)
  await pair.assertWhole()
  const frames = await simulatePair({
    app: { init: () => ({}), process: (_, { headers }) => recordValue('frame.headers', headers) },
  })
  frames.publish('t', 'x', { headers: { One: '1' } })
  await frames.assertWhole()
}

export async function batches(t: Test): Promise<void> {
  const [members, delivered] = [await freeMembers(), []]
  const deliverBatch = (outputs, context) => {
    recordProperties('context of deliverBatch', context)
    delivered.push(...outputs.map(({ number, data }) => [number, data[0]]))
  }
  const app = { init: () => ({}), process: (_, { data }, ctx) => ctx.send(data), deliverBatch }
  const both = await Promise.all(
    [
      ['a', 8],
      ['b', 16],
    ].map(async ([member, inFlight]) => {
      const opened = await open(t, {
        pair: 'batches',
        member,
        members,
        arbiter: 'none',
        ...timing,
        warmup: false,
        batchOutputs: true,
        inFlight,
        app,
      })
      opened.on('fault', () => {})
      return opened
    }),
  )
  await eventually(() => both.every((each) => each.status().readiness.isReady), 'a pair')
  const primary = both.find(({ role }) => role === 'primary')
  recordShape(
    'receiveBatch',
    await primary.receiveBatch([Buffer.of(1), Buffer.of(2)], { source: 's', seq: 1 }),
  )
  recordValue(
    'duplicates of a batch',
    (
      await primary.receiveBatch(
        [Buffer.of(2), Buffer.of(3)],
        { source: 's', seq: 2 },
        { forward: true },
      )
    ).duplicates,
  )
  await primary.receiveBatch([Buffer.of(4)])
  await eventually(() => delivered.length === 4, 'the outputs')
  recordValue('deliverBatch', delivered)
  const { agreed, canServe } = both[1].status()
  recordShape('status', { agreed, canServe })
  recordValue('agreed inFlight of 8 and 16', agreed.inFlight)
  for (const each of both) await each.close()
}
