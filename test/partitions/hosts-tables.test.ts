// suite: integration, alone
/** Partitions of a service with tables, several in one process. */

import { connectPartitions } from 'hotpair/client'
import t from 'tap'
import { backUp, folderUrl } from '../archive/support.js'
import { temporaryFolder } from '../support/folder.js'
import { eventually, timing } from '../support/timing.js'
import { openSite } from './support.js'

t.test(
  "each partition has its own rows and archive, and its share of the host's memory",
  async (t) => {
    const url = folderUrl(t)
    const site = await openSite(t, 'blobs', {
      partitions: 4,
      processes: 1,
      hosts: { h1: '127.0.0.11', h2: '127.0.0.12' },
      ...timing,
      warmup: false,
      service: {},
      storage: { folder: temporaryFolder(t), archive: { url } },
      memoryLimitBytes: 200 * 1_048_576,
    })
    site.start('h1', 'h2')
    await site.untilBalanced()
    const client = await connectPartitions({ layout: site.file })
    t.teardown(() => client.close())
    const [full, other] = [client.partition(0), client.partition(2)]
    for (let count = 0; count < 20; count += 1) await full.call('add')
    await t.rejects(full.call('add'), { code: 'ERR_HOTPAIR_TABLES_FULL' })
    await other.call('add')
    await site.kill('h1')
    t.strictSame([await full.query('count'), await other.query('count')], [20, 1])
    await client.close()
    const archived = () => backUp(t, [`${url}/site-2of4`], 'blobs')
    t.match(
      await eventually(archived, 'it is archived', {
        accept: ({ keys }) => keys?.length,
        intervalMs: 200,
      }),
      { pair: 'site-2of4', keys: { length: 1 } },
    )
    t.match(await backUp(t, [url]), { code: 1, err: 'site-2of4' })
  },
)
