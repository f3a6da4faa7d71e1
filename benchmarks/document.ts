/**
 * Puts the results of a benchmark into the pages, below each marker that names it, and keeps the
 * text around them. README.md in this folder describes the markers.
 *
 *     <!-- bench: NAME; case: A|B*; subject: C|D; table: subjects -->
 *     (replaced)
 *     <!-- end -->
 */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Findings, Row } from './support/findings.js'
import { cpuTable, medianTable, noteList, rowTables } from './support/table.js'

/** The text of each page, by its path. */
export type Pages = ReadonlyMap<string, string>

export interface Result {
  readonly name: string
  readonly machine: string
  readonly findings: Findings
}

type Key = 'case' | 'subject'
type Selector = Readonly<Partial<Record<Key | 'table', string>>>

/** A part never reaches past the next marker, so a missing end cannot swallow a section. */
const partOf = (name: string): RegExp =>
  new RegExp(`(<!-- bench: ${name}(;.*)? -->\\n)((?:(?!<!--)[^])*)(<!-- end -->)?`, 'g')

/** The Markdown files in `folder` that have markers. */
export function readPages(folder: string): Pages {
  const paths = readdirSync(folder)
    .filter((name) => name.endsWith('.md'))
    .sort()
    .map((name) => join(folder, name))
  const all = paths.map((path) => [path, readFileSync(path, 'utf8')] as const)
  return new Map(all.filter(([, text]) => text.includes('<!-- bench: ')))
}

export function writePages(pages: Pages): void {
  for (const [path, text] of pages) writeFileSync(path, text)
}

/** Throws unless a page has a marker for the benchmark. */
export function requireMarker(pages: Pages, name: string): void {
  if ([...pages.values()].some((text) => partOf(name).test(text))) return
  throw new Error(`no page has a marker for '${name}'`)
}

/** Returns the pages that show the benchmark. Its notes follow its first table. */
export function withResult(pages: Pages, { name, machine, findings }: Result): Pages {
  requireMarker(pages, name)
  const notes = noteList(findings)
  const render = (selector: Selector) =>
    [...tablesOf(findings, selector), ...notes.splice(0)].join('\n\n')
  const showing = [...pages].filter(([, text]) => partOf(name).test(text))
  return new Map(
    showing.map(([path, text]) => {
      const withTables = replaceParts(text, name, render)
      return [
        path,
        replaceParts(withTables, 'machines', (_, list) => moveTo(list, { name, machine })),
      ]
    }),
  )
}

function replaceParts(
  text: string,
  name: string,
  render: (selector: Selector, old: string) => string,
): string {
  return text.replace(partOf(name), (_, marker: string, fields = '', old: string, end?: string) => {
    try {
      if (end === undefined) throw new Error('its <!-- end --> is missing')
      return `${marker}${render(parseSelector(fields), old)}\n${end}`
    } catch (cause) {
      throw new Error(`${marker.trim()}: ${cause instanceof Error ? cause.message : cause}`, {
        cause,
      })
    }
  })
}

function parseSelector(fields: string): Selector {
  const entries = fields
    .split(';')
    .slice(1)
    .map((field) => {
      const [, key, value] = /^ (case|subject|table): (.+)$/.exec(field) ?? []
      if (key === undefined) throw new Error(`'${field.trim()}' is not a case, subject or table`)
      return [key, value]
    })
  return Object.fromEntries(entries)
}

function tablesOf({ rows, cpu = [] }: Findings, selector: Selector): string[] {
  switch (selector.table) {
    case undefined:
      return rowTables(select(rows, selector))
    case 'subjects':
      return [medianTable(select(rows, selector), 'subject')]
    case 'cases':
      return [medianTable(select(rows, selector), 'case')]
    case 'cpu':
      return [cpuTable(select(cpu, selector))]
    default:
      throw new Error(`there is no table '${selector.table}'`)
  }
}

function matches(pattern: string, text: string): boolean {
  const escaped = pattern.replace(/[$()+.?[\\\]^{}]/g, '\\$&')
  return new RegExp(`^${escaped.replaceAll('*', '.*')}$`).test(text)
}

/** In the order of the patterns. Each must select a row, so that no peer drops out unnoticed. */
function select<Each extends Pick<Row, Key>>(rows: readonly Each[], selector: Selector): Each[] {
  const patterns = (key: Key) => (selector[key] ?? '*').split('|')
  const by = (key: Key, from: readonly Each[]) => [
    ...new Set(
      patterns(key).flatMap((pattern) => from.filter((row) => matches(pattern, row[key]))),
    ),
  ]
  const ofCases = by('case', rows)
  const cases = [...new Set(ofCases.map((row) => row.case))]
  const chosen = cases.flatMap((name) =>
    by(
      'subject',
      ofCases.filter((row) => row.case === name),
    ),
  )
  for (const key of ['case', 'subject'] as const) {
    const unused = patterns(key).find(
      (pattern) => !chosen.some((row) => matches(pattern, row[key])),
    )
    if (unused !== undefined) throw new Error(`the ${key} '${unused}' selects nothing`)
  }
  return chosen
}

/** The list has a line `- MACHINE: NAME, NAME` for each machine. */
function moveTo(list: string, { name, machine }: Omit<Result, 'findings'>): string {
  const names = new Map<string, string[]>()
  for (const [, known = '', its = ''] of list.matchAll(/^- (.*): (.*)$/gm)) {
    names.set(
      known,
      its.split(', ').filter((each) => each !== name),
    )
  }
  names.set(machine, [...(names.get(machine) ?? []), name].sort())
  return [...names]
    .filter(([, its]) => its.length > 0)
    .map(([known, its]) => `- ${known}: ${its.join(', ')}`)
    .join('\n')
}
