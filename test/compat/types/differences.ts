/** Finds the generated uses that compile against a release, but not against this build. */

import type { Program } from 'typescript/sync'
import { aliasesOf, findSites, type Site, withParents } from './sites.js'
import { emitsOf, helpers, type Use, usesOf } from './uses.js'
import { current, startsOf, type Workspace } from './workspace.js'

export interface Difference {
  /** Such as `0.4.0 Caller.watch: test`. */
  readonly name: string
  /** The compiler's error, and the statement. */
  readonly detail: string
}

/** The time to name a type grows with the number of names in its module. */
const usesPerModule = 200

interface Failure {
  readonly errors: readonly string[]
  /** The alias fails, so the type itself is missing. */
  readonly isMissing: boolean
}

interface Module {
  readonly file: string
  /** One for each of `uses`, and then one for each of `sites`. */
  readonly lines: readonly string[]
  readonly uses: readonly Use[]
  readonly sites: readonly Site[]
}

function moduleOf(workspace: Workspace, version: string, uses: readonly Use[]): Module {
  const sites = [...withParents(uses.flatMap(({ site, others }) => [site, ...others]))]
  const lines = [...uses.map(({ code }) => `${code};`), ...sites.map(aliasesOf), helpers]
  const constants = uses.flatMap(({ emitted }) => (emitted ? `typeof ${emitted}` : []))
  lines.push(`export type Emitted = [${constants}]`)
  return { file: workspace.add(version, lines), lines, uses, sites }
}

function failuresIn(program: Program, { file, lines, uses, sites }: Module): [Use, Failure][] {
  const starts = startsOf(lines)
  const lineAt = (position: number) => starts.findLastIndex((start) => start <= position)
  const [malformed] = program.getSyntacticDiagnostics(file)
  if (malformed) throw new Error(`${malformed.text} ${lines[lineAt(malformed.pos)]}`)
  const found = new Map<Use | Site, string[]>()
  for (const { pos, code, text } of [
    ...program.getSemanticDiagnostics(file),
    ...(uses[0].emitted ? program.getDeclarationDiagnostics(file) : []),
  ]) {
    const subject = uses[lineAt(pos)] ?? sites[lineAt(pos) - uses.length]
    found.set(subject, [...(found.get(subject) ?? []), `TS${code}: ${text}`])
  }
  return uses.flatMap((use) => {
    const errors = found.get(use.site) ?? found.get(use)
    return errors ? [[use, { errors, isMissing: found.has(use.site) }]] : []
  })
}

/**
 * Compiles the uses against `version`, or else each against its own. What is emitted has a program for
 * each entry point, since a declaration file can name only what the program's imports export.
 */
function failuresOf(
  workspace: Workspace,
  uses: readonly Use[],
  version?: string,
): Map<Use, Failure> {
  const programs = groupsOf(uses, ({ site, emitted }) => emitted && site.entry)
  return new Map(
    programs.flatMap((together) => {
      const modules = groupsOf(together, ({ site }) => site.version)
        .flatMap((own) => groupsOf(own, (_, at) => Math.floor(at / usesPerModule)))
        .map((own) => moduleOf(workspace, version ?? own[0].site.version, own))
      return workspace.compile(
        modules.map(({ file }) => file),
        ({ program }) => modules.flatMap((module) => failuresIn(program, module)),
      )
    }),
  )
}

function groupsOf<Item>(
  items: readonly Item[],
  keyOf: (item: Item, at: number) => unknown,
): Item[][] {
  const groups = new Map<unknown, Item[]>()
  for (const [at, item] of items.entries()) {
    const key = keyOf(item, at)
    if (!groups.get(key)?.push(item)) groups.set(key, [item])
  }
  return [...groups.values()]
}

/** The type that an error such as TS2883 or TS4023 cannot name. */
const unnamedIn = (error: string): string | undefined =>
  /(?:reference to|using(?: private)? name) '(\w+)'/.exec(error)?.[1]

function differenceOf(
  { site, kind, code, others }: Use,
  { errors, isMissing }: Failure,
): Difference {
  const aliases = [...withParents([site, ...others])].map(aliasesOf)
  return {
    name: `${site.version} ${site.label}: ${isMissing ? 'missing' : kind}`,
    detail: [...errors, code, ...aliases].join('\n'),
  }
}

/** The workspace has these releases and this build. */
export function differencesOf(workspace: Workspace, releases: readonly string[]): Difference[] {
  const sites = findSites(workspace, [...releases, current])
  const released = sites.filter(({ version }) => version !== current)
  const labels = new Set(released.map(({ label }) => label))
  const uses = groupsOf(released, ({ version }) => version).flatMap(usesOf)
  const additions = sites.filter(({ label }) => !labels.has(label)).flatMap(emitsOf)

  // Most statements are the same in each release, and need to be compiled only once.
  const distinct = new Map([...additions, ...uses].map((use) => [use.code, use]))
  const found = failuresOf(workspace, [...distinct.values()], current)
  const now = new Map([...found].map(([{ code }, failure]) => [code, failure]))
  const before = failuresOf(
    workspace,
    uses.filter(({ code }) => now.has(code)),
  )
  const differences = uses.flatMap((use) => {
    const failure = now.get(use.code)
    return failure && !before.has(use) ? differenceOf(use, failure) : []
  })

  // What no release could emit may still fail, but not because of a further type.
  const known = new Set([...before.values()].flatMap(({ errors }) => errors.map(unnamedIn)))
  for (const [use, failure] of found) {
    for (const name of failure.errors.map(unnamedIn)) {
      if (name === undefined || known.has(name)) continue
      known.add(name)
      differences.push({ ...differenceOf(use, failure), name: `${current} ${name}: not exported` })
    }
  }
  return differences
}
