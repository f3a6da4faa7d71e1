/** Calls that hang a simulated member. */

import { simulateService } from 'hotpair/testing'
import t from 'tap'
import { failureOf } from './support.js'

const refused = 'SUSPECT not-executed'

/** The argument 'bad' hangs the member that runs it, for `hangMs`. */
async function setUp({ strict = false, hangMs = 3_600_000, ...options } = {}) {
  const hung = new Set<string>()
  const run = (text: string): void => {
    const id = pair.primary ?? 'a'
    if (text !== 'bad' || hung.has(id)) return
    hung.add(id)
    pair.hang(id, hangMs)
    // The rest of the simulated turn still runs, and would answer a read.
    pair.disconnectClients(id)
  }
  const add = (state, text: string): number => {
    run(text)
    return state.items.push(text)
  }
  const search = (state, text: string): number => {
    run(text)
    if (!strict) state.searches += 1
    return state.items.length
  }
  const init = () => ({ items: [], searches: 0 })
  const pair = await simulateService(
    { strict, init, commands: { add }, queries: { search } },
    options,
  )
  const client = pair.connect()
  // Calls share a frame once they are known to be cheap.
  await pair.run(Promise.all([client.call('add', 'first'), client.query('search', '')]))
  const outcomes = (...calls: Promise<unknown>[]) => pair.run(Promise.all(calls.map(failureOf)))
  const faults = () => pair.faults.map(({ error }) => `${error.code} ${error.message}`)
  return { pair, client, hung, outcomes, faults, former: pair.primary }
}

for (const strict of [false, true]) {
  t.test(`an endless query fails alone, strict: ${strict}`, async (t) => {
    const { pair, client, hung, outcomes, faults, former } = await setUp({ strict })
    const [before, bad, after, twin] = await outcomes(
      client.call('add', 'before'),
      client.query('search', 'bad'),
      client.call('add', 'after'),
      pair.connect().query('search', 'bad'),
    )
    t.same([before, bad, after, twin], [{ result: 2 }, refused, { result: 3 }, refused])
    t.match(faults(), { length: 1, 0: /^ERR_HOTPAIR_SUSPECT .*query "search"/ })
    await t.rejects(pair.query('search', 'bad', { caller: 'ann' }), /query "search"/)
    const watch = client.watch('news', { query: 'search', args: 'bad' })
    t.same(await outcomes(watch.next(), client.query('search', 'good')), [refused, { result: 3 }])
    pair.restart(former)
    await pair.until(() => pair.isPaired)
    t.same(await outcomes(client.query('search', 'bad')), [refused])
    await pair.assertWhole()
    t.same([...hung], [former])
  })
}

for (const [hangMs, outcome, searches] of [
  [800, { result: 1 }, 2],
  [7_000, refused, 1],
]) {
  t.test(`a logged query that ends after ${hangMs} ms runs at most once more`, async (t) => {
    const { pair, client, hung, outcomes, former } = await setUp({ hangMs })
    hung.add(former === 'a' ? 'b' : 'a')
    t.same(await outcomes(client.query('search', 'bad')), [outcome])
    await pair.advance(11 * hangMs)
    await pair.assertWhole()
    t.equal(pair.state(former).searches, searches)
    t.equal(await pair.query('search', 'bad'), 1)
  })
}

t.test('a skipped command is refused again, but not the others of its frame', async (t) => {
  const { pair, client, hung, outcomes, faults } = await setUp({ onSuspect: 'skip' })
  const send = (from) =>
    outcomes(from.call('add', 'good'), from.call('add', 'bad', { idempotencyKey: 'k' }))
  t.same(await send(client), [refused, refused])
  t.same(await send(pair.connect()), [{ result: 2 }, refused])
  await t.rejects(pair.call('add', 'bad'), /command "add"/)
  t.equal(await pair.call('add', 'corrected', { idempotencyKey: 'k' }), 3)
  t.match(faults(), { length: 1, 0: /command "add"/ })
  t.equal(hung.size, 1)
})

for (const onSuspect of ['retry', 'halt']) {
  t.test(`onSuspect '${onSuspect}' names the command`, async (t) => {
    const { pair, client, faults, former } = await setUp({ onSuspect })
    void failureOf(client.call('add', 'bad'))
    await pair.until(() => faults().length > 0)
    t.match(faults(), [/^ERR_HOTPAIR_SUSPECT .*command "add"/])
    t.equal(pair.state(former === 'a' ? 'b' : 'a').items.includes('bad'), onSuspect === 'retry')
  })
}
