/**
 * A rolling upgrade from each release with services: a service with storage and a witness, run by `hotpair run`,
 * under traffic from a client of each version.
 */

import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { connect } from 'hotpair/client'
import { OperatorClient } from 'hotpair/operator'
import t from 'tap'
import { outcomeOf, plain, shopModule } from '../compat/0.2.0/support.js'
import {
  enterScratchFolder,
  freeAddress,
  freeMembers,
  jsonLines,
  secret,
  writeJson,
} from '../compat/support.js'
import { eventually, soon } from '../member/support.js'
import { until } from '../operator/support.js'
import { take } from '../service/support.js'
import { patient, start, startProgram } from '../support/processes.js'
import { installFormer, releases, skip } from './former.js'

t.setTimeout(300_000)

const ids = ['a', 'b']

/** Two members and a witness, each of which runs the `old` or the `new` version. */
class MixedPair {
  /** The latest process of `a`, `b` and `witness`. */
  running = {}
  memberRuns = []

  static async create(t, oldPackage) {
    const pair = Object.assign(new MixedPair(), { t, oldPackage })
    for (const name of ['members', 'listen', 'http', 'operator']) pair[name] = await freeMembers()
    const { members, listen, http, operator } = pair
    const address = await freeAddress()
    writeJson('witness.json', {
      listen: address,
      folder: resolve('witness'),
      pairs: { shop: { secret } },
    })
    for (const [member, peer] of ['ab', 'ba']) {
      writeJson(`${member}.json`, {
        ...{ pair: 'shop', member, members, secret, ...patient, digestEvery: 20, warmup: false },
        arbiter: { witness: { address } },
        folder: resolve(`record-${member}`),
        storage: { folder: member, sync: 'always', compactBytes: 65_536, module: false },
        service: { listen: listen[member], http: http[member] },
        operator: { listen: operator[member], peer: `http://${operator[peer]}` },
      })
    }
    return pair
  }

  command(version, args) {
    if (version === 'new') return start(this.t, args)
    return startProgram(this.t, join(this.oldPackage, 'dist/cli/main.js'), args)
  }

  /** Ends the process of `name`, if it has one, and starts it with this version. */
  async replace(name, version, signal = 'SIGTERM') {
    const former = this.running[name]
    if (former !== undefined) {
      former.child.kill(signal)
      const { code, err } = await soon(former.ended, `${name} has ended`)
      if (signal === 'SIGTERM') this.t.equal(code, 0, `${name} stops cleanly`, { err })
    }
    const args = name === 'witness' ? ['witness'] : ['run', shopModule, '--json']
    const run = this.command(version, [...args, '--config', `${name}.json`])
    this.running[name] = run
    if (name !== 'witness') this.memberRuns.push(run)
    else await eventually(() => run.out.includes('listening'), 'the witness listens')
  }

  async switchTo(member, version) {
    const args = ['switchover', '--config', 'a.json', '--to', member, '--deadline', '20000']
    const { code, out, err } = await this.command(version, args).ended
    this.t.equal(code, 0, `the ${version} command line makes ${member} primary`, { out, err })
  }

  async untilInSync() {
    const stateOf = (member) =>
      new OperatorClient(new URL(`http://${this.operator[member]}`)).status().then(
        ({ outlook }) => outlook,
        ({ message }) => ({ message }),
      )
    await until(
      () => sleep(200).then(() => Promise.all(ids.map(stateOf))),
      (both) => both.every(({ state }) => state === 'ok'),
    )
  }
}

/** A client that counts without a pause, and follows the counts of all clients. */
async function startCounting(t, version, client) {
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
    for (const { results } = caller; !caller.isStopping; await sleep(25)) {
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
  await pair.untilInSync()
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
  enterScratchFolder()
  const oldPackage = join(
    installFormer(t, release, releases[release]),
    '../../node_modules/hotpair',
  )
  const pair = await MixedPair.create(t, oldPackage)
  for (const name of ['witness', ...ids]) await pair.replace(name, 'old')
  await pair.untilInSync()
  await pair.switchTo('a', 'new')

  const old = await import(pathToFileURL(join(oldPackage, 'dist/client/index.js')).href)
  const access = { endpoints: Object.values(pair.listen), timeoutMs: 60_000 }
  const callers = [
    await startCounting(t, 'old', await old.connect(access)),
    await startCounting(t, 'new', await connect(access)),
  ]
  const counting = Promise.all(callers.map(({ count }) => count()))
  const keyed = []
  const watches = []
  for (const [name, step] of Object.entries({
    'both old': () => {},
    'a new standby': () => pair.replace('b', 'new'),
    'a switchover to the new member': () => pair.switchTo('b', 'old'),
    'a failover to the old member': () => pair.replace('b', 'new', 'SIGKILL'),
    'a new witness': () => pair.replace('witness', 'new'),
    'a failover to the new member': () => pair.replace('a', 'old', 'SIGKILL'),
    'a clean stop of the new primary': () => pair.replace('b', 'new'),
    'a clean stop of the old primary, and both new': () => pair.replace('a', 'new'),
    'a kill of both': () => Promise.all(ids.map((id) => pair.replace(id, 'new', 'SIGKILL'))),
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
  const lines = pair.memberRuns
    .flatMap(({ out }) => jsonLines(out))
    .filter(({ message }) => !lateHandshakes.test(message))
  t.same(
    lines.filter((line) => disagreement.test(JSON.stringify(line))),
    [],
    'the members agreed',
  )
}

for (const release of ['0.2.0', '0.3.0']) {
  t.test(`a rolling upgrade from ${release} loses no call`, { skip, timeout: 300_000 }, (t) =>
    assertUpgrades(t, release),
  )
}
