/** `hotpair rebuild`: compiles the addon from the sources in the installed package. */

import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { reasonOf } from '../../api/errors.js'
import { checkBinding, packageRoot, windowsAdvice } from '../../native/load.js'
import { parseFlags, parseOrExit } from '../args.js'
import { print, printError } from '../output.js'

const usage = `usage: hotpair rebuild [--json]

Compile the native addon for this machine. Use it when the package has no binary for your platform
or the binary is out of date. Needs a C++20 compiler, make, python3 and node-gyp (npx provides it).

options:
  --json  Print one line of JSON: { "path" }

example:
  hotpair rebuild --json

exit codes:
  0  the addon was built
  1  the build failed
  2  invalid arguments`

/** node-gyp-build prefers a binary at this path to a prebuilt one. */
const binary = 'build/Release/hotpair.node'
const require = createRequire(import.meta.url)

/** Builds the addon and prints its path. A failed build leaves the installed binary in place. */
export function rebuildCommand(args: readonly string[]): void {
  const { values } = parseOrExit(() => parseFlags(args, {}, { allowPositionals: false }), usage)
  if (values.help) return console.log(usage)
  try {
    if (process.platform === 'win32') throw new Error(`it needs Linux: ${windowsAdvice}`)
    const path = rebuild(packageRoot())
    print(values.json ? JSON.stringify({ path }) : `built ${path}`)
  } catch (error) {
    printError(`ERR_HOTPAIR_NATIVE: cannot build the addon: ${reasonOf(error)}`)
    process.exitCode = 1
  }
}

function rebuild(root: string): string {
  const path = join(root, binary)
  mkdirSync(dirname(path), { recursive: true })
  // Built elsewhere: a binding.gyp left in the package would make the next install compile it.
  const folder = mkdtempSync(join(tmpdir(), 'hotpair-rebuild-'))
  const staged = `${path}.${process.pid}.tmp`
  try {
    const addonApi = dirname(require.resolve('node-addon-api'))
    cpSync(addonApi, join(folder, 'node_modules/node-addon-api'), { recursive: true })
    cpSync(join(root, 'native'), join(folder, 'native'), { recursive: true })
    cpSync(join(root, 'dist/native/addon.gyp'), join(folder, 'binding.gyp'))
    compile(folder)
    cpSync(join(folder, binary), staged)
    const addon = { exports: {} }
    process.dlopen(addon, staged)
    checkBinding(addon.exports)
    // Renamed rather than overwritten: a running member may have the old file mapped.
    renameSync(staged, path)
    return path
  } finally {
    rmSync(staged, { force: true })
    rmSync(folder, { recursive: true, force: true })
  }
}

function compile(folder: string): void {
  const prefix = resolve(process.execPath, '../..')
  const hasHeaders = existsSync(join(prefix, 'include/node/node_api.h'))
  const { error, status } = spawnSync('node-gyp', ['rebuild', '--loglevel=error'], {
    cwd: folder,
    env: { JOBS: 'max', npm_config_nodedir: hasHeaders ? prefix : undefined, ...process.env },
    stdio: ['ignore', process.stderr, process.stderr],
  })
  if (error) throw new Error(`cannot run node-gyp (${error.message}); use \`npx hotpair rebuild\``)
  if (status !== 0) throw new Error('node-gyp failed; it needs a C++20 compiler, make and python3')
}
