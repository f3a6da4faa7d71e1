/** Installs the releases in test/kept. */

import { spawnSync } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { program } from './driver.js'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const kept = join(root, 'test', 'kept')
export const releases = { '0.1.0': '38a80e2', '0.2.0': 'f4b3d43', '0.3.0': '9fc4d51' }
/** What the releases import at run time. */
const dependencies = ['node-gyp-build', '@msgpack', 'jsonc-parser', '@nats-io']

const report = process.report.getReport()
const isGlibc = 'header' in report && 'glibcVersionRuntime' in Object(report.header)
const isKeptFor = process.platform === 'linux' && process.arch === 'x64' && isGlibc
export const skip = isKeptFor ? false : 'the former version is kept for linux-x64 with glibc alone'

/** Unpacks a former version and returns a member program that imports it. */
export function installFormer(t, version, commit): string {
  const folder = mkdtempSync(join(tmpdir(), 'hotpair-former-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const modules = join(folder, 'node_modules')
  mkdirSync(modules)
  for (const archive of readdirSync(kept).filter((name) => name.startsWith(`hotpair-${version}`))) {
    const { status, stderr } = spawnSync('tar', ['-xf', join(kept, archive), '-C', modules])
    if (status !== 0) throw new Error(`${archive} cannot be opened: ${stderr}`)
  }
  t.equal(readFileSync(join(modules, 'hotpair/COMMIT'), 'utf8').slice(0, 7), commit)
  for (const name of dependencies)
    symlinkSync(join(root, 'node_modules', name), join(modules, name))
  cpSync(dirname(program), join(folder, 'programs'), { recursive: true })
  return join(folder, 'programs', 'member.js')
}
