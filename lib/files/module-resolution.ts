/**
 * Finds the file of an import. Node.js resolves a `require` for any file, but an `import` only for the
 * calling module, so this reads `exports` and `imports` as its loader does.
 */

import { readFileSync, realpathSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, isAbsolute, join, resolve } from 'node:path'
import { pathOfScript } from './loaded-scripts.js'

export type ImportKind = 'import' | 'require'

interface Package {
  readonly folder: string
  readonly manifest: Readonly<
    Partial<Record<'name' | 'type' | 'exports' | 'imports' | 'os' | 'cpu', unknown>>
  >
}

/** What `require` and the loaders of TypeScript add. */
const endings = ['.js', '.json', '.ts', '.tsx', '.jsx', '/index.js', '/index.ts', '/index.tsx']

const flags = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ')
const conditions: ReadonlySet<string | undefined> = new Set([
  ...['node', 'node-addons', 'module-sync', 'default'],
  ...Array.from(
    flags.matchAll(/(?:^|\s)(?:--conditions|-C)[=\s]+"?([^\s"]+)/g),
    ([, name]) => name,
  ),
])

/** By folder. Node.js also reads each manifest only once. */
const packages = new Map<string, Package | undefined>()

/** The real path of what the file `from` imports, or undefined if it is not found. */
export function resolveImport(
  specifier: string,
  { from, kind }: { readonly from: string; readonly kind: ImportKind },
): string | undefined {
  try {
    const folder = dirname(from)
    const path = specifier.startsWith('.') ? resolve(folder, specifier) : pathOfScript(specifier)
    const target = path ?? findMapped(specifier, { folder, kind })
    if (target !== undefined && !isAbsolute(target)) return resolveImport(target, { from, kind })
    // `require` also knows `main`, NODE_PATH and the aliases of loaders such as tsx.
    const found = (target && findFile(target)) ?? createRequire(from).resolve(specifier)
    return realpathSync.native(found)
  } catch {
    return undefined
  }
}

/** A path with its symbolic links, which leads to another file once the import does. */
export function linkedPathOf(
  specifier: string,
  { from }: { readonly from: string },
): string | undefined {
  const folder = dirname(from)
  const path = specifier.startsWith('.') ? resolve(folder, specifier) : pathOfScript(specifier)
  if (path !== undefined) return findFile(path)
  const owner = findInstalled(packageNameOf(specifier), { folder })
  return owner
    ? join(owner.folder, 'package.json')
    : findMapped(specifier, { folder, kind: 'import' })
}

const packageNameOf = (specifier: string): string => /^(@[^/]+\/)?[^/]+/.exec(specifier)?.[0] ?? ''

/** The package that contains `folder`. */
export function packageOf(folder: string): Package | undefined {
  if (basename(folder) === 'node_modules') return undefined
  return packageAt(folder) ?? (folder === dirname(folder) ? undefined : packageOf(dirname(folder)))
}

/** Infinite unless `path` is a regular file. */
export function sizeOf(path: string): number {
  try {
    const stats = statSync(path, { throwIfNoEntry: false })
    return stats?.isFile() ? stats.size : Number.POSITIVE_INFINITY
  } catch {
    return Number.POSITIVE_INFINITY
  }
}

function findFile(base: string): string | undefined {
  const typed = base.replace(/js(x?)$/, 'ts$1')
  const candidates = [base, typed, `${typed}x`, ...endings.map((each) => base + each)]
  return candidates.find((path) => Number.isFinite(sizeOf(path)))
}

function packageAt(folder: string): Package | undefined {
  if (packages.has(folder)) return packages.get(folder)
  try {
    const text = readFileSync(join(folder, 'package.json'), 'utf8')
    packages.set(folder, { folder, manifest: Object(JSON.parse(text.trim())) })
  } catch {
    packages.set(folder, undefined)
  }
  return packages.get(folder)
}

function findInstalled(name: string, { folder }: Pick<Package, 'folder'>): Package | undefined {
  const found = packageAt(join(folder, 'node_modules', name))
  if (found || folder === dirname(folder)) return found
  return findInstalled(name, { folder: dirname(folder) })
}

/** A path or, as `imports` may give, the specifier of a package. */
function findMapped(
  specifier: string,
  { folder, kind }: { readonly folder: string; readonly kind: ImportKind },
): string | undefined {
  const own = packageOf(folder)
  if (specifier.startsWith('#')) {
    const target = lookUp(Object(own?.manifest.imports), specifier, kind)
    return own && target?.startsWith('.') ? join(own.folder, target) : target
  }
  const name = packageNameOf(specifier)
  const isOwn = own?.manifest.name === name && own.manifest.exports !== undefined
  const owner = isOwn ? own : findInstalled(name, { folder })
  const exports = owner?.manifest.exports
  const hasSubpaths = Object.keys(Object(exports))[0]?.startsWith('.')
  const map = hasSubpaths ? Object(exports) : { '.': exports }
  const target = lookUp(map, `.${specifier.slice(name.length)}`, kind)
  return owner && target && join(owner.folder, target)
}

/** An exact key wins, then the pattern with the longest prefix, then the longest pattern. */
function lookUp(map: Record<string, unknown>, key: string, kind: ImportKind): string | undefined {
  if (Object.hasOwn(map, key)) return targetOf(map[key], kind)
  const patterns = Object.keys(map)
    .filter((each) => each.includes('*'))
    .sort((one, other) => other.indexOf('*') - one.indexOf('*') || other.length - one.length)
  for (const pattern of patterns) {
    const [prefix = '', suffix = ''] = pattern.split('*')
    if (!key.startsWith(prefix) || !key.endsWith(suffix) || key.length < pattern.length) continue
    const part = key.slice(prefix.length, key.length - suffix.length)
    return targetOf(map[pattern], kind)?.replaceAll('*', () => part)
  }
  return undefined
}

function targetOf(value: unknown, kind: ImportKind): string | undefined {
  if (typeof value === 'string') return value
  return Object.entries(Object(value))
    .filter(
      ([condition]) => Array.isArray(value) || condition === kind || conditions.has(condition),
    )
    .map(([, each]) => targetOf(each, kind))
    .find((target) => target !== undefined)
}
