/** Loads the module that exports an application or a service, for `hotpair run`, `dev` and `replay`. */

import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { ConfigError, reasonOf } from '../api/errors.js'
import type { App } from '../api/options.js'
import { checkString } from '../config/check.js'
import { loadWithGlobals } from '../globals/replicated-globals.js'
import { appOf } from './app.js'
import { type AnyService, looksLikeService, parseService } from './definition.js'
import { fingerprintOf, setSourceFile } from './fingerprint.js'
import { systemTableHost } from './table-app/host.js'
import { registerTsxIfNeeded, typeScriptRefusal } from './typescript.js'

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
  const load = async (): Promise<AppModule['exports']> => {
    await registerTsxIfNeeded(path)
    return await import(pathToFileURL(resolve(path)).href)
  }
  const { loaded: exports, replicate } = await loadWithGlobals(load).catch((error: unknown) => {
    // Any other mistake is in the user's code, so show the stack.
    const stack = error instanceof Error ? error.stack : undefined
    const reason = typeScriptRefusal(error) ?? stack ?? reasonOf(error)
    throw new ConfigError('module', `${path} cannot be loaded: ${reason}`)
  })
  // CommonJS exports that Node.js cannot detect by name exist only on the default export.
  const defaultExport = exports['default']
  const all = typeof defaultExport === 'object' ? { ...defaultExport, ...exports } : exports
  const namedApp = [all['app'], defaultExport].find(isApp)
  const namedService = namedApp ? undefined : findService(path, all)
  // A compiler puts `export default` into `exports.default`, which the import's own default hides.
  const compiled = namedApp || namedService ? undefined : propertyOf(defaultExport, 'default')
  const plainApp = isApp(compiled) ? compiled : namedApp
  const service = !plainApp && looksLikeService(compiled) ? compiled : namedService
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
