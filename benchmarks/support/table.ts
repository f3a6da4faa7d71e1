/**
 * Findings as tables for people: plain text in a terminal is Markdown in the document.
 */

import type { Findings, Row, Unit } from './findings.js'

/** A table in Markdown, its columns aligned: the first to the left, figures to the right. */
export function table(head: readonly string[], lines: readonly (readonly string[])[]): string {
  const widths = head.map((title, column) =>
    Math.max(title.length, 3, ...lines.map((line) => line[column]?.length ?? 0)),
  )
  const isText = (column: number) =>
    column === 0 || lines.some((line) => /^[^\d–−-]/.test(line[column] ?? ''))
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

/** Everything that was found, a table for each unit. Targets are plans, so the manual omits them. */
export function findingsText(
  { rows, tables = [], targets, skipped, notes }: Findings,
  { showsTargets = true } = {},
): string {
  const units = [...new Set(rows.map(({ unit }) => unit))]
  const parts = units.map((unit) =>
    tableOf(
      unit,
      rows.filter((row) => row.unit === unit),
    ),
  )
  parts.push(...tables)
  if (targets.length > 0) {
    const lines = targets.map(({ what, figure: value, target, isMet }) => {
      return [what, figure(value), target, isMet ? 'met' : 'missed']
    })
    const shown = (cells: readonly string[]) => cells.slice(0, showsTargets ? 4 : 2)
    parts.push(table(shown(['metric', 'value', 'target', '']), lines.map(shown)))
  }
  const sentences = [
    ...skipped.map(({ subject, reason }) => `Skipped: ${subject}; ${reason}.`),
    ...notes,
  ]
  if (sentences.length > 0) parts.push(sentences.map((sentence) => `- ${sentence}`).join('\n'))
  return parts.join('\n\n')
}
