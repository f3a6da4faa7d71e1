/** Loads the module that exports an application or a service, for `hotpair run`, `dev` and `replay`. */

import { existsSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { ConfigError, reasonOf } from '../api/errors.js'
import type { App } from '../api/options.js'
import { checkString } from '../config/check.js'
import { loadWithGlobals } from '../globals/replicated-globals.js'
import { appOf } from './app.js'
import { type AnyService, looksLikeService, parseService } from './definition.js'
import { fingerprintOf, setSourceFile } from './fingerprint.js'
import { systemTableHost } from './table-app/host.js'

export interface AppModule {
  readonly app: App<unknown>
  /** Set if the module exports a service. `app` then runs it without answering anybody. */
  readonly service: AnyService<unknown> | undefined
  readonly appVersion: string | undefined
  /** Everything that the module exports. */
  readonly exports: Readonly<Record<string, unknown>>
}

/** Imports `path` and finds its `app`, default export or service. Rejects with ConfigError. */
export async function loadAppModule(path: string): Promise<AppModule> {
  const load = (): Promise<AppModule['exports']> => import(pathToFileURL(resolve(path)).href)
  const { loaded: exports, replicate } = await loadWithGlobals(load).catch((error: unknown) => {
    // Any other mistake is in the user's code, so show the stack.
    const stack = error instanceof Error ? error.stack : undefined
    const reason = typeScriptRefusal(error) ?? stack ?? reasonOf(error)
    throw new ConfigError('module', `${path} cannot be loaded: ${reason}`)
  })
  // CommonJS exports that Node.js cannot detect by name exist only on the default export.
  const defaultExport = exports['default']
  const all = typeof defaultExport === 'object' ? { ...defaultExport, ...exports } : exports
  const plainApp = [all['app'], defaultExport].find(isApp)
  const service = plainApp ? undefined : findService(path, all)
  if (service) setSourceFile(service, resolve(path))
  const parsed = service && parseService(service)
  if (parsed?.isStrict) replicate()
  const app = parsed
    ? appOf(parsed, undefined, { code: fingerprintOf(parsed.hooks, true), host: systemTableHost() })
    : plainApp
  if (app === undefined) {
    throw new ConfigError(
      'module',
      `${path} exports no application: it must export \`app\`, with init (or state) and process, ` +
        'or a service, with init (or tables) and commands',
    )
  }
  const { appVersion: given = service?.version } = all
  // Ignoring an invalid version would make an upgrade look like none, and skip `migrate`.
  const appVersion = given === undefined ? undefined : checkString('appVersion', given, 0, 200)
  return { app, service, appVersion, exports: all }
}

/** The cause and the remedy, if `error` means that Node.js does not run this TypeScript itself. */
function typeScriptRefusal(error: unknown): string | undefined {
  const compile = process.env['HOTPAIR_DEV_WORKER']
    ? "or run 'npm install --save-dev tsx'"
    : 'compile it to JavaScript first, or install tsx and set NODE_OPTIONS=--import=tsx'
  const message = reasonOf(error)
  const code = propertyOf(error, 'code')
  if (code === 'ERR_UNKNOWN_FILE_EXTENSION' && /"\.[cm]?ts"/.test(message)) {
    // The feature is false where it is turned off, and undefined where it does not exist.
    const remedy =
      propertyOf(process.features, 'typescript') === false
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
    const [place] = /^.*ts:\d+$/m.exec(String(propertyOf(error, 'stack'))) ?? []
    return `${unsupported ?? message}${place ? ` (${place})` : ''}; rewrite that, ${compile}`
  }
  const source = code === 'ERR_MODULE_NOT_FOUND' ? sourceOf(propertyOf(error, 'url')) : undefined
  return source && `${message}; import ${basename(source)} with that extension, ${compile}`
}

/** The TypeScript file that a compiler would find for the missing module at `url`. */
function sourceOf(url: unknown): string | undefined {
  if (typeof url !== 'string' || !url.startsWith('file:')) return undefined
  const path = fileURLToPath(url)
  return [path.replace(/js$/, 'ts'), `${path}.ts`].find((each) => existsSync(each))
}

/** The export `service`, or else the only export that is a service. */
function findService(path: string, exports: AppModule['exports']): AnyService<unknown> | undefined {
  const all = [...new Set(Object.values(exports).filter(looksLikeService))]
  // Any object may have the keys `tables` and `commands`. If it is alone, its mistakes are reported.
  const likely = all.filter((each) => Reflect.has(each, 'init') || declaresTables(each))
  const found = likely.length > 0 ? likely : all
  const named = found.find((each) => each === exports['service'])
  if (named !== undefined || found.length < 2) return named ?? found[0]
  throw new ConfigError('module', `${path} exports several services; export one as \`service\``)
}

function declaresTables(service: object): boolean {
  const holds = (name: string, type: string) => {
    const part = propertyOf(service, name)
    if (typeof part !== 'object' || part === null || Array.isArray(part)) return false
    const values = Object.values(part)
    return values.length === 0 || values.some((each) => typeof each === type)
  }
  return (holds('tables', 'object') || holds('tables', 'function')) && holds('commands', 'function')
}

function propertyOf(value: unknown, name: string): unknown {
  return typeof value === 'object' && value !== null ? Reflect.get(value, name) : undefined
}

function isApp(value: unknown): value is App<unknown> {
  const hasInitialState = ['init', 'state'].some((name) => propertyOf(value, name) !== undefined)
  return hasInitialState && typeof propertyOf(value, 'process') === 'function'
}

/** Throws ConfigError if the export is anything else. */
export function exportedFunction<Type>(
  exports: AppModule['exports'],
  name: string,
  path: string,
): Type | undefined {
  const given = exports[name]
  // A function's signature cannot be checked at run time.
  if (given === undefined || typeof given === 'function') return given as Type | undefined
  throw new ConfigError('module', `${path} exports \`${name}\`, which must be a function`)
}
