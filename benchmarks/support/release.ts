/** Installs a release from `test/kept`, so that it can run the same benchmark programs. */

import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const root = fileURLToPath(new URL('../../..', import.meta.url))

export const lastRelease = '0.4.0'

/** Why the last release cannot run here. */
export const releaseObstacle =
  process.arch === 'x64' ? undefined : 'its build is kept for x64 alone'

/** Returns the URL of a copy of the benchmarks that imports that release. */
export function installRelease(folder: string, release: string = lastRelease): URL {
  const modules = join(folder, 'node_modules')
  mkdirSync(modules, { recursive: true })
  const kept = join(root, 'test/kept')
  const archives = readdirSync(kept).filter((name) => name.startsWith(`hotpair-${release}`))
  for (const archive of archives) {
    execFileSync('tar', ['-xf', join(kept, archive), '-C', modules])
  }
  for (const name of [
    'node-gyp-build',
    '@msgpack',
    'jsonc-parser',
    'ioredis',
    'papaparse',
    'zod',
  ]) {
    symlinkSync(join(root, 'node_modules', name), join(modules, name))
  }
  cpSync(join(root, 'build-dev/benchmarks'), folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  return pathToFileURL(join(folder, '/'))
}
