// suite: integration
/** An import into `hotpair dev`. */

import t from 'tap'
import { eventually } from '../support/timing.js'
import { Dev } from './support.js'

const source = `import { table } from 'hotpair/service'
export default {
  tables: { rows: table() },
  commands: { put: ({ rows }, key) => rows.set(key, 0) },
  queries: { size: ({ rows }) => rows.size },
}`

t.test('an import fails at once if its primary is killed, so that it can go on', async (t) => {
  const dev = new Dev(t, source)
  await dev.start()
  // Its frames take far longer than the two requests below.
  const records = Array.from({ length: 400_000 }, (_, key) => JSON.stringify({ key, row: 0 }))
  const batch = { format: 2, table: 'rows', keys: [], isDryRun: false, records }
  const answer = dev.post('rows/import', batch, { 'content-type': 'application/json' })
  await eventually(async () => (await dev.post('queries/size')) > 0, 'the batch has begun')
  await dev.post('dev/kill')
  t.equal(await answer, 'ERR_HOTPAIR_UNREACHABLE')
})
