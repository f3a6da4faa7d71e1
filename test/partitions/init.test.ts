// suite: integration, alone
/** The files of `hotpair init --partitions`, run and called. */

import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { connectPartitions } from 'hotpair/client'
import { parse } from 'jsonc-parser'
import t from 'tap'
import { Site } from '../../benchmarks/partitions/site.js'
import { timing } from '../support/timing.js'

t.test('the sample can be called, and a member without clients is reported', async (t) => {
  const folder = t.testdir()
  const cli = fileURLToPath(import.meta.resolve('#lib/cli/main.js'))
  execFileSync(process.execPath, [cli, 'init', 'shop', '--partitions', '1', '--folder', folder])
  const path = join(folder, 'partitions.jsonc')
  const text = readFileSync(path, 'utf8')
  const settings = { ...parse(text), storage: { folder: 'data' }, ...timing, warmup: false }
  const site = await Site.create(pathToFileURL(join(folder, 'counter.mjs')), settings)
  t.teardown(() => site.close())
  const { file } = site
  site.start('h1', 'h2')
  await site.untilBalanced()

  writeFileSync(path, text.replace('"name"', `"port": ${file.port}, "name"`))
  for (const layout of [path, pathToFileURL(path)]) {
    const client = await connectPartitions({ layout })
    t.ok((await client.for('alice').call('add', { amount: 1_000 })) >= 1_000)
    await client.close()
  }

  await site.kill('h1', 'h2')
  site.file = { ...file, service: undefined }
  site.start('h1', 'h2')
  await site.untilBalanced()
  t.match(site.hosts.get('h2').log, 'accepts no clients')
  t.match(await site.command('status'), { code: 0, out: 'accepts no clients' })
  site.file = { ...file, service: false }
  t.notMatch((await site.command('status')).out, 'accepts no clients')
  site.file = file
  t.match((await site.command('status')).out, /^AT RISK.*member a accepts no clients/s)
})
