/**
 * Finds each type that a program can reach from the exports of a release: through members,
 * parameters, results and type arguments. Each gets an alias that any other version can evaluate too.
 */

import { type Checker, type Project, SymbolFlags, type Type, TypeFlags } from 'typescript/sync'
import { type Member, type Shape, shapeOf, textOf } from './shapes.js'
import { startsOf, type Workspace } from './workspace.js'

/** How a program names a type. */
interface Path {
  readonly version: string
  readonly entry: string
  /** The nearest export, and the way from there. */
  readonly label: string
  /** A type expression, which may use the alias of `parent`. */
  readonly expression: string
  readonly parent?: Site
  /** The member of `parent` whose type this is. */
  readonly member?: Member
  /** Of an exported generic type: its name and the number of its type parameters. */
  readonly generic?: { readonly name: string; readonly length: number }
}

interface Description {
  /** Which of `null` and `undefined` the type has. The other two fields leave them out. */
  readonly empties: readonly string[]
  readonly text: string
  readonly shape: Shape
}

export interface Site extends Path, Description {
  /** The same for an expression in all versions. Its alias is `T${id}`, and `N${id}` if not nullable. */
  readonly id: number
}

/** `defineService` infers types that no signature spells out, so two of its results count as exports. */
const samples = `import * as service from 'hotpair/service'
export const shop = service.defineService({
  init: () => ({ total: 0 }),
  commands: { add: (state, by: number, ctx) => (state.total += by + ctx.now) },
  queries: { count: (state) => state.total },
})
export const bank = service.defineService({
  tables: { rows: service.table<{ count: number }, string>() },
  commands: { get: ({ rows }, key: string) => rows.get(key) },
})`

/** Steps from an export. A recursive generic type has no end. */
const maxDepth = 8
/** Further instances of a generic type cost time, and seldom show more. */
const maxInstances = 2

export const aliasesOf = ({ id, expression }: Pick<Site, 'id' | 'expression'>): string =>
  `type T${id} = ${expression}; type N${id} = NonNullable<T${id}>`

/** `ReturnType` gives `any` for some functions with a generic rest parameter. */
export const resultOf = (type: string): string =>
  `${type} extends (...all: never) => infer Result ? Result : never`

/** The type argument for a constraint. */
const argumentFor = (constraint = ''): string =>
  ({ '': '{ count: number }', string: 'string', TableKey: 'string' })[constraint] ?? 'any'

function exportsOf({ checker }: Project, file: string, version: string, entry: string): Path[] {
  const module = checker.getSymbolAtPosition(file, "import '".length)
  if (!module) throw new Error(`${version} has no declarations for ${entry}`)
  const paths: Path[] = []
  const add = (label: string, expression: string, more = {}) =>
    paths.push({ version, entry, label, expression, ...more })
  const sample = (name: string) => `typeof import('./samples.mjs').${name}`
  for (const exported of checker.getExportsOfModule(module)) {
    const isAlias = exported.flags & SymbolFlags.Alias
    const { flags, declarations } = isAlias ? checker.getAliasedSymbol(exported) : exported
    const name = `import('${entry}').${exported.name}`
    if (flags & SymbolFlags.Value) add(`typeof ${exported.name}`, `typeof ${name}`)
    if (exported.name === 'defineService') add('typeof shop', sample('shop'))
    if (exported.name === 'table') add('typeof bank', sample('bank'))
    if (!(flags & SymbolFlags.Type)) continue
    const node = declarations[0].resolve()
    const parameters = [...(node.typeParameters ?? [])].map(({ constraint, defaultType }) => ({
      constraint:
        constraint && node.getSourceFile().text.slice(constraint.pos, constraint.end).trim(),
      isRequired: !defaultType,
    }))
    const given = parameters.flatMap((each) =>
      each.isRequired ? argumentFor(each.constraint) : [],
    )
    const generic = { name, length: parameters.length }
    add(exported.name, given.length > 0 ? `${name}<${given}>` : name, { generic })
    if (parameters[0]?.constraint === 'ServiceShape')
      add(exported.name, `${name}<${sample('shop')}>`)
  }
  return paths
}

