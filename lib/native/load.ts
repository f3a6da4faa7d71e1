/**
 * Loads the addon, and refuses one that does not fit, each time with a sentence that says what to
 * do.
 *
 * node-gyp-build finds the binary: a local build first, else the prebuilt one of this platform. No
 * install script exists, so a platform without a prebuilt binary is told the one command that
 * builds it. This is the only file that loads a `.node`; it must not do so while being imported, so
 * that a member without native parts (a simulation, a type check) needs none.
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
 * The addon of this environment. The first call loads it, later ones get the same.
 *
 * @throws NativeError `ERR_HOTPAIR_NATIVE` when there is no binary for this platform, when it
 * cannot be loaded, or when it was built for another version of the contract.
 */
export function loadBinding(): Binding {
  try {
    loaded ??= checkBinding(loadFrom(packageRoot()))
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

/** Refuses an addon of another `abi`. */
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
