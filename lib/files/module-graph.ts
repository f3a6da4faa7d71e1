/**
 * The modules that a file loads, directly or not.
 *
 * The list of all that a process has loaded would also have its launcher, its agents and hotpair, and
 * would depend on the moment. So this follows the imports in the sources, and uses that list only where
 * the application computes a specifier, or leaves it to a loader.
 */

import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { dirname, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { attempt } from '../util/attempt.js'
import { loadedFiles } from './loaded-scripts.js'
import { packageOf, resolveImport, sizeOf } from './module-resolution.js'

export interface Module {
  readonly digest: string
  readonly imports: readonly { readonly specifier: string; readonly path: string }[]
  /** It may load files that `imports` lacks. */
  readonly isOpaque: boolean
}

/** By real path. */
export type ModuleGraph = Map<string, Module>

export const maxFileBytes: number = 64 * 1_048_576
/** Several times the modules of a large application. */
const maxModules = 50_000

export const codeFile: RegExp = /\.[cm]?[jt]sx?$/

/** Comment lines and imports of types match first, and without a specifier. */
const importPattern = new RegExp(
  [
    /\n[ \t]*(?:\/\/|\* )[^\n]*/,
    /\b(?:im|ex)port type (?:\{[^{}]*\}|\w+|\* as \w+) from/,
    /\b(?:from|import\s*\(|import|(_*require)\s*\()\s*['"`]([^'"`\n{]{1,1024})['"`](?!\s*\+)/,
    /\b(import|require|createRequire)\s*\(/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'g',
)

/** A CommonJS bundle has no URL. The addon's loader then says what is wrong. */
const isOwnFile = (path: string): boolean =>
  attempt(() => path.startsWith(fileURLToPath(new URL('..', import.meta.url)))) === true

/** A module is loaded once, so a later change of its file does not change this process. */
const modules = new Map<string, Module>()

/** `roots` are real paths. The graph has neither hotpair nor binaries, which differ between hosts. */
export function moduleGraphOf(roots: readonly string[]): ModuleGraph {
  const graph = follow(roots, isCovered)
  const unexplained = findUnexplained(graph)
  return unexplained.length === 0 ? graph : follow([...roots, ...unexplained], isCovered)
}

export function isInstalled(path: string): boolean {
  return path.includes(`${sep}node_modules${sep}`)
}

/** Empty if the file cannot be read. A checkout may have changed the line ends. */
export function readSource(path: string, encoding: 'utf8' | 'latin1'): string {
  if (sizeOf(path) > maxFileBytes) return ''
  return attempt(() => readFileSync(path, encoding).replaceAll('\r\n', '\n')) ?? ''
}

function isCovered(path: string, specifier = ''): boolean {
  if (isOwnFile(path) || /^hotpair(\/|$)/.test(specifier)) return false
  const cpu = isInstalled(path) && packageOf(dirname(path))?.manifest.cpu
  return !path.endsWith('.node') && !(Array.isArray(cpu) && cpu.length === 1)
}

function follow(roots: readonly string[], admits: typeof isCovered): ModuleGraph {
  const graph: ModuleGraph = new Map()
  const paths = new Set(roots.filter((path) => admits(path)))
  for (const path of paths) {
    const module = modules.get(path) ?? readModule(path)
    modules.set(path, module)
    graph.set(path, module)
    for (const each of module.imports) {
      if (paths.size < maxModules && admits(each.path, each.specifier)) paths.add(each.path)
    }
  }
  return graph
}

function readModule(from: string): Module {
  // Decoding UTF-8 would take longer than everything else.
  const source = readSource(from, 'latin1')
  const imports: Module['imports'][number][] = []
  let isOpaque = false
  const matches = codeFile.test(from) ? source.matchAll(importPattern) : []
  for (const [, isRequired, found = '', isComputed] of matches) {
    const specifier = Buffer.from(found, 'latin1').toString()
    isOpaque ||= isComputed !== undefined
    if (specifier === '' || isBuiltin(specifier)) continue
    const path = resolveImport(specifier, { from, kind: isRequired ? 'require' : 'import' })
    if (path === undefined) isOpaque = true
    else imports.push({ specifier, path })
  }
  return { digest: createHash('sha256').update(source, 'latin1').digest('hex'), imports, isOpaque }
}

/**
 * The files that were loaded after an opaque module of the application, and that no earlier file
 * imports. What a known package loads by itself often depends on the host, and is left out.
 */
function findUnexplained(graph: ModuleGraph): readonly string[] {
  const isOpaque = (path: string) => graph.get(path)?.isOpaque === true && !isInstalled(path)
  if (![...graph.keys()].some(isOpaque)) return []
  const loaded = attempt(loadedFiles) ?? []
  const first = loaded.findIndex(isOpaque)
  const later = loaded.slice(first).filter((path) => !graph.has(path) && isCovered(path))
  if (first < 0 || later.length === 0) return []
  const explained = follow([...loaded.slice(0, first), ...graph.keys()], () => true)
  const ownerOf = (path: string) => (isInstalled(path) && packageOf(dirname(path))) || path
  const owners = new Set(Array.from(explained.keys(), ownerOf))
  return later.filter((path) => !owners.has(ownerOf(path)))
}
