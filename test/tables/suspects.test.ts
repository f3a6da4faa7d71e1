/** Handlers on tables that hang a simulated primary. */

import { table } from 'hotpair/service'
import t from 'tap'
import { failureOf } from '../service/support.js'
import { faultsOf, fill, simulate } from './support.js'

const refused = 'SUSPECT not-executed'
const keysOf = ({ rows }) => [...rows.keys()]

/** The first run with a text that includes 'bad' hangs its member for `hangMs`. */
async function setUp({ hangMs = 3_600_000, losesFrame = true, ...options } = {}) {
  const runs: string[] = []
  const risk = (text: string): string => {
    const id = pair.primary
    if (!text.includes('bad') || runs.push(id) > 1) return text
    pair.hang(id, hangMs)
    // The rest of the simulated turn still runs, and would send the frame.
    if (losesFrame) pair.breakLink()
    pair.disconnectClients(id)
    return text
  }
  const add = ({ rows }, text: string) => rows.update(risk(text), (count) => count + 1, 0)
  const parts = {
    commands: {
      add,
      later: (_, name, ctx) => ctx.setTimer(name, 10),
      start: (_, text, ctx) => ctx.start('work', text),
      fill: fill(600, (key) => (key === 300 || key === 590 ? 'bad' : 'good')),
    },
    onTimer: (tables, { name }) => void add(tables, name),
    onMessage: (tables, { data }) => void add(tables, Buffer.from(data).toString()),
    effects: { work: { run: async () => 0, done: add } },
  }
  const simulated = await simulate(parts, { effects: { work: async () => 0 }, ...options })
  const { pair } = simulated
  await pair.call('add', 'first')
  const outcomes = (...calls: Promise<unknown>[]) => pair.run(Promise.all(calls.map(failureOf)))
  const messages = () => pair.faults.map(({ error }) => `${error.code} ${error.message}`)
  const rejoin = async () => {
    pair.restart(runs[0])
    await pair.assertWhole()
  }
  return { ...simulated, parts, risk, runs, outcomes, messages, rejoin }
}

for (const onSuspect of ['retry', 'skip']) {
  t.test(`an endless command fails alone with '${onSuspect}'`, async (t) => {
    const { pair, runs, outcomes, messages, rejoin } = await setUp({ onSuspect })
    const client = pair.connect()
    await outcomes(client.call('add', 'first'))
    const padded = (text: string) => 'x'.repeat(300) + text + 'x'.repeat(300)
    const results = await outcomes(
      client.call('add', padded('bid')),
      client.call('add', padded('bad'), { idempotencyKey: 'k' }),
      client.call('add', padded('bid')),
    )
    t.same(results, [{ result: 1 }, refused, { result: 2 }])
    t.match(messages(), { length: 1, 0: /^ERR_HOTPAIR_SUSPECT command "add"/ })
    await rejoin()
    t.same(await outcomes(pair.connect().call('add', padded('bad'))), [refused])
    t.equal(await pair.call('add', 'first', { idempotencyKey: 'k' }), 3)
    await pair.assertWhole()
    t.equal(runs.length, 1)
  })
}

t.test("'halt' fences the standby with all that was answered", async (t) => {
  const { pair, standby } = await setUp({ onSuspect: 'halt' })
  const id = standby()
  void failureOf(pair.connect().call('add', 'bad'))
  await pair.until(() => pair.role(id) === 'fenced')
  t.same([faultsOf(pair), keysOf(pair.state(id))], [['SUSPECT'], ['first']])
})

t.test('a slow command leaves no trace on its replaced member, and may be repeated', async (t) => {
  const { pair, read, outcomes } = await setUp({ hangMs: 3_000 })
  t.same(await outcomes(pair.connect().call('add', 'bad')), [refused])
  await pair.assertWhole()
  t.same(await read(keysOf), ['first'])
  t.equal(await pair.call('add', 'bad'), 1)
})

const triggers = {
  onTimer: (pair, text) => pair.call('later', text),
  onMessage: async (pair, text) => pair.publish('topic', text),
  done: (pair, text) => pair.call('start', text),
}

for (const [kind, trigger] of Object.entries(triggers)) {
  t.test(`an endless ${kind} fails alone`, async (t) => {
    const { pair, read, runs, messages, rejoin } = await setUp()
    const outcome = await failureOf(trigger(pair, 'bad'))
    if (kind === 'done') t.equal(outcome, 'SUSPECT executed')
    await pair.until(() => messages().length > 0)
    t.match(messages()[0], `ERR_HOTPAIR_SUSPECT ${kind}()`)
    await rejoin()
    await trigger(pair, 'good')
    await pair.advance(1_000)
    t.same([await read(keysOf), runs.length], [['first', 'good'], 1])
    await pair.assertWhole()
  })

  t.test(`a slow ${kind} takes effect once`, async (t) => {
    const { pair, read, runs } = await setUp({ hangMs: 1_500 })
    await trigger(pair, 'bad')
    await pair.until(() => runs.length === 2)
    await pair.assertWhole()
    t.equal(await read(({ rows }) => rows.get('bad')), 1)
  })
}

t.test('an endless migrate leaves the remaining rows to corrected code', async (t) => {
  const { pair, parts, risk, runs, read, install, switchover, messages } = await setUp({
    losesFrame: false,
  })
  const withMigrate = (migrate) => ({ ...parts, tables: { rows: table({ version: 2, migrate }) } })
  await pair.call('fill')
  // Both members get the code before a rewrite succeeds, and no rehearsal reaches the risk.
  let isArmed = false
  const fatal = withMigrate((row) => {
    if (!isArmed || pair.primary === runs[0]) throw new Error('not yet')
    return risk(String(row))
  })
  await install(fatal)
  await switchover()
  await install({ ...fatal, version: 'next', commands: { ...parts.commands, other() {} } })
  await pair.advance(100)
  isArmed = true
  pair.switchover()
  await pair.until(() => runs.length > 0)
  await pair.until(() => messages().some((text) => text.includes('SUSPECT migrate()')))
  t.equal(await failureOf(read(({ rows }) => rows.get(590))), 'MIGRATE executed')
  t.same([await pair.call('add', 'new'), runs.length], [1, 1])
  await install(withMigrate(() => 'fixed'))
  await switchover()
  t.equal(await read(({ rows }) => rows.get(590)), 'fixed')
})
