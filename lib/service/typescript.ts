/** Loads a TypeScript module with the project's tsx where Node.js cannot, and otherwise explains why it fails. */

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { reasonOf } from '../api/errors.js'
import { packageOf } from '../files/module-resolution.js'
import { attempt } from '../util/attempt.js'

const stripsTypes: unknown = Reflect.get(process.features, 'typescript')
let hasRegisteredTsx = false

/** Whether `module` is TypeScript, and the user has not chosen how this process runs it. */
export function isUnhandledTypeScript(module: string): boolean {
  const given = [...process.execArgv, process.env['NODE_OPTIONS']].join(' ')
  return /\.[cm]?tsx?$/.test(module) && !/\btsx\b|ts-node|-types\b/.test(given)
}

/** The path of the tsx that `module` can import. */
export function findTsx(module: string): string | undefined {
  const { resolve: find } = createRequire(resolve(module))
  // Node.js would remember a failed search, even after the package is installed. Yarn has no folders.
  const isInstalled =
    'pnp' in process.versions ||
    find.paths('tsx')?.some((each) => existsSync(join(each, 'tsx/package.json')))
  return isInstalled ? attempt(() => find('tsx')) : undefined
}

/** What Node.js can load itself stays as it is, because tsx would change its code and its start. */
export function registerTsxIfNeeded(module: string): void {
  if (hasRegisteredTsx || !isUnhandledTypeScript(module) || !findTsx(module)) return
  if (stripsTypes && linksWithoutTsx(resolve(module))) return
  hasRegisteredTsx = true
  const require = createRequire(resolve(module))
  for (const api of ['tsx/esm/api', 'tsx/cjs/api']) require(api).register()
}

/** A failed import cannot be repeated, so another process tries it. A missing export keeps it from running. */
function linksWithoutTsx(path: string): boolean {
  const isCommonJs = path.endsWith('.cts') || packageOf(dirname(path))?.manifest.type === 'commonjs'
  const source = attempt(() => readFileSync(path, 'utf8')) ?? ''
  if (isCommonJs && !path.endsWith('.mts'))
    return !/^(im|ex)port (?!type |interface )/m.test(source)
  const code = `import ${JSON.stringify(pathToFileURL(path))}\nimport { isMissing } from 'node:os'`
  const args = ['--input-type=module', '--eval', code]
  const { stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  return stderr?.includes("export named 'isMissing'") ?? true
}

/** The cause and the remedy, if `error` means that Node.js does not run this TypeScript itself. */
export function typeScriptRefusal(error: unknown): string | undefined {
  const compile = process.env['HOTPAIR_DEV_WORKER']
    ? "or run 'npm install --save-dev tsx'"
    : 'compile it to JavaScript first, or install tsx, which a JavaScript module loads only with NODE_OPTIONS=--import=tsx'
  const message = reasonOf(error)
  const code = Object(error).code
  if (code === 'ERR_UNKNOWN_FILE_EXTENSION' && /"\.[cm]?ts"/.test(message)) {
    // The feature is false where it is turned off, and undefined where it does not exist.
    const remedy =
      stripsTypes === false
        ? 'set NODE_OPTIONS=--experimental-strip-types'
        : 'use Node.js 22.18 or newer'
    return `Node.js ${process.version} does not strip TypeScript types; ${remedy}, ${compile}`
  }
  if (code === 'ERR_UNKNOWN_FILE_EXTENSION' && message.includes('".tsx"'))
    return `Node.js does not run .tsx files; ${compile}`
  if (code === 'ERR_UNSUPPORTED_NODE_MODULES_TYPE_STRIPPING') return `${message}; ${compile}`
  if (/^(Cannot use import statement outside|Unexpected token 'export')/.test(message))
    return `${message}; set "type": "module" in package.json, or name the file .mjs or .mts`
  // Early versions of Node.js 22 report this with the code of a syntax error.
  const [unsupported] = /TypeScript .* in strip-only mode/.exec(message) ?? []
  if (unsupported !== undefined || code === 'ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX') {
    const [place] = /^.*ts:\d+$/m.exec(String(Object(error).stack)) ?? []
    return `${unsupported ?? message}${place ? ` (${place})` : ''}; rewrite that, ${compile}`
  }
  const source = code === 'ERR_MODULE_NOT_FOUND' ? sourceOf(Object(error).url) : undefined
  if (source) return `${message}; import ${basename(source)} with that extension, ${compile}`
  const isFromTypeScript = /^Cannot find package .* imported from .*\.[cm]?ts$/.test(message)
  if (!isFromTypeScript || hasRegisteredTsx) return undefined
  return `${message}; install it. Node.js ignores "paths" in tsconfig.json, so for an alias use a relative path, ${compile}`
}

/** The TypeScript file that a compiler would find for the missing module at `url`. */
function sourceOf(url: unknown): string | undefined {
  if (typeof url !== 'string' || !url.startsWith('file:')) return undefined
  const path = fileURLToPath(url)
  return [path.replace(/js$/, 'ts'), `${path}.ts`].find((each) => existsSync(each))
}
