/**
 * The fingerprint of a service's code (docs/WITHOUT-TABLES.md#how-changed-code-is-recognized), which
 * `api/fingerprint.ts` compares.
 *
 * Its first part covers the text of the definition's functions and, if known, the file that defines
 * the service and the files that it imports by relative paths. Release 0.3.0 computes the same, so that
 * part must not change. The second covers all modules that the service loads.
 */

import { createHash } from 'node:crypto'
import { dirname, resolve } from 'node:path'
import { initLength, joinFingerprint } from '../api/fingerprint.js'
import { filesOf, pathOfScript } from '../files/loaded-scripts.js'
import {
  codeFile,
  isInstalled,
  maxFileBytes,
  moduleGraphOf,
  readSource,
} from '../files/module-graph.js'
import { packageOf, resolveImport, sizeOf } from '../files/module-resolution.js'
import { attempt } from '../util/attempt.js'

/** What `validated` or `effect` has wrapped. Registered, as the CLI may be another copy. */
export const wrappedHandler: unique symbol = Symbol.for('hotpair.wrappedHandler')

const maxFiles = 2_000
/** Raise it whenever the same files would get another digest. */
const modulesVersion = 1

const relativeImport = /\b(?:from|import|require)\s*\(?\s*['"](\.\.?\/[^'"\n]*)['"]/g

const sourceFiles = new WeakMap<object, string>()
/** Kept, because the process goes on to load other modules. */
const moduleDigests = new WeakMap<object, string | undefined>()
const schemaNumbers = new WeakMap<object, number>()
let schemaCount = 0

export function setSourceFile(service: object, path: string | undefined): void {
  if (path === undefined) return
  sourceFiles.set(service, path)
  moduleDigests.delete(service)
}

/** The file whose code has called `callee`. */
export function callerOf(callee: (...args: never) => unknown): string | undefined {
  const { prepareStackTrace } = Error
  const holder: { stack?: unknown } = {}
  try {
    Error.prepareStackTrace = (_, sites) => sites[0]?.getFileName()
    Error.captureStackTrace(holder, callee)
    return pathOfScript(String(holder.stack))
  } catch {
    // The intrinsics are frozen.
    return undefined
  } finally {
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
  }
}

/** Begins with the digest of `init`, which shows whether the shape of the state may have changed. */
export function fingerprintOf(service: { readonly init: unknown }, readsFiles: boolean): string {
  const hash = createHash('sha256').update(textOf(service, readsFiles))
  const path = readsFiles ? sourceFiles.get(service) : undefined
  for (const source of path === undefined ? [] : sourcesFrom(path)) hash.update(source)
  const init = createHash('sha256').update(textOf(service.init)).digest('hex')
  const code = init.slice(0, initLength) + hash.digest('hex').slice(0, 16)
  if (!readsFiles) return code
  if (!moduleDigests.has(service)) moduleDigests.set(service, digestOfModules(service))
  return joinFingerprint(code, moduleDigests.get(service))
}

/** Depends on neither the paths nor the number of copies of a package. */
function digestOfModules(service: object): string | undefined {
  const roots = rootsOf(service).flatMap((path) => realPathOf(path) ?? [])
  const graph = moduleGraphOf(roots)
  if (graph.size === 0) return undefined
  const homes = new Set(roots.map((path) => packageOf(dirname(path))))
  const libraries = new Set<unknown>(
    [...graph.keys()].flatMap((path) => (codeFile.test(path) && packageOf(dirname(path))) || []),
  )
  // The launcher and the application's JSON often hold the settings of one host.
  const launcher = !sourceFiles.has(service) && realPathOf(process.argv[1] ?? '')
  const isOwnData = (path: string) => {
    if (!path.endsWith('.json')) return false
    const owner = packageOf(dirname(path))
    return homes.has(owner) || !(isInstalled(path) || libraries.has(owner))
  }
  const digestOf = (path: string) =>
    path === launcher || isOwnData(path) ? undefined : graph.get(path)?.digest
  const lines = [...graph].flatMap(([path, { imports }]) => [
    digestOf(path) ?? [],
    imports.flatMap((each) => digestOf(each.path)?.concat(each.specifier) ?? []),
  ])
  const text = [...new Set(lines.flat())].sort().join('\n')
  return `${modulesVersion}.${createHash('sha256').update(text).digest('hex').slice(0, 16)}`
}

/** Without `defineService`, only the functions tell where a service comes from. */
function rootsOf(service: object): readonly string[] {
  const path = sourceFiles.get(service)
  // The runtime may have no inspector.
  return attempt(() => (path === undefined ? filesOf(functionsOf(service)) : [path])) ?? []
}

function functionsOf(value: unknown): readonly unknown[] {
  if (isSchema(value)) return []
  const inner: unknown = Object(value)[wrappedHandler] ?? value
  if (typeof inner === 'function') return [inner]
  return typeof inner === 'object' && inner !== null
    ? Object.values(inner).flatMap(functionsOf)
    : []
}

function realPathOf(path: string): string | undefined {
  return resolveImport(path, { from: path, kind: 'require' })
}

export function digestOfHook(hook: unknown): string | undefined {
  return hook ? createHash('sha256').update(textOf(hook)).digest('hex').slice(0, 16) : undefined
}

/** A table's schema has no text. Its file shows a change, or else its identity within this process. */
function textOf(value: unknown, readsFiles = true): string {
  if (isSchema(value)) {
    if (!readsFiles && !schemaNumbers.has(value)) schemaNumbers.set(value, ++schemaCount)
    return `schema ${readsFiles ? '' : schemaNumbers.get(value)}`
  }
  if (typeof value === 'function') {
    const wrapped: unknown = Reflect.get(value, wrappedHandler)
    return wrapped ? textOf(wrapped) : Function.prototype.toString.call(value)
  }
  if (typeof value !== 'object' || value === null) return String(value)
  const entries = Object.entries(value).filter(([, each]) => each !== undefined)
  return JSON.stringify(entries.map(([key, each]) => [key, textOf(each, readsFiles)]).sort())
}

/** A class may implement Standard Schema too, and has a text. */
function isSchema(value: unknown): value is object {
  const isClass =
    typeof value === 'function' && /^class\b/.test(Function.prototype.toString.call(value))
  return !isClass && typeof Object(value)['~standard']?.validate === 'function'
}

/** The contents of `entry` and its imports. Their paths may differ between hosts. */
function* sourcesFrom(entry: string): Generator<string> {
  const paths = new Set([entry])
  for (const path of paths) {
    const source = readSource(path, 'utf8')
    yield source
    for (const [, specifier = ''] of source.matchAll(relativeImport)) {
      const found = findFile(resolve(dirname(path), specifier))
      if (found !== undefined && paths.size < maxFiles) paths.add(found)
    }
  }
}

function findFile(base: string): string | undefined {
  const extensions = ['.js', '.ts', '/index.js', '/index.ts']
  const candidates = [base, base.replace(/js$/, 'ts'), ...extensions.map((each) => base + each)]
  return candidates.find((path) => codeFile.test(path) && sizeOf(path) <= maxFileBytes)
}
