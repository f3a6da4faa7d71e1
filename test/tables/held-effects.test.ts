import { table } from 'hotpair/service'
import t from 'tap'
import { fill, simulate } from './support.js'

t.test('effects wait for newer code, and calls on other tables go on', async (t) => {
  let runs = 0
  const effects = { mail: { run: () => ++runs, done: ({ rows }) => rows.set('mail', 'sent') } }
  const older = { tables: { rows: table(), notes: table() }, effects }
  const newer = { tables: { rows: table({ version: 2, migrate: (row) => row }) }, effects }
  const { pair, write, read, install, switchover, failover } = await simulate(older, {
    effects: { mail: effects.mail.run },
  })
  await write(fill(1, String))
  await install(newer)
  await switchover()
  await write(fill(1, String))
  await failover()
  await write((_, ctx) => void ctx.start('mail', 1))
  await pair.advance(1_000)
  t.equal(runs, 0)
  t.equal(await write(({ notes }) => notes.update(1, (count) => count + 1, 0)), 1)
  await switchover()
  await pair.advance(1_000)
  t.same([runs, await read(({ rows }) => rows.get('mail'))], [1, 'sent'])
})
