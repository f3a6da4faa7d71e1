/** A bar chart of medians as SVG, readable on a light and on a dark page. */

import type { Row } from './findings.js'
import { figure } from './table.js'

const width = 720
const labelWidth = 300
const valueWidth = 70
const rowHeight = 26
const top = 40

/** Bars are in ascending order, and those of hotpair are highlighted. */
export function barChart(title: string, rows: readonly Row[]): string {
  const sorted = rows.toSorted((one, other) => one.p50 - other.p50)
  const scale = (width - labelWidth - valueWidth) / (sorted.at(-1)?.p50 ?? 1)
  const bars = sorted.flatMap(({ subject, case: name, p50, unit }, index) => {
    const y = top + index * rowHeight
    const length = Math.max(1, Math.round(p50 * scale))
    const label = `${subject}${name.replace(/^[^,]*/, '')}`
    const fill = subject.startsWith('hotpair') ? '#0969da' : '#8c959f'
    return [
      `<text x="${labelWidth - 10}" y="${y + 14}" text-anchor="end">${label}</text>`,
      `<rect x="${labelWidth}" y="${y}" width="${length}" height="18" fill="${fill}"/>`,
      `<text x="${labelWidth + length + 6}" y="${y + 14}">${figure(p50)} ${unit}</text>`,
    ]
  })
  const height = top + sorted.length * rowHeight + 8
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" role="img" font-family="sans-serif" font-size="13" fill="#1f2328">`,
    `<title>${title}</title>`,
    `<rect width="${width}" height="${height}" fill="#fff"/>`,
    `<text x="12" y="24" font-weight="bold">${title}</text>`,
    ...bars,
    '</svg>\n',
  ].join('\n')
}
