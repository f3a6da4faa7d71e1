/** Which folders may hold records, journals and reports, and where the default one is. */

import { execFileSync } from 'node:child_process'
import { chmodSync, chownSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { systemFiles } from '#lib/files/atomic-file.js'
import { defaultUserFolder, ensureFolder } from '#lib/files/own-folder.js'

const home = mkdtempSync(join(tmpdir(), 'hp-folder-'))
t.teardown(() => rmSync(home, { recursive: true, force: true }))
process.env['TMPDIR'] = home
delete process.env['XDG_RUNTIME_DIR']

/** A user and group ID without an entry in /etc/passwd or /etc/group. */
const unnamed = 54_321
const asRoot = { skip: process.geteuid?.() !== 0 && 'needs root' }

function withMode(folder: string, mode: number): Promise<void> {
  chmodSync(folder, mode)
  return ensureFolder(folder)
}

t.test('only a configured folder may be group-writable', async (t) => {
  const folder = join(home, 'configured')
  await ensureFolder(folder)
  await t.resolves(withMode(folder, 0o2770))
  await t.rejects(withMode(folder, 0o2777))
  await ensureFolder(defaultUserFolder())
  await t.rejects(withMode(defaultUserFolder(), 0o2770))
})

t.test("another user's volume must be writable through one of our groups", asRoot, async (t) => {
  const volume = mkdtempSync(join(home, 'volume-'))
  chownSync(volume, unnamed, process.getegid?.() ?? 0)
  await t.resolves(withMode(volume, 0o2775))
  await t.rejects(withMode(volume, 0o2755))
  chownSync(volume, unnamed, unnamed)
  await t.rejects(withMode(volume, 0o2775))
})

t.test('a user without a passwd entry has a default folder', asRoot, async (t) => {
  // Some builds of Node.js 20 disable seteuid(). That user may be unable to enter the folders of the
  // checkout or of Node.js, so the child uses neither path.
  const source = readFileSync(
    new URL('../../../dist/modules/files/own-folder.js', import.meta.url),
    'utf8',
  )
  const script = `${source}\nprocess.stdout.write(defaultUserFolder())`
  const options = { uid: unnamed, cwd: '/', env: { TMPDIR: home }, encoding: 'utf8' } as const
  const folder = execFileSync('/proc/self/exe', ['--input-type=module', '-e', script], options)
  t.equal(folder, join(home, `hotpair-${unnamed}`))
})

t.test('no file is written through a symbolic link', async (t) => {
  symlinkSync(join(home, 'target'), join(home, 'link'))
  await t.rejects(systemFiles.create(join(home, 'link')), { code: 'ELOOP' })
})
