/**
 * Loads the addon and rejects an incompatible one.
 *
 * node-gyp-build prefers a local build to the prebuilt binary for this platform. The package has no
 * install script, so the errors name the command that compiles the addon. Only this file loads a
 * `.node` file, and never at import time, so that simulations and type checks work without one.
 */

import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { NativeError } from '../api/errors.js'
import { type Binding, bindingAbi } from './binding.js'

const rebuildAdvice = 'compile it with `npx hotpair rebuild`'

/** Cached: a later lookup would fail without a free descriptor, or after a reinstall. */
let loaded: Binding | undefined

/** The folder of the installed package. */
export function packageRoot(): string {
  return join(dirname(fileURLToPath(import.meta.url)), '..', '..')
}

/**
 * Throws `ERR_HOTPAIR_NATIVE` on Bun and Deno. They lack libuv's event loop, which the addon calls,
 * and TLS with pre-shared keys, which members and witnesses use.
 */
export function requireNode(subject: string): void {
  const runtime = ['Bun', 'Deno'].find((name) => name.toLowerCase() in process.versions)
  if (runtime === undefined) return
  const message = `${subject} needs Node.js, but this is ${runtime}: start this program with node`
  throw new NativeError('ERR_HOTPAIR_NATIVE', message)
}

export const windowsAdvice = 'use WSL or a container, or develop with `hotpair dev`'

/** As `requireNode`, and also throws on Windows, where no compiler helps. */
export function requireServerPlatform(subject: string): void {
  requireNode(subject)
  if (process.platform !== 'win32') return
  throw new NativeError(
    'ERR_HOTPAIR_NATIVE',
    `${subject} needs Linux, but this is Windows: ${windowsAdvice}`,
  )
}

/**
 * Loads the addon on the first call and returns the same object afterwards.
 *
 * @throws NativeError `ERR_HOTPAIR_NATIVE` if there is no binary for this platform, it cannot be
 * loaded, its ABI version differs, or this is not Node.js.
 */
export function loadBinding(): Binding {
  if (loaded !== undefined) return loaded
  requireServerPlatform('a member, a unit or access to storage')
  try {
    loaded = checkBinding(loadFrom(packageRoot()))
    return loaded
  } catch (cause) {
    // In a bundle this is the bundle's URL, or undefined if the bundle is CommonJS.
    if (String(import.meta.url).includes('/native/load.js')) throw cause
    throw new NativeError(
      'ERR_HOTPAIR_NATIVE',
      'hotpair cannot load its native addon from a bundle: mark hotpair as external ' +
        '(esbuild: --external:hotpair) and install it beside the bundle',
      { cause },
    )
  }
}

/** Loads whatever addon node-gyp-build finds under `folder`. */
export function loadFrom(folder: string): unknown {
  const load: (folder: string) => unknown = createRequire(import.meta.url)('node-gyp-build')
  try {
    return load(folder)
  } catch (cause) {
    const where = `${process.platform}-${process.arch}, Node.js ${process.version}`
    throw new NativeError(
      'ERR_HOTPAIR_NATIVE',
      `cannot load the native addon for ${where}: ${rebuildAdvice}`,
      { cause },
    )
  }
}

/** Throws `ERR_HOTPAIR_NATIVE` unless the addon has the expected ABI version. */
export function checkBinding(addon: unknown): Binding {
  if (isBinding(addon)) return addon
  throw new NativeError(
    'ERR_HOTPAIR_NATIVE',
    `the native addon has ABI version ${abiOf(addon)}, expected ${bindingAbi}: ${rebuildAdvice}`,
  )
}

function isBinding(addon: unknown): addon is Binding {
  return abiOf(addon) === bindingAbi
}

function abiOf(addon: unknown): unknown {
  return typeof addon === 'object' && addon !== null && 'abi' in addon ? addon.abi : undefined
}
