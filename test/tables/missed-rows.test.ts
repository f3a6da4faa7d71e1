import t from 'tap'
import { MissedRows } from '#lib/tables/missed-rows.js'

const miss = { error: () => new Error('missed'), isChanged: () => true }

t.test('a row stays known after any number of other reads and writes', async (t) => {
  for (const count of [0, 5_000]) {
    const rows = new MissedRows()
    rows.onKnown('read')
    rows.onSet('written')
    for (let no = 0; no < count; no += 1) {
      rows.onKnown('written')
      rows.onSet(`other ${no % 7}`)
    }
    t.strictSame([rows.isWritten('read'), rows.isWritten('written')], [false, true])
    for (const key of ['read', 'unknown']) rows.onMissed(key, 'get', miss)
    rows.onSet('read')
    t.doesNotThrow(() => rows.checkCommit())
    rows.onSet('unknown')
    t.throws(() => rows.checkCommit(), { message: 'missed' })
  }
})
