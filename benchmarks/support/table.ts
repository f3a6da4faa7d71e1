/**
 * Findings as tables for people: plain text in a terminal is Markdown in the document.
 */

import type { CpuRow, Findings, Row, Target, Unit } from './findings.js'

/** A table in Markdown, its columns aligned: the first to the left, figures to the right. */
function table(head: readonly string[], lines: readonly (readonly string[])[]): string {
  const widths = head.map((title, column) =>
    Math.max(title.length, 3, ...lines.map((line) => line[column]?.length ?? 0)),
  )
  const isText = (column: number) =>
    column === 0 || lines.some((line) => /[^\d.,–−-]/.test(line[column] ?? ''))
  const row = (cells: readonly string[]) => {
    const padded = cells.map((cell, column) => {
      const width = widths[column] ?? 0
      return isText(column) ? cell.padEnd(width) : cell.padStart(width)
    })
    return `| ${padded.join(' | ')} |`
  }
  const rule = widths.map((width, column) =>
    isText(column) ? '-'.repeat(width) : `${'-'.repeat(width - 1)}:`,
  )
  return [row(head), `| ${rule.join(' | ')} |`, ...lines.map(row)].join('\n')
}

/** A figure with three digits that mean something, thousands parted. */
export function figure(value: number): string {
  if (!Number.isFinite(value)) return '–'
  const size = Math.abs(value)
  const digits = size >= 100 || Number.isInteger(value) ? 0 : size >= 10 ? 1 : 2
  return value.toLocaleString('en-US', {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
  })
}

/** One table. It has only the columns in which some row has a value, and names each case once. */
function tableOf(unit: Unit, rows: readonly Row[]): string {
  const keys =
    unit === '/s' ? (['p50', 'min', 'max'] as const) : (['p50', 'p99', 'p999', 'max'] as const)
  const shown = keys.filter((key) => rows.some((row) => row[key] !== undefined))
  const titles = {
    p50: unit === '/s' ? 'median' : 'p50',
    p99: 'p99',
    p999: 'p99.9',
    min: 'min',
    max: 'max',
  }
  return table(
    ['case', `subject (${unit})`, 'n', ...shown.map((key) => titles[key])],
    rows.map((row, at) => [
      row.case === rows[at - 1]?.case ? '' : row.case,
      row.subject,
      figure(row.n),
      ...shown.map((key) => figure(row[key] ?? Number.NaN)),
    ]),
  )
}

/** A table for each unit, with the number of samples and their spread. */
export function rowTables(rows: readonly Row[]): string[] {
  const units = [...new Set(rows.map(({ unit }) => unit))]
  return units.map((unit) =>
    tableOf(
      unit,
      rows.filter((row) => row.unit === unit),
    ),
  )
}

/** Only the medians, with a column for each case or for each subject. */
export function medianTable(rows: readonly Row[], columns: 'case' | 'subject'): string {
  const hasOneUnit = rows.every(({ unit }) => unit === rows[0]?.unit)
  const isUnitByCase = rows.every(
    (row) => row.unit === rows.find((first) => first.case === row.case)?.unit,
  )
  const unitKey = isUnitByCase ? 'case' : 'subject'
  const label = (row: Row, key: 'case' | 'subject') =>
    key !== unitKey || hasOneUnit || row.unit === 'count' ? row[key] : `${row[key]} (${row.unit})`
  const labels = (key: 'case' | 'subject') => [...new Set(rows.map((row) => label(row, key)))]
  const lines = columns === 'case' ? 'subject' : 'case'
  const cell = (line: string, column: string) => {
    const found = rows.find((row) => label(row, lines) === line && label(row, columns) === column)
    return found ? figure(found.p50) : ''
  }
  return table(
    [hasOneUnit ? `median (${rows[0]?.unit})` : 'median', ...labels(columns)],
    labels(lines).map((line) => [line, ...labels(columns).map((column) => cell(line, column))]),
  )
}

export function cpuTable(rows: readonly CpuRow[]): string {
  return table(
    ['case', 'subject (µs of CPU per call)', 'client', 'primary', 'standby'],
    rows.map((row, at) => [
      row.case === rows[at - 1]?.case ? '' : row.case,
      row.subject,
      ...row.times,
    ]),
  )
}

function targetTable(targets: readonly Target[]): string {
  return table(
    ['metric', 'value', 'target', ''],
    targets.map((each) => [
      each.what,
      figure(each.figure),
      each.target,
      each.isMet ? 'met' : 'missed',
    ]),
  )
}

/** The skipped peers and the notes as one list, if there are any. */
export function noteList({ skipped, notes }: Findings): string[] {
  const sentences = [
    ...skipped.map(({ subject, reason }) => `Skipped: ${subject}; ${reason}.`),
    ...notes,
  ]
  return sentences.length > 0 ? [sentences.map((sentence) => `- ${sentence}`).join('\n')] : []
}

/** Everything that was found. */
export function findingsText(findings: Findings): string {
  const { rows, cpu = [], targets } = findings
  return [
    ...rowTables(rows),
    ...(cpu.length > 0 ? [cpuTable(cpu)] : []),
    ...(targets.length > 0 ? [targetTable(targets)] : []),
    ...noteList(findings),
  ].join('\n\n')
}
