/** A new folder survives a power cut only if its parent is synced. */

import fs, { mkdtempSync, readlinkSync, realpathSync, rmSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { lockFolder } from '#lib/arbiter/witness/folder.js'
import { Arbitration } from '#lib/member/arbitration.js'
import { createFolder } from '#lib/partitions/folder.js'

const synced = []
const record = (fd) => synced.push(readlinkSync(`/proc/self/fd/${fd}`))
fs.fsync = (fd, done) => {
  record(fd)
  done(null)
}
fs.fsyncSync = record
syncBuiltinESMExports()

const creators = {
  'a witness': async (folder) => (await lockFolder(folder)).release(),
  'the partitions of a host': createFolder,
  "a member's record": async (folder) => {
    const config = { pair: 'p', member: 'a', arbiter: { kind: 'none' }, folder }
    const arbitration = new Arbitration(config, {}, {})
    await arbitration.open()
    await arbitration.close()
  },
}

for (const [owner, create] of Object.entries(creators)) {
  t.test(`the parent of the folder of ${owner} is synced`, async (t) => {
    const root = realpathSync(mkdtempSync(join(tmpdir(), 'hp-durable-')))
    t.teardown(() => rmSync(root, { recursive: true }))
    await create(join(root, 'new'))
    t.ok(synced.includes(root))
  })
}