function partsOf(parent: Site): Path[] {
  const { version, entry, shape } = parent
  const type = `N${parent.id}`
  const part = (step: string, expression: string, member?: Member): Path => ({
    ...{ version, entry, parent, expression, label: parent.label + step },
    ...(member && { member }),
  })
  const times = (length: number, make: (at: number) => Path) =>
    Array.from({ length }, (_, at) => make(at))
  switch (shape.kind) {
    case 'plain':
      return times(shape.items ?? 0, (at) => {
        let seen = 0
        const pattern = shape.text.replace(/\bany\b/g, () => (seen++ === at ? 'infer Item' : 'any'))
        return part('[]', `${type} extends ${pattern} ? Item : never`)
      })
    case 'union':
      return shape.patterns.map((pattern) => part('', `Extract<${type}, ${pattern}>`))
    case 'tuple':
      return times(shape.length, (at) => part(`[${at}]`, `${type}[${at}]`))
    case 'object': {
      const { members, indexes, call } = shape
      const parts = members
        .filter(({ isForeign }) => !isForeign)
        .map((each) =>
          part(`.${each.name}`, `${type}[${each.key.replace(/^\[(.*)]$/, 'typeof $1')}]`, each),
        )
      parts.push(...indexes.map((key) => part('[]', `${type}[${key}]`)))
      if (!call) return parts
      const parameters = `${call.isConstructor ? 'Constructor' : ''}Parameters<${type}>`
      parts.push(...times(call.parameters, (at) => part(`(${at})`, `${parameters}[${at}]`)))
      return call.isConstructor ? parts : [...parts, part('()', resultOf(type))]
    }
  }
}

/** Parents come before their parts. A type that is reached again has no parts there. */
export function findSites(workspace: Workspace, versions: readonly string[]): Site[] {
  const entries = versions.flatMap((version) => {
    workspace.write(version, 'samples.mts', samples)
    return workspace
      .entriesOf(version)
      .map((entry) => ({ version, entry, file: workspace.add(version, [`import '${entry}'`]) }))
  })
  let paths = workspace.compile(
    entries.map(({ file }) => file),
    (project) =>
      entries.flatMap(({ file, version, entry }) => exportsOf(project, file, version, entry)),
  )
  const sites: Site[] = []
  const ids = new Map<string, number>()
  const shapes = new Map(versions.map((version) => [version, new Map<string, Shape>()]))
  const opened = new Map<string, Set<string>>()
  for (let depth = 0; depth < maxDepth && paths.length > 0; depth++) {
    const numbered = paths.map((path) => {
      const id = ids.get(path.expression) ?? ids.size
      ids.set(path.expression, id)
      return { ...path, id }
    })
    const level = evaluate(workspace, numbered, shapes)
    sites.push(...level)
    paths = level.flatMap((site) => {
      const name = `${site.version} ${/^import\([^)]*\)\.\w+(?=<)/.exec(site.text) ?? site.text}`
      const instances = opened.get(name) ?? new Set()
      if (instances.has(site.text) || (site.parent && instances.size >= maxInstances)) return []
      opened.set(name, instances.add(site.text))
      return partsOf(site)
    })
  }
  return sites
}

/** The sites whose aliases these need, themselves included. */
export function withParents<Each extends Path>(sites: readonly Each[]): Set<Each | Site> {
  const all = new Set<Each | Site>(sites)
  for (const { parent } of all) if (parent) all.add(parent)
  return all
}

/** Asks the compiler for the types of these paths. `shapes` has a cache for each version. */
function evaluate(
  workspace: Workspace,
  paths: readonly (Path & { id: number })[],
  shapes: ReadonlyMap<string, Map<string, Shape>>,
): Site[] {
  const modules = [...shapes].map(([version, cache]) => {
    const own = paths.filter((path) => path.version === version)
    const lines = [...withParents(own)].map(aliasesOf)
    const names = startsOf(lines).map((start) => start + 'type '.length)
    const file = workspace.add(version, lines)
    return { own, cache, file, names: names.slice(0, own.length) }
  })
  const described = new Map<Type, Description>()
  return workspace.compile(
    modules.map(({ file }) => file),
    ({ checker }) =>
      modules.flatMap(({ own, cache, file, names }) =>
        checker.getTypeAtPosition(file, names).map((type, at) => {
          if (!type) throw new Error(`${own[at].label} has no type`)
          const description = described.get(type) ?? describe(checker, type, cache)
          described.set(type, description)
          return { ...own[at], ...description }
        }),
      ),
  )
}

function describe(checker: Checker, whole: Type, shapes: Map<string, Shape>): Description {
  const empties = (whole.isUnionType() ? whole.getTypes() : [])
    .filter(({ flags }) => flags & (TypeFlags.Null | TypeFlags.Undefined))
    .map(({ flags }) => (flags & TypeFlags.Null ? 'null' : 'undefined'))
  const type = (empties.length > 0 && checker.getNonNullableType(whole)) || whole
  const text = textOf(checker, type)
  const shape = shapes.get(text) ?? shapeOf(checker, type)
  shapes.set(text, shape)
  return { text, shape, empties }
}
