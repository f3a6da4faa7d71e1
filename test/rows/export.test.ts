// suite: integration
/** What an operator can read of the rows, and who may. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { OperatorClient } from 'hotpair/operator'
import t from 'tap'
import { RowFormatter } from '#lib/cli/rows/formats.js'
import { openAlone, openServer } from '../service/support.js'
import { temporaryFolder } from '../support/folder.js'
import { hotpair } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'
import { codeOf, fill, scripted, withRows } from '../tables/support.js'
import { openRows, operatorUrlOf } from './support.js'

const keysIn = (text) => text.match(/.+/g)?.map((line) => JSON.parse(line).key) ?? []

t.test('rows are closed unless operator.rows opens them', async (t) => {
  const { primary } = await openRows(t, {})
  const token = 'a token of the operators'.replaceAll(' ', '-')
  const body = JSON.stringify({ format: 1, table: 'rows', isDryRun: false, keys: [], records: [] })
  const statusesOf = async (rows, given = token) => {
    const url = await operatorUrlOf(t, primary, { rows, token })
    const headers = { authorization: `Bearer ${given}`, 'content-type': 'application/json' }
    const requests = [[''], ['?table=rows'], ['/import', { method: 'POST', body }]]
    const all = requests.map(([path, init]) => fetch(`${url}/rows${path}`, { headers, ...init }))
    return (await Promise.all(all)).map(({ status }) => status)
  }
  t.strictSame(await statusesOf(undefined), [403, 403, 403])
  t.strictSame(await statusesOf('read'), [200, 200, 403])
  t.strictSame(await statusesOf('write'), [200, 200, 200])
  t.strictSame(await statusesOf('write', 'wrong'), [401, 401, 401])
  await t.rejects(statusesOf(true), codeOf('CONFIG'))
})

t.test('typed values take the types of the stored ones', async (t) => {
  const rows = await openRows(
    t,
    withRows({ indexes: { who: ['who', 'at'], big: ['big'], tags: ['tags'] } }),
  )
  const rowOf = (n) => ({
    who: ['7', '70', '8'][n % 3],
    at: new Date(Date.UTC(2027, n)),
    big: 2n ** 60n + BigInt(n),
    tags: [n],
  })
  await rows.write(fill(6, rowOf))
  for (const [query, keys] of [
    [{ key: '4' }, [4]],
    [{ from: '2', to: '5', reverse: true, limit: 2 }, [4, 3]],
    [{ by: 'who', prefix: '7' }, [0, 3, 1, 4]],
    [{ by: 'who', key: '7' }, [0, 3]],
    [{ by: 'who', prefix: '[7]', from: '["7", "2027-02-01"]' }, [3]],
    [{ by: 'big', key: `${2n ** 60n + 1n}` }, [1]],
    [{ by: 'tags', key: '2' }, [2]],
  ])
    t.strictSame(keysIn(await rows.export('jsonl', query)), keys, JSON.stringify(query))
  for (const query of [{ key: 'x' }, { by: 'who', prefix: '[c7]' }, { cursor: 'x' }])
    await t.rejects(rows.export('jsonl', query), codeOf('TABLE_KEY'))
  for (const query of [{ by: 'none' }, { table: 'none' }, { limit: 0 }, { other: 1 }])
    await t.rejects(rows.export('jsonl', query), codeOf('CONFIG'))
})

t.test('values stay text in terminals and spreadsheets, and come back unchanged', async (t) => {
  const rows = await openRows(t, {})
  const row = { '=a': '=1+1', key: "'+47", c: 'x;@y', d: '-5', e: '\x1b[2J\u009b\u202e' }
  await rows.write((tables) => tables.rows.set('@k', row))
  const csv = await rows.export('csv')
  t.equal(csv, `_key,'=a,key,c,d,e\n'@k,'=1+1,''+47,"x;@y",'-5,${row.e}\n`)
  for (const format of ['table', 'jsonl']) t.match(await rows.export(format), /^[ -~\n]+$/)
  t.hasStrict(await rows.import('csv', csv), { unchanged: 1 })
  await rows.drain()
  await rows.write(fill(3, (n) => [{ a: -5 }, { b: -6n, c: new Map([[1, new Date(0)]]) }, 7][n]))
  t.equal(
    await rows.export('csv'),
    'key,a,b,c,value\n0,-5,,,\n1,,-6,"[[1,""1970-01-01T00:00:00.000Z""]]",\n2,,,,7\n',
  )
})

t.test('an export is one snapshot, and shows if it is cut short', async (t) => {
  const { write, urls, standby } = await openRows(t, {})
  const setAll = async (letter) => {
    for (let key = 0; key < 40; key += 1)
      await write(({ rows }) => rows.set(key, letter.repeat(500_000)))
  }
  await setAll('A')
  const [whole, cut] = await Promise.all(urls.map((url) => fetch(`${url}/rows?table=rows`)))
  await setAll('B')
  await standby.close()
  t.equal((await whole.text()).match(/"row":"A/g).length, 40)
  const formatter = new RowFormatter('jsonl', false)
  t.throws(() => formatter.finish(), codeOf('OPERATOR'))
  formatter.push(await cut.text())
  t.throws(() => formatter.finish(), codeOf('EVICTED'))
})

t.test(
  "a standby's failed rows, duplicates and expired rows show before a switchover",
  async (t) => {
    const rows = await openRows(t, {})
    await rows.write(fill(6, (n) => ({ n, mail: ['a', null, 'b', null, 'a', 'c'][n] })))
    const deploy = async (former, options) => {
      await former.close()
      const next = await openServer(t, rows.define(withRows(options)), [
        former.member.status().member,
        rows.ports,
      ])
      await soon(next.member.until('paired'), 'it is paired')
      rows.clients[1] = new OperatorClient(new URL(await operatorUrlOf(t, next)))
      return next
    }
    const next = await deploy(rows.standby, {
      indexes: { mail: { fields: ['mail'], unique: true } },
      expires: { field: 'n' },
    })
    const warning = await eventually(
      () => next.member.status().problems.find(({ kind }) => kind === 'expiry-overdue'),
      'it warns',
    )
    t.match(warning.message, '6 of 6')
    t.strictSame(keysIn(await rows.export('jsonl', { duplicates: 'mail' })), [0, 4])
    await deploy(next, { version: 2, migrate: { 2: ({ mail }) => mail.length } })
    t.strictSame(keysIn(await rows.export('jsonl', { failed: true })), [1, 3])
  },
)

t.test('the commands bring one row back from a backup, which runs no code', async (t) => {
  const [{ define, on }, folder] = [scripted(), temporaryFolder(t)]
  const path = (name) => join(folder, name)
  const storage = { folder: path('data'), sync: 'always' }
  const server = await openAlone(t, define({ onTimer() {} }), { storage })
  const { write, read } = on(server)
  await server.member.force()
  await write((tables, ctx) => [
    fill(30, (n) => ({ cents: BigInt(n) }))(tables),
    ctx.setTimer('due', 1),
  ])
  const members = { a: '127.0.0.1:7400', b: '127.0.0.1:7410' }
  writeFileSync(
    path('a.json'),
    JSON.stringify({
      pair: server.member.status().pair,
      member: 'a',
      members,
      arbiter: 'none',
      storage,
    }),
  )
  const url = await operatorUrlOf(t, server)
  const run = (line) =>
    hotpair(
      t,
      line.split(' ').map((word) => word.replace('./', `${folder}/`)),
      { HOTPAIR_URL: url },
    )
  t.hasStrict(await run('backup ./night --config ./a.json'), { code: 0 })
  await write(({ rows }) => rows.delete(7))
  t.match(await run('rows --backup ./data'), { out: /^rows +29 /m })
  const save = 'rows rows --backup ./night --key 7 --output ./7.jsonl'
  t.strictSame([(await run(save)).code, (await run(save)).code], [0, 1])
  t.equal(
    readFileSync(path('7.jsonl'), 'utf8'),
    '{"key":7,"row":{"cents":{"$hotpair":["integer","7"]}},"version":1}\n',
  )
  t.hasStrict(JSON.parse((await run('import rows ./7.jsonl --dry-run --json')).out), {
    added: 1,
    written: 0,
  })
  t.match(await run('import rows ./7.jsonl'), { code: 0, out: '1 added' })
  t.strictSame(await read(({ rows }) => rows.get(7)), { cents: 7n })
  const [cursor] = /--cursor \S+/.exec((await run('rows rows')).err)
  t.equal((await run(`rows rows ${cursor} --limit 1`)).out, 'key   cents\n20    20\n')
  t.match(await run('rows rows --backup ./a.json'), { code: 1, err: 'ERR_HOTPAIR_NOT_A_BACKUP' })
  t.strictSame(
    [(await run('rows none --output ./none')).code, existsSync(path('none'))],
    [2, false],
  )
})
