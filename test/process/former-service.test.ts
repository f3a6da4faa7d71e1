// suite: integration, alone
/**
 * A rolling upgrade from each release with services: a service with storage and a witness, run by `hotpair run`,
 * under traffic from a client of each version.
 */

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { connect } from 'hotpair/client'
import t from 'tap'
import { outcomeOf, plain, shopModule } from '../compat/0.2.0/support.js'
import { take } from '../service/support.js'
import { ids, ProcessPair } from '../support/process-pair.js'
import { cli, startProgram } from '../support/processes.js'
import { eventually } from '../support/timing.js'
import { installFormer, skip } from './former.js'

async function untilInSync(pair) {
  const options = {
    accept: ({ outlook }) => outlook.state === 'ok',
    retryErrors: true,
    intervalMs: 200,
  }
  await pair.untilPaired()
  for (const id of ids) await eventually(() => pair.client(id).status(), `${id} is OK`, options)
}

/** A client that keeps counting, and follows the counts of all clients. */
async function startCounting(t, pair, version, client) {
  const caller = { version, client, results: [], events: [], isStopping: false }
  const stop = new AbortController()
  t.teardown(() => {
    stop.abort()
    return client.close()
  })
  const subscription = client.subscribe('count')
  await client.query('count')
  const follow = async () => {
    for await (const count of subscription) caller.events.push(count)
  }
  void follow()
  caller.count = async () => {
    for (const { results } = caller; !caller.isStopping; await pair.pause(25)) {
      const idempotencyKey = results.length % 2 === 0 ? `${version} ${results.length}` : undefined
      results.push(await client.call('add', undefined, { idempotencyKey, signal: stop.signal }))
    }
  }
  return caller
}

const details = {
  due: new Date(0),
  scan: Buffer.of(0, 255),
  by: new Map([[1n, new Set([Number.NaN])]]),
  note: 'Größe 🙂',
}

/** Calls through both clients and HTTP. `keyed` collects calls, which must keep their replies. */
async function assertServes(t, { pair, callers, keyed }, name) {
  await untilInSync(pair)
  const wanted = callers.map(({ results }) => results.length + 20)
  await eventually(
    () => callers.every(({ results }, index) => results.length > wanted[index]),
    'calls are answered',
  )
  for (const { version, client } of callers) {
    const callOnce = async (command, args) => {
      const call = [command, args, { idempotencyKey: `${version} ${command} ${name}` }]
      keyed.push({ call, first: await outcomeOf(client.call(...call)) })
      return keyed.at(-1).first
    }
    t.hasStrict(await callOnce('order', { id: name, cents: 5n, ...details }), {
      result: { order: plain(details) },
    })
    t.hasStrict(await callOnce('refuse', { id: name, delayMs: 1 }), { cause: { status: 409 } })
    const again = await Promise.all(keyed.map(({ call }) => outcomeOf(client.call(...call))))
    t.strictSame(
      again,
      keyed.map(({ first }) => first),
      `${name}: keys of the ${version} client`,
    )
  }
  for (const member of ids) {
    const request = { method: 'POST', headers: { 'idempotency-key': '"old 0"' } }
    const response = await fetch(`http://${pair.http[member]}/commands/add`, request)
    t.same(await response.json(), { result: callers[0].results[0] }, `${name}: HTTP at ${member}`)
  }
}

async function assertUpgrades(t, release) {
  const dist = installFormer(release)
  const programs = { old: join(dist, 'cli/main.js'), new: cli }
  const pair = await ProcessPair.create(t, shopModule, {
    ...{ folder: 'record', digestEvery: 20, service: {}, operator: {} },
    storage: { sync: 'always', compactBytes: 65_536, module: false },
  })
  const replace = async (name, version, how = 'stop') => {
    await pair[how](name)
    await pair[name === 'witness' ? 'startWitness' : 'start'](name, { program: programs[version] })
  }
  const switchTo = async (id, version) => {
    const args = ['switchover', '--config', pair.configOf('a'), '--to', id, '--deadline', '20000']
    const { code } = await startProgram(t, programs[version], args).ended
    t.equal(code, 0, `the ${version} command line makes ${id} primary`)
  }
  await pair.startWitness('witness', { program: programs.old })
  await pair.startBoth({ program: programs.old })
  await untilInSync(pair)
  await switchTo('a', 'new')

  const old = await import(pathToFileURL(join(dist, 'client/index.js')).href)
  const access = { endpoints: Object.values(pair.listen), timeoutMs: 60_000 }
  const callers = [
    await startCounting(t, pair, 'old', await old.connect(access)),
    await startCounting(t, pair, 'new', await connect(access)),
  ]
  const counting = Promise.all(callers.map(({ count }) => count()))
  const keyed = []
  const watches = []
  for (const [name, step] of Object.entries({
    'both old': () => {},
    'a new standby': () => replace('b', 'new'),
    'a switchover to the new member': () => switchTo('b', 'old'),
    'a failover to the old member': () => replace('b', 'new', 'kill'),
    'a new witness': () => replace('witness', 'new'),
    'a failover to the new member': () => replace('a', 'old', 'kill'),
    'a clean stop of the new primary': () => replace('b', 'new'),
    'a clean stop of the old primary, and both new': () => replace('a', 'new'),
    'a kill of both': () => Promise.all(ids.map((id) => replace(id, 'new', 'kill'))),
  })) {
    watches.push(callers[1].client.watch('count', { query: 'count' }))
    await step()
    await assertServes(t, { pair, callers, keyed }, name)
  }

  for (const caller of callers) caller.isStopping = true
  await counting
  const counts = callers.flatMap(({ results }) => results).sort((one, other) => one - other)
  t.same(
    counts,
    counts.map((_, index) => index + 1),
    'each call ran once',
  )
  await eventually(
    () => callers.every(({ events }) => events.length >= counts.length),
    'the events',
  )
  for (const { version, events } of callers)
    t.same(events, counts, `events of the ${version} client`)
  for (const watch of watches) {
    const later = counts.slice((await watch.next()).value.state).map((event) => ({ event }))
    t.equal(JSON.stringify(await take(watch, later.length)), JSON.stringify(later), 'a watch')
  }
  const { count, refused, rung, total } = await callers[0].client.query('all')
  const orders = keyed.length / 2
  t.same([count, refused.length, total], [counts.length, orders, 5n * BigInt(orders)])
  t.ok(rung.length >= orders / 2, 'timers have fired')
  const disagreement = /"type":"refused"|DIVERGED|INVARIANT|STATE_LOST|STORAGE_(?!WAITING)/
  // A member that is too busy to accept counts the handshakes that its peer has given up on.
  const lateHandshakes = /^rejected \d+ unauthenticated data connections;/
  const lines = pair.log.filter(({ message }) => !lateHandshakes.test(message))
  t.same(
    lines.filter((line) => disagreement.test(JSON.stringify(line))),
    [],
    'the members agreed',
  )
}

// The full suite names a further release as the argument.
for (const release of process.argv[2] ? [process.argv[2]] : ['0.2.0', '0.3.0']) {
  t.test(`a rolling upgrade from ${release} loses no call`, { skip }, (t) =>
    assertUpgrades(t, release),
  )
}
