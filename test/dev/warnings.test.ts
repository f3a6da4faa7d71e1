// suite: integration, alone
/** `hotpair dev` shows what would go wrong in production, and misses no save. */

import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { connect } from 'hotpair/client'
import t from 'tap'
import { attempt } from '#lib/util/attempt.js'
import { freePorts } from '../../examples/demo/ports.js'
import { eventually } from '../support/timing.js'
import { Dev } from './support.js'

const block =
  'const block = () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 380)'
const loaded = { type: 'loaded' }

const users = (options = '', timers = 1) => `import { table } from 'hotpair/service'
${block}
export default {
  tables: { users: table(${options}) },
  commands: {
    find: ({ users }, args) => users.get(args.misspelled),
    fill({ users }) { for (let id = 0; id < 9; id++) users.set(id, { email: id > 6 ? 'same' : 'u' + id }) },
    slow: block,
    time: (_, name, ctx) => ctx.setTimer(name, 1e7),
  },
  queries: {
    refuse() { throw new Error('no') },
    types: (_, args) => args.map((each) => [each.constructor.name, each]),
  },
  onTimer() {},
  limits: { timers: ${timers} },
}`

t.test('with tables', async (t) => {
  const dev = new Dev(t, users())
  await dev.start('--calls')

  await t.test('each call is logged once, and an error has its line', async (t) => {
    const client = await connect({
      endpoints: [new URL(dev.url).host],
      token: 'ann:development-token',
    })
    await client.call('fill')
    await client.close()
    await dev.post('commands/find', {})
    await dev.post('queries/refuse')
    await dev.post('commands/slow')
    await dev.line(/find.* threw: table "users".*\n.*app\.mjs:6:/)
    await dev.line(/refuse.* threw: no\n.*app\.mjs:12:/)
    await dev.line(/^command "slow" took \d+ ms.*failover/)
    await dev.line(/command "slow": /)
    t.same(
      (await dev.status()).calls.map(({ message }) =>
        message.replace(/^[\d:]{8} (.*): [\d.]+ ms/, '$1'),
      ),
      [
        'command "fill" by "ann"',
        'command "find", failed with ERR_HOTPAIR_TABLE_KEY',
        'query "refuse", failed with ERR_HOTPAIR_HANDLER',
        'command "slow"',
      ],
    )
  })

  await t.test('the terminal and the page send dates and bigints', async (t) => {
    const send = async (body) =>
      (await fetch(`${dev.url}/dev/call/queries/types`, { method: 'POST', body })).json()
    const args = '[-9007199254740993n, new Date("2027-01-31"), "\\" 1n Date(2)"]'
    const result = [
      ['BigInt', '-9007199254740993'],
      ['Date', '2027-01-31T00:00:00.000Z'],
      ['String', '" 1n Date(2)'],
    ]
    t.strictSame(await send(args), { result })
    dev.run.child.stdin.write(`query types ${args}\n`)
    t.strictSame(JSON.parse((await dev.line(/BigInt/)).message), result)
    for (const wrong of [
      'Date("2027-02-30")',
      'Date("1/2/2027")',
      'Date()',
      '1.5n',
      '1n, 9007199254740993',
    ])
      t.match(await send(`[${wrong}]`), { code: 'ERR_HOTPAIR_ARGUMENTS' }, wrong)
  })

  await t.test('changed tables are tried on the rows, and a raised limit applies', async (t) => {
    await dev.post('commands/time', 'first')
    t.equal(await dev.post('commands/time', 'second'), 'ERR_HOTPAIR_HANDLER')
    await dev.save(users("{ indexes: { email: { fields: ['email'], unique: true } } }", 2))
    t.equal(await dev.post('commands/time', 'second'), null)
    await dev.line(/would warn of this: .* of table "users", first [78]/)
    await eventually(async () => /unique/.test((await dev.status()).pair.problems))
    const validate =
      "(value) => value.email === 'u3' ? { issues: [{ message: 'unfit' }] } : { value }"
    await dev.save(users(`{ row: { '~standard': { version: 1, validate: ${validate} } } }`))
    await dev.line(/would stop at this: 1 row of table "users", first 3: .*unfit/)
    await dev.save(
      users("{ version: 2, migrate: (row) => row.email === 'same' ? row.no.field : row }"),
    )
    await dev.line(/would stop at this: 2 rows of table "users", first 7, 8: migrate/)
    t.notMatch(dev.run.out, 'hotpair rehearsal', 'which does not work here')
  })
})

