/**
 * The fingerprint of a service's code (docs/UPGRADING.md#how-changed-code-is-recognized). It covers
 * the text of the definition's functions and, if known, the file that defines the service and the
 * files that it imports by relative paths.
 *
 * A change that it misses is still found, but only by the periodic comparison of the states.
 */

import { createHash } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { dirname, isAbsolute, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

/** What `validated` or `effect` has wrapped. Registered, as the CLI may be another copy. */
export const wrappedHandler: unique symbol = Symbol.for('hotpair.wrappedHandler')

const maxFiles = 2_000
const maxFileBytes = 64 * 1_048_576
const initLength = 8

/** JSON and other data is left out, because it often holds the settings of one host. */
const codeFile = /\.[cm]?[jt]sx?$/
const relativeImport = /\b(?:from|import|require)\s*\(?\s*['"](\.\.?\/[^'"\n]*)['"]/g

const sourceFiles = new WeakMap<object, string>()

export function setSourceFile(service: object, path: string | undefined): void {
  if (path !== undefined) sourceFiles.set(service, path)
}

/** The file whose code has called `callee`. */
export function callerOf(callee: (...args: never) => unknown): string | undefined {
  const { prepareStackTrace } = Error
  const holder: { stack?: unknown } = {}
  try {
    Error.prepareStackTrace = (_, sites) => sites[0]?.getFileName()
    Error.captureStackTrace(holder, callee)
    const name = String(holder.stack)
    if (name.startsWith('file:')) return fileURLToPath(name)
    return isAbsolute(name) ? name : undefined
  } catch {
    // The intrinsics are frozen.
    return undefined
  } finally {
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace)
  }
}

/** Begins with the digest of `init`, which shows whether the shape of the state may have changed. */
export function fingerprintOf(service: { readonly init: unknown }, readsFiles: boolean): string {
  const hash = createHash('sha256').update(textOf(service))
  const path = readsFiles ? sourceFiles.get(service) : undefined
  for (const source of path === undefined ? [] : sourcesFrom(path)) hash.update(source)
  const init = createHash('sha256').update(textOf(service.init)).digest('hex')
  return init.slice(0, initLength) + hash.digest('hex').slice(0, 16)
}

export function hasSameInit(one: string, other: string): boolean {
  return one.slice(0, initLength) === other.slice(0, initLength)
}

function textOf(value: unknown): string {
  if (typeof value === 'function') {
    const wrapped: unknown = Reflect.get(value, wrappedHandler)
    return wrapped ? textOf(wrapped) : Function.prototype.toString.call(value)
  }
  if (typeof value !== 'object' || value === null) return String(value)
  const entries = Object.entries(value).filter(([, each]) => each !== undefined)
  return JSON.stringify(entries.map(([key, each]) => [key, textOf(each)]).sort())
}

/** The contents of `entry` and its imports. Their paths may differ between hosts. */
function* sourcesFrom(entry: string): Generator<string> {
  const paths = new Set([entry])
  for (const path of paths) {
    const source = readSource(path)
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

/** Infinite unless `path` is a regular file. */
function sizeOf(path: string): number {
  try {
    const stats = statSync(path)
    return stats.isFile() ? stats.size : Number.POSITIVE_INFINITY
  } catch {
    return Number.POSITIVE_INFINITY
  }
}

function readSource(path: string): string {
  try {
    return sizeOf(path) <= maxFileBytes ? readFileSync(path, 'utf8').replaceAll('\r\n', '\n') : ''
  } catch {
    return ''
  }
}
