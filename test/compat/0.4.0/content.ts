/** Compares what a service has read from the stored data of release 0.4.0 with expected.json. */

import { deserialize } from 'node:v8'
import type { Test } from 'tap'
import { hotpair } from '../../support/processes.js'
import { eventually } from '../../support/timing.js'
import { plain } from '../0.2.0/support.js'
import { outcomeOf, tokenOf } from '../0.3.0/support.js'
import { foldersOf, type Site, tablesOf } from '../site.js'
import { linesOf } from '../support.js'
import { clientOf, expected, faultsOf, openSite } from './site.js'

/** The stored keys of every kind, in their order. */
const keys = [
  ...[-Infinity, -1.5, 0, 5e-324, 1, 2 ** 53, Infinity],
  ...[-(2n ** 70n), -256n, -1n, 0n, 1n, 256n, 2n ** 70n],
  ...[new Date(-1), new Date(0), new Date(1e12)],
  ...['', '\0', '\x01', '1', 'A', 'a', 'a\0b', 'é', '\uffff', '🙂'],
  ...[[], [1], [1, 'a'], [1n], [new Date(0)], ['a'], ['a', ['b', 2n]], [[]]],
]
/** The amount of each pending effect. */
const cents = 2n ** 70n

/** Opens all folders of a service, as they were after a clean stop or a kill. */
export async function assertWholeSite(t: Test, name: 'store' | 'club', kind: 'closed' | 'crashed') {
  const site = await openSite(t, name, foldersOf(`${name}/${kind}`))
  const known = expected[name][kind]
  // A crash without sync: 'always' begins a new history.
  if (name === 'store' || kind === 'closed')
    t.equal(site.history, known.history, 'the history continues')
  await assertContent(t, site, { name, ...known })
  if (name === 'club') return
  const tables = Object.fromEntries((await tablesOf(site)).map((each) => [each.name, each]))
  t.equal(tables.former?.rows, 1, 'the table that the code does not declare remains')
  const indexes = tables.users.indexes.map((each) => each.name).sort()
  t.strictSame(indexes, ['email', 'kept', 'place', 'value'], 'only the removed index is gone')
}

/** `known` is an entry of expected.json, with the `name` of its service. */
export async function assertContent(t: Test, site: Site, known): Promise<void> {
  const client = await clientOf(t, site)
  const query = async (name: string) => plain(await client.query(name))
  const service = { ...site, client, query }
  t.strictSame(await query('all'), known.all, 'the state')
  await assertEffectsAndKeys(t, service, known)
  const mailed = () => [...new Set(linesOf(site.runs, 'mailed').map(({ text }) => text))]
  await eventually(() => mailed().length >= known.mail.length, 'the outputs')
  t.strictSame(mailed(), known.mail, 'the outputs')
  await assertRecurringTimer(t, service, known)
  if (known.parked.length > 0) await assertParked(t, service, known)
  await client.call('flag', 'repaired')
  await eventually(async () => new Map(await query('flags')).has('rung'), 'the failing timer fires')
  await (known.name === 'store'
    ? assertTablesWork(t, client, known)
    : assertInstancesWork(t, client))
  t.same(faultsOf(site), [])
}

/** Effects that have seen several crashes would be held for minutes. */
const untilEffects = ({ operator }: Site, haveEnded: () => Promise<boolean>) =>
  eventually(
    async () => {
      await operator?.changeEffects('retry', { state: 'held' })
      return haveEnded()
    },
    'the effects end',
    { intervalMs: 100 },
  )

