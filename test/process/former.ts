/** Installs the releases in test/kept. */

import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { program } from './outside.js'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const kept = join(root, 'test', 'kept')
export const releases = { '0.1.0': '38a80e2' }

const report = process.report.getReport()
const isGlibc = 'header' in report && 'glibcVersionRuntime' in Object(report.header)
const isKeptFor = process.platform === 'linux' && process.arch === 'x64' && isGlibc
export const skip = isKeptFor ? false : 'the former version is kept for linux-x64 with glibc alone'

/** Unpacks a former version and returns a member program that imports it. */
export function installFormer(t, version, commit): string {
  const archive = `hotpair-${version}.tgz`
  const folder = mkdtempSync(join(tmpdir(), 'hotpair-former-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const modules = join(folder, 'node_modules')
  mkdirSync(modules)
  const { status, stderr } = spawnSync('tar', ['-xzf', join(kept, archive), '-C', modules])
  if (status !== 0) throw new Error(`${archive} cannot be opened: ${stderr}`)
  t.equal(readFileSync(join(modules, 'hotpair/COMMIT'), 'utf8').slice(0, 7), commit)
  symlinkSync(join(root, 'node_modules', 'node-gyp-build'), join(modules, 'node-gyp-build'))
  cpSync(dirname(program), join(folder, 'programs'), { recursive: true })
  return join(folder, 'programs', 'member.js')
}
