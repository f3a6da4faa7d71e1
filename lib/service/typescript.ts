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
const linkTimeoutMs = 30_000
const linkErrors =
  /SyntaxError|ERR_(MODULE_NOT_FOUND|UNKNOWN_FILE_EXTENSION|UNSUPPORTED_|IMPORT_ATTRIBUTE)/
let hasRegisteredTsx = false

const nodeFlags = (): string => [...process.execArgv, process.env['NODE_OPTIONS']].join(' ')

/** Whether `module` is TypeScript, and the user has not chosen how this process runs it. */
export function isUnhandledTypeScript(module: string): boolean {
  return /\.[cm]?tsx?$/.test(module) && !/\btsx\b|ts-node|-types\b/.test(nodeFlags())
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

/**
 * What Node.js can load itself stays as it is, because tsx would change its code. So does a process with a
 * preload, which may be another loader, and must not run twice.
 */
export async function registerTsxIfNeeded(module: string): Promise<void> {
  if (hasRegisteredTsx || !isUnhandledTypeScript(module) || hasPreload()) return
  const tsx = findTsx(module)
  if (tsx === undefined || (stripsTypes && !failsWithoutTsx(resolve(module)))) return
  hasRegisteredTsx = true
  await import(pathToFileURL(tsx).href)
}

function hasPreload(): boolean {
  const preloads = nodeFlags().matchAll(
    /(?:^|\s)(?:-r|--(?:require|import|(?:experimental-)?loader))[=\s]+("[^"]*"|\S+)/g,
  )
  return [...preloads].some(([, path]) => !path?.includes('.pnp.'))
}

/** A failed import cannot be repeated, so another process links the module. A missing export keeps it from running. */
function failsWithoutTsx(path: string): boolean {
  const isCommonJs = path.endsWith('.cts') || packageOf(dirname(path))?.manifest.type === 'commonjs'
  const source = attempt(() => readFileSync(path, 'utf8')) ?? ''
  // Linking does not parse CommonJS.
  if (
    isCommonJs &&
    !path.endsWith('.mts') &&
    /^(im|ex)port (?!type |interface |declare )/m.test(source)
  )
    return true
  const code = `import ${JSON.stringify(pathToFileURL(path))}\nimport { isMissing } from 'node:os'`
  const flags = process.execArgv.filter(
    (flag, at, all) =>
      /^(-C$|--(conditions|experimental-|preserve-))/.test(flag) ||
      /^(-C|--conditions)$/.test(all[at - 1] ?? ''),
  )
  const { stderr } = spawnSync(
    process.execPath,
    [...flags, '--input-type=module', '--eval', code],
    {
      encoding: 'utf8',
      timeout: linkTimeoutMs,
      killSignal: 'SIGKILL',
    },
  )
  return !stderr?.includes("export named 'isMissing'") && linkErrors.test(stderr ?? '')
}

/** The cause and the remedy, if `error` means that Node.js does not run this TypeScript itself. */
export function typeScriptRefusal(error: unknown): string | undefined {
  const compile = process.env['HOTPAIR_DEV_WORKER']
    ? "or run 'npm install --save-dev tsx'"
    : 'compile it to JavaScript first, or install tsx and set NODE_OPTIONS=--import=tsx'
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
