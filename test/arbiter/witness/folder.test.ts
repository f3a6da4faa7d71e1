/**
 * Only one witness at a time can lock a folder, and the lock of a killed witness is taken over.
 */

import { linkSync, readdirSync, statSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { lockFolder } from '#lib/arbiter/witness/folder.js'
import { temporaryFolder } from '../../support/folder.js'

const taken = { code: 'ERR_HOTPAIR_ADDRESS_IN_USE', message: /another witness holds the lock/ }

t.test('one of two concurrent starts with the same process ID gets the lock', async (t) => {
  for (let round = 0; round < 20; round++) {
    const folder = temporaryFolder(t)
    const starts = await Promise.allSettled([lockFolder(folder), lockFolder(folder)])
    const held = starts.flatMap((start) => (start.status === 'fulfilled' ? [start.value] : []))
    const refused = starts.flatMap((start) => (start.status === 'rejected' ? [start.reason] : []))
    t.equal(held.length, 1)
    t.match(refused, [taken])
    await t.rejects(lockFolder(folder), taken, 'its lock is answered')
    t.strictSame(readdirSync(folder), ['lock'], 'nothing else is left there')
    await held[0]?.release()
    t.strictSame(readdirSync(folder), [])
  }
})

t.test('a stale lock is taken over', async (t) => {
  const folder = temporaryFolder(t)
  const killed = createServer()
  await new Promise<void>((done) => killed.listen(join(folder, 'own'), done))
  linkSync(join(folder, 'own'), join(folder, 'lock'))
  await new Promise((done) => killed.close(done))
  t.strictSame(readdirSync(folder), ['lock'], 'a socket that nobody answers')
  const held = await lockFolder(folder)
  t.equal(statSync(join(folder, 'lock')).mode & 0o777, 0o666, 'other users can test the lock')
  await t.rejects(lockFolder(folder), taken)
  await held.release()
})
