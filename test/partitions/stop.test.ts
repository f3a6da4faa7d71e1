// suite: integration, alone
/** The exit code of `hotpair run` with a partitions file. */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { connectPartitions } from 'hotpair/client'
import t from 'tap'
import { timing } from '../support/timing.js'
import { openSite } from './support.js'

t.test('a host whose stop loses input exits with 1', async (t) => {
  const site = await openSite(t, 'accounts', {
    partitions: 1,
    hosts: { h1: '127.0.0.11', h2: '127.0.0.12' },
    ...timing,
    warmup: false,
    service: {},
    storage: { folder: 'data' },
  })
  const stop = (name) => {
    const { child, ended } = site.hosts.get(name)
    child.kill('SIGTERM')
    return ended
  }
  site.start('h1', 'h2')
  await site.untilBalanced()
  const client = await connectPartitions({ layout: site.file })
  await client.for('a').call('deposit', { key: 'a', amount: 1 })
  await client.close()
  t.equal(await stop('h2'), 0)
  await rm(join(site.folder, 'h1', 'data'), { recursive: true, maxRetries: 5 })
  t.equal(await stop('h1'), 1)
})
