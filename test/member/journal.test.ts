/**
 * The option `journal` with a real member: where the file is, what its status says, and what is
 * refused before anything is opened.
 */

import { chmodSync, mkdtempSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openMember } from 'hotpair'
import t from 'tap'
import { entriesIn } from '../replay/journaled.js'
import { temporaryFolder } from '../support/folder.js'
import { echo, open, optionsOf, portsOfPair, startAlone } from './support.js'

const home = temporaryFolder(t)

t.test('a member writes down what it processes, for its user alone', async (t) => {
  const folder = join(home, 'made')
  const options = optionsOf('a', await portsOfPair(), echo([]), { journal: { folder } })
  const member = await open(t, { ...options, appVersion: '1.4.0' })
  t.same(member.status().journal, { path: undefined, hasEnded: false })
  await startAlone(member)
  for (const text of ['one', 'two']) await member.receive(Buffer.from(text))
  const { path = '', hasEnded } = member.status().journal ?? {}
  t.notOk(hasEnded)
  await member.close()
  t.equal(statSync(path).mode & 0o777, 0o600)
  t.equal(statSync(folder).mode & 0o777, 0o700)
  const entries = entriesIn(readFileSync(path))
  t.match(entries[0], { pair: 'test', member: 'a', settings: { appVersion: '1.4.0' } })
  t.equal(entries.filter(({ type }) => type === 'frame').length, 2)
  t.same(entries.at(-1), { type: 'end', reason: '' })
  t.equal(
    (await open(t, optionsOf('a', await portsOfPair(), echo([])))).status().journal,
    undefined,
  )
})

t.test('invalid journal options are rejected before anything is opened', async (t) => {
  const ports = await portsOfPair()
  const refused = (journal: unknown, error: { code: string; message: RegExp }) =>
    // Wrong on purpose: whoever writes JavaScript has no types.
    t.rejects(openMember({ ...optionsOf('a', ports, echo([])), journal } as never), error)
  const config = (message: RegExp) => ({ code: 'ERR_HOTPAIR_CONFIG', message })
  await refused('/var', config(/^journal must be an object such as .* not "\/var"/))
  await refused({}, config(/^journal\.folder must be a string/))
  await refused({ folder: home, maxByte: 1 }, config(/valid options are folder, maxBytes, files/))
  await refused({ folder: home, maxBytes: 1 }, config(/^journal\.maxBytes must be .* from 65536/))
  await refused({ folder: home, files: 0.5 }, config(/^journal\.files must be a whole number/))
  const unusable = (message: RegExp) => ({ code: 'ERR_HOTPAIR_JOURNAL', message })
  const file = join(home, 'file')
  writeFileSync(file, '')
  await refused(
    { folder: file },
    unusable(/journal folder .*file cannot be used: it is not a directory/),
  )
  await refused({ folder: join(home, 'none', 'below') }, unusable(/ENOENT/))
  const shared = mkdtempSync(join(home, 'shared-'))
  chmodSync(shared, 0o777)
  await refused({ folder: shared }, unusable(/other users can write to it/))
})
