// suite: full
/** The power cuts of `npm run nemesis -- --power` lose what they should. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Volume } from './volume.js'

const skip = (process.getuid() !== 0 || !existsSync('/dev/loop-control')) && 'needs a loop device'

t.test('a power cut keeps synced data, and drops the rest', { skip }, async (t) => {
  const volume = await Volume.open()
  t.teardown(() => volume.close())
  const path = join(volume.path, 'file')
  writeFileSync(path, 'synced', { flush: true })
  writeFileSync(path, ' and not', { flag: 'a' })
  await volume.cutPower()
  t.equal(readFileSync(path, 'utf8'), 'synced')
})
