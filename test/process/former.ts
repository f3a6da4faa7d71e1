/** Installs the releases in test/kept. */

import { equal } from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { temporaryFolder } from '../support/folder.js'
import { program } from './driver.js'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const kept = join(root, 'test', 'kept')
export const releases = {
  '0.1.0': '38a80e2',
  '0.2.0': 'f4b3d43',
  '0.3.0': '9fc4d51',
  '0.4.0': '9a8e355',
  '0.5.0': '765dc95',
}
/** What the releases import at run time. */
const dependencies = ['node-gyp-build', '@msgpack', 'jsonc-parser', '@nats-io', 'papaparse']

const report = process.report.getReport()
const isGlibc = 'header' in report && 'glibcVersionRuntime' in Object(report.header)
const isKeptFor = process.platform === 'linux' && process.arch === 'x64' && isGlibc
export const skip = isKeptFor ? false : 'the former version is kept for linux-x64 with glibc alone'

let home: string | undefined

/** Unpacks a release, once for each test file, and returns its `dist` folder. */
export function installFormer(version: keyof typeof releases): string {
  if (home === undefined || !existsSync(home)) home = temporaryFolder(t)
  const folder = join(home, version)
  if (!existsSync(folder)) unpack(version, folder)
  return join(folder, 'node_modules/hotpair/dist')
}

/** A file of `programs` or a kept module of this release, importing it. By default that of a `Driver`. */
export const formerProgram = (version: keyof typeof releases, name = 'member.js'): string =>
  join(installFormer(version), '../../../programs', name)

function unpack(version: keyof typeof releases, folder: string): void {
  const modules = join(folder, 'node_modules')
  mkdirSync(modules, { recursive: true })
  for (const archive of readdirSync(kept).filter((name) => name.startsWith(`hotpair-${version}`))) {
    const { status, stderr } = spawnSync('tar', ['-xf', join(kept, archive), '-C', modules])
    if (status !== 0) throw new Error(`${archive} cannot be opened: ${stderr}`)
  }
  equal(readFileSync(join(modules, 'hotpair/COMMIT'), 'utf8').slice(0, 7), releases[version])
  for (const name of dependencies)
    symlinkSync(join(root, 'node_modules', name), join(modules, name))
  cpSync(dirname(program), join(folder, 'programs'), { recursive: true })
  const own = join(kept, version)
  for (const name of existsSync(own) ? readdirSync(own) : [])
    if (name.endsWith('.mjs')) cpSync(join(own, name), join(folder, 'programs', name))
}
