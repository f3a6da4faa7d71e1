// suite: integration, alone
/** Release 0.4.0 takes over only indexes that it can maintain. */

import { join } from 'node:path'
import * as current from 'hotpair/service'
import t from 'tap'
import { optionsOf, portsOfPair, startAlone } from '../member/support.js'
import { installFormer, skip } from '../process/former.js'
import { temporaryFolder } from '../support/folder.js'
import { soon } from '../support/timing.js'

/** Their repair takes longer than a join. */
const count = 12_000

const serviceWith = (indexes) => ({
  tables: { visits: { indexes } },
  commands: {
    fill({ visits }) {
      for (let key = 0; key < count; key += 1) visits.set(key, { city: key % 7, at: { day: key } })
    },
    sweep: ({ visits }) =>
      Array.from(visits.keys({ reverse: true, limit: 100 }), visits.delete, visits).length,
  },
  queries: { sizes: ({ visits }) => [visits.size, [...visits.by('place').keys()].length] },
})

t.test('deleted rows leave an index that had an unfit field in this build', { skip }, async (t) => {
  const former = await import(join(installFormer('0.4.0'), 'service/index.js'))
  const [folder, ports] = [temporaryFolder(t), await portsOfPair()]
  const open = async (id, build, indexes) => {
    const { app, ...options } = optionsOf(id, ports, undefined)
    const storage = { folder: join(folder, id) }
    const server = await build.openService(serviceWith(indexes), { ...options, storage })
    server.member.on('fault', () => {})
    t.teardown(() => server.close())
    return server
  }
  const first = await open('a', current, {})
  await startAlone(first.member)
  await first.call('fill')
  await first.close()
  const indexes = { place: ['city', 'at'] }
  const primary = await open('a', current, indexes)
  await startAlone(primary.member)
  t.same(await primary.query('sizes'), [count, count])

  const standby = await open('b', former, indexes)
  await soon(standby.member.until('standby'), '0.4.0 is the standby')
  await primary.close()
  await standby.call('sweep')
  t.same(await standby.query('sizes'), [count - 100, count - 100])
})
