/**
 * The module of a user's program that exports `app`, as `hotpair run` opens it and `hotpair replay`
 * goes through a journal with it.
 */

import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { ConfigError, reasonOf } from '../api/errors.js'
import type { App } from '../api/options.js'
import { text } from './check.js'

export interface AppModule {
  readonly app: App<unknown>
  readonly appVersion: string | undefined
  /** All that the module exports. */
  readonly exports: Readonly<Record<string, unknown>>
}

/**
 * What the module at `path` exports as `app`, or by default.
 *
 * @throws ConfigError
 */
export async function appModule(path: string): Promise<AppModule> {
  let exports: Readonly<Record<string, unknown>>
  try {
    exports = await import(pathToFileURL(resolve(path)).href)
  } catch (error) {
    // Its stack says where: it is a program that somebody is writing.
    const where = error instanceof Error ? error.stack : undefined
    throw new ConfigError('module', `${path} cannot be loaded: ${where ?? reasonOf(error)}`)
  }
  // What CommonJS exports may stand one step deeper: all of it, or what Node did not find by name.
  const deeper = exports['default']
  const all = typeof deeper === 'object' ? { ...deeper, ...exports } : exports
  const app = [all['app'], deeper].find(isApp)
  if (app === undefined) {
    throw new ConfigError(
      'module',
      `${path} exports no application: it must export \`app\`, with init (or state) and process, as openMember takes it`,
    )
  }
  const { appVersion: given } = all
  // Left out, it would be that of the version before, whose state `migrate` would never be given.
  const appVersion = given === undefined ? undefined : text('appVersion', given, 0, 200)
  return { app, appVersion, exports: all }
}

function propertyOf(value: unknown, name: string): unknown {
  return typeof value === 'object' && value !== null ? Reflect.get(value, name) : undefined
}

function isApp(value: unknown): value is App<unknown> {
  const isMade = ['init', 'state'].some((name) => propertyOf(value, name) !== undefined)
  return isMade && typeof propertyOf(value, 'process') === 'function'
}
