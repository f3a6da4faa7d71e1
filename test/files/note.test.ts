/** A note tells its own file from a copy, on the real disk. */

import { chmodSync, copyFileSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { systemDisk } from '#lib/files/disk.js'
import { readNote, writeNote } from '#lib/files/note.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { temporaryFolder } from '../support/folder.js'

const placeOf = (t) => ({ disk: systemDisk, folder: temporaryFolder(t), crc32c })

t.test('a rename and a change of mode make no copy, but a copy does', async (t) => {
  const place = placeOf(t)
  const pathOf = (name) => join(place.folder, name)
  await writeNote(place, 'first', (own) => ({ version: 1, ...own }))
  renameSync(pathOf('first'), pathOf('moved'))
  chmodSync(pathOf('moved'), 0o660)
  t.match(await readNote(place, 'moved'), { fields: { version: 1 }, isCopy: false })
  // The clock of birth times may advance only once per tick.
  await new Promise((done) => setTimeout(done, 20))
  copyFileSync(pathOf('moved'), pathOf('copy'))
  t.match(await readNote(place, 'copy'), { fields: { version: 1 }, isCopy: true })
})

for (const [name, noted, found, isCopy] of [
  ['a reused inode', { inode: '7', birth: '1' }, { id: '1:7', birth: '2' }, true],
  [
    'an inode that changes with the mount',
    { inode: '7', birth: '1' },
    { id: '1:8', birth: '1' },
    false,
  ],
  ['another device, without birth times', { inode: '7' }, { id: '2:7' }, false],
  ['another inode, without birth times', { inode: '7' }, { id: '1:8' }, true],
  ['a birth time that the note lacks', { inode: '7' }, { id: '1:7', birth: '2' }, false],
  ['a birth time that the file lacks', { inode: '7', birth: '1' }, { id: '1:8' }, true],
]) {
  t.test(`${name} is ${isCopy ? 'a' : 'no'} copy`, async (t) => {
    const place = placeOf(t)
    await writeNote(place, 'note', () => ({ version: 1, ...noted }))
    const open = async (path) => ({ ...(await systemDisk.open(path)), birth: undefined, ...found })
    t.match(await readNote({ ...place, disk: { open } }, 'note'), { isCopy })
  })
}

t.test('a damaged note says nothing', async (t) => {
  const place = placeOf(t)
  const path = join(place.folder, 'note')
  await writeNote(place, 'note', (own) => ({ version: 1, ...own }))
  for (const text of [readFileSync(path, 'utf8').replace('version', 'Version'), '']) {
    writeFileSync(path, text)
    t.equal(await readNote(place, 'note'), undefined)
  }
})