async function assertEffectsAndKeys(t: Test, service, known): Promise<void> {
  const { client, query } = service
  const amount = known.name === 'club' ? `${cents} cents` : `${cents}`
  const settled = new Map(known.settled)
  for (const { id } of known.pending)
    settled.set(id, { times: 1, caller: 'ann', asked: amount, got: amount })
  await untilEffects(service, async () => (await query('settled')).length >= settled.size)
  for (const { id } of known.pending.filter(({ isWaited }) => isWaited)) {
    const reply = await client.call('pay', { id, cents }, { idempotencyKey: id })
    t.strictSame(reply, settled.get(id), `the call that waited for ${id} is answered`)
  }
  const clients = { ann: client }
  for (const { caller, command, args, key, first } of known.keys) {
    clients[caller] ??= await clientOf(t, service, caller)
    const given = deserialize(Buffer.from(args, 'base64'))
    const retry = clients[caller].call(command, given, { idempotencyKey: key })
    t.strictSame(await outcomeOf(retry), first, `the key ${key} keeps its reply`)
  }
  for (const [key, answer] of known.posts) {
    const headers = { authorization: `Bearer ${tokenOf('ann')}`, 'idempotency-key': key }
    const init = { method: 'POST', body: JSON.stringify(key), headers }
    const { result, code } = await (
      await fetch(`http://${service.http}/commands/flag`, init)
    ).json()
    t.equal(result ?? code, answer, `the key ${key} keeps its reply over HTTP`)
  }
  t.strictSame(await query('all'), known.all, 'no retry has changed the state')
  t.strictSame(await query('flags'), known.flags)
  t.strictSame(Object.fromEntries(await query('settled')), Object.fromEntries(settled))
  const keysOf = (effects) => [...new Set(effects.map(({ key }) => key))].sort()
  const started = keysOf(linesOf(service.runs, 'charging'))
  t.strictSame(started, keysOf(known.pending), 'only the pending effects run, under their keys')
}

async function assertRecurringTimer(t: Test, { query }, known): Promise<void> {
  const { length } = known.periods
  const periods = await eventually(() => query('periods'), 'the recurring timer fires', {
    accept: (all) => all.length > length + 1,
    intervalMs: 200,
  })
  t.strictSame(periods.slice(0, length), known.periods, "a timer's effects keep their keys")
  const [[, [, fee]]] = known.periods
  t.strictSame(
    periods.map(([period, [, ...rest]]) => [period, ...rest]),
    periods.map((_, at) => [at + 1, fee, false]),
    'each period is billed once',
  )
}

async function assertParked(t: Test, service, { parked }): Promise<void> {
  const { effects } = await service.operator.effects({ state: 'parked' })
  t.strictSame(
    effects.map(({ key }) => key),
    parked.map(({ key }) => key),
    'the parked effects',
  )
  t.same(linesOf(service.runs, 'poisoning'), [], 'none of them has run')
  const args = 'effects retry --state parked --config pair.jsonc'.split(' ')
  t.match(await hotpair(t, args, service.env), { code: 0 })
  await untilEffects(service, async () => {
    const flags = new Map(await service.query('flags'))
    return parked.every(({ id, key }) => flags.get(id) === key)
  })
}

/** Keys and index entries that this build encodes must meet the stored ones. */
async function assertTablesWork(t: Test, client, { all }): Promise<void> {
  const things = all.things.filter(([key]) => !String(key).startsWith('stamp'))
  t.strictSame(
    things.map(([key]) => key),
    plain(keys),
    'the order of the keys',
  )
  const rows = plain(await client.query('get', ['things', keys]))
  t.strictSame(
    rows,
    things.map(([, row]) => row),
    'each key finds its row',
  )
  for (const value of [null, false, true, ...keys, [null, true]]) {
    const text = JSON.stringify(plain(value))
    const having = all.users.filter(([, row]) => JSON.stringify(row.value ?? null) === text)
    const found = await client.query('find', ['value', { prefix: [value] }])
    t.strictSame(
      found,
      having.map(([key]) => key),
      `the index finds ${text}`,
    )
  }
  const [key, { email }] = all.users.find(([, row]) => row.email)
  await t.rejects(client.call('put', ['users', [['twin', { email }]]]), {
    code: 'ERR_HOTPAIR_DUPLICATE',
  })
  await client.call('remove', ['users', key])
  t.strictSame(
    await client.query('find', ['place', {}]),
    all.place.filter((each) => String(each) !== String(key)),
    'a deleted row leaves the index',
  )
}

async function assertInstancesWork(t: Test, client): Promise<void> {
  const add = (amount: bigint) => client.call('add', ['Zoë 🙂', amount])
  const before = await add(0n)
  await t.rejects(add(-before - 1n), { code: 'ERR_HOTPAIR_HANDLER' })
  t.equal(await add(1n), before + 1n, 'a restored instance is rolled back')
}