t.test('with init, a slow query, timer and done are named', async (t) => {
  const dev = new Dev(
    t,
    `${block}
    export default {
      strict: true,
      init: () => ({}),
      commands: { begin: (_, args, ctx) => (ctx.setTimer('sweep', 0), ctx.start('pay')) },
      queries: { report: block },
      onTimer: block,
      effects: { pay: { run() {}, done: block } },
    }`,
  )
  await dev.start()
  await dev.post('commands/begin')
  await dev.post('queries/report')
  for (const name of ['query "report"', 'onTimer "sweep"', 'done "pay"'])
    t.match(await dev.line(new RegExp(`^${name} took`)), { type: 'note' })
})

t.test('a write that is slow because of its schema names that cause', async (t) => {
  const dev = new Dev(
    t,
    `import { table } from 'hotpair/service'
    ${block}
    let runs = 0
    const validate = ({ cents }) => (++runs === 3 && block(), { value: { cents: 100 * cents } })
    export default {
      tables: { prices: table({ row: { '~standard': { version: 1, vendor: 'test', validate } } }) },
      commands: {
        fill: ({ prices }) => prices.set(1, { cents: 5 }),
        copy: ({ prices }) => ((runs = 0), prices.update(1, (row) => ({ ...row }))),
      },
    }`,
  )
  await dev.start()
  await dev.post('commands/fill')
  await dev.post('commands/copy')
  t.match(await dev.line(/^command "copy" took/), { message: /because a schema converts values/ })
})

const counter = (head: string) => `${head}
export default { init: () => ({ count: 0 }), commands: { add: (state) => (state.count += step) } }`

t.test('a changed link is loaded, even if the state cannot be saved at first', async (t) => {
  const dev = new Dev(t, counter("import { step } from './step.mjs'"))
  for (const step of [1, 10]) writeFileSync(dev.path(`${step}.mjs`), `export const step = ${step}`)
  symlinkSync('1.mjs', dev.path('step.mjs'))
  await dev.start()
  const obstacle = dev.path('.hotpair/app.mjs.state.new')
  await eventually(() => attempt(() => mkdirSync(obstacle, { recursive: true })))
  const waiting = dev.post('commands/add')
  await eventually(async () =>
    /wait until the state can be saved/.test((await dev.status()).pair.problems),
  )
  symlinkSync('10.mjs', dev.path('next'))
  renameSync(dev.path('next'), dev.path('step.mjs'))
  await dev.line(/the reload is repeated/)
  rmSync(obstacle, { recursive: true })
  await dev.line(/^reloaded/)
  await waiting
  t.same([await dev.post('commands/add'), (await dev.status()).pair.problems], [11, []])

  mkdirSync(dev.path('.hotpair/app.mjs.state.before-reset'))
  await dev.post('dev/reset')
  t.equal(await dev.post('commands/add'), 21, 'no reset without a copy of the state')
})

t.test("a module's own port moves to the new code", async (t) => {
  const port = await freePorts(1, [])
  const source = (step, rest = '') =>
    counter(`import { createServer } from 'node:http'
    import { once } from 'node:events'
    const step = ${step}
    const server = createServer((_, response) => response.setHeader('connection', 'close').end('${step}'))
    server.listen(${port}, '127.0.0.1')
    ${rest}`)
  const answer = async () => (await fetch(`http://127.0.0.1:${port}`)).json()
  const dev = new Dev(t, source(1))
  await dev.start()
  await dev.post('commands/add')
  for (const [step, rest] of [
    [2],
    [3, "await once(server, 'listening')"],
    [4, "server.on('error', () => {})"],
  ]) {
    t.match(await dev.save(source(step, rest)), loaded)
    t.equal(await answer(), step)
  }
  t.same([await dev.post('commands/add'), dev.errors], [5, []])
  t.match(await dev.save(source(5).replace('count: 0', 'count: []')), {
    code: 'ERR_HOTPAIR_MIGRATE',
  })
  t.equal(await answer(), 4, 'a mistake does not end the running version')
})
