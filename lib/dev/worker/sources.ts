/** Loads the application, and lists its files. */

import { spawnSync } from 'node:child_process'
import { realpathSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { ConfigError, reasonOf } from '../../api/errors.js'
import { isInstalled, moduleGraphOf } from '../../files/module-graph.js'
import { linkedPathOf } from '../../files/module-resolution.js'
import { type AppModule, loadAppModule } from '../../service/app-module.js'
import { type ParsedService, parseService } from '../../service/definition.js'
import { attempt } from '../../util/attempt.js'

export interface LoadedService {
  readonly service: ParsedService<unknown>
  readonly appVersion: string
  readonly exports: AppModule['exports']
}

/** Each check takes a process, so only the files that have changed last get one. */
const maxChecked = 3

/** Rejects with ConfigError. */
export async function loadService(module: string): Promise<LoadedService> {
  const loaded = await loadAppModule(module).catch((error: unknown) => {
    const place = reasonOf(error).includes('loaded: SyntaxError') && findSyntaxError(module)
    throw place ? new ConfigError('module', `${reasonOf(error)}\n${place}`) : error
  })
  const { service, appVersion = '', exports } = loaded
  if (service) return { service: parseService(service), appVersion, exports }
  const text = `${module} exports an app, but hotpair dev runs only services; use hotpair run`
  throw new ConfigError('module', text)
}

/** Of an installed package, only its manifest. */
export function sourcesOf(module: string): readonly string[] {
  const graph = attempt(() => moduleGraphOf([realpathSync(module)]))
  const required = Object.keys(createRequire(import.meta.url).cache)
  const own = [...(graph?.keys() ?? []), ...required].filter((path) => !isInstalled(path))
  const linked = own.flatMap(
    (from) =>
      graph
        ?.get(from)
        ?.imports.flatMap(({ specifier }) => linkedPathOf(specifier, { from }) ?? []) ?? [],
  )
  return [...new Set([...own, ...linked])]
}

/** The file whose absence has made `loadService` fail. Not every Node.js has it in the error's `url`. */
export function missingFilesOf(error: unknown): readonly string[] {
  return /Cannot find module '(.+)' imported from /.exec(reasonOf(error))?.slice(1) ?? []
}

/** `import()` rejects without the place of a syntax error. */
function findSyntaxError(module: string): string | undefined {
  const changedAt = (path: string) => attempt(() => statSync(path).ctimeMs) ?? 0
  const scripts = sourcesOf(module).filter((path) => /\.m?js$/.test(path))
  scripts.sort((one, other) => changedAt(other) - changedAt(one))
  for (const path of scripts.slice(0, maxChecked)) {
    const args = ['--no-warnings', '--check', path]
    const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    if (status === 1) return stderr.split(/\s+SyntaxError/)[0]
  }
  return undefined
}
