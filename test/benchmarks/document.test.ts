/** `npm run bench -- NAME --write` fills each marker with the rows that it selects. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { readPages, withResult, writePages } from '../../benchmarks/document.js'
import type { Findings, Row, Unit } from '../../benchmarks/support/findings.js'
import { summarize } from '../../benchmarks/support/statistics.js'
import { temporaryFolder } from '../support/folder.js'

function row(name: string, subject: string, [value, unit]: [number, Unit]): Row {
  return { case: name, subject, unit, ...summarize([value]) }
}

const findings: Findings = {
  rows: [
    row('one call', 'Redis (bare)', [1, 'µs']),
    row('one call', 'hotpair', [2, 'µs']),
    row('pipelined', 'Redis (bare)', [3, '/s']),
    row('pipelined', 'hotpair', [4, '/s']),
  ],
  cpu: [{ case: 'one call', subject: 'hotpair', times: ['5', '6', '7'] }],
  targets: [],
  skipped: [],
  notes: [],
}
const result = { name: 'calls', machine: 'new', findings }
const part = (marker: string, text = 'old'): string =>
  `<!-- bench: ${marker} -->\n${text}\n<!-- end -->\n`
const filled = (text: string): string => withResult(new Map([['a', text]]), result).get('a') ?? ''

/** The lines of the tables, without rules and padding. */
function linesOf(marker: string): string[] {
  return filled(part(marker))
    .split('\n')
    .filter((line) => /^\| [^-]/.test(line))
    .map((line) => line.replace(/ *\| */g, '|').slice(1, -1))
}

t.test('a marker selects rows in the order of its patterns', async (t) => {
  t.strictSame(linesOf('calls; case: one*; subject: hotpair|* (bare)'), [
    'case|subject (µs)|n|p50|max',
    'one call|hotpair|1|2|2',
    '|Redis (bare)|1|1|1',
  ])
  t.equal(linesOf('calls').length, 6, 'without fields, a table for each unit')
})

t.test('a marker chooses the columns', async (t) => {
  t.strictSame(linesOf('calls; table: subjects'), [
    'median|Redis (bare)|hotpair',
    'one call (µs)|1|2',
    'pipelined (/s)|3|4',
  ])
  t.strictSame(linesOf('calls; case: pipelined; subject: hotpair; table: cases'), [
    'median (/s)|pipelined',
    'hotpair|4',
  ])
  t.equal(linesOf('calls; table: cpu')[1], 'one call|hotpair|5|6|7')
})

t.test('a marker that selects nothing or is malformed is an error', async (t) => {
  for (const [text, message] of [
    [part('calls; case: one'), /case 'one' selects nothing/],
    [part('calls; subject: hotpair|PostgreSQL'), /subject 'PostgreSQL' selects nothing/],
    [part('calls; case: pipelined; table: cpu'), /case 'pipelined' selects nothing/],
    [part('calls; table: wide'), /no table 'wide'/],
    [part('calls; cases: one call'), /'cases: one call' is not/],
    [`<!-- bench: calls -->\nText.\n${part('other')}`, /end --> is missing/],
    [part('calls-too'), /no page has a marker/],
  ] as const) {
    t.throws(() => filled(text), message)
  }
})

t.test('a result reaches every page that shows it, and changes nothing else', async (t) => {
  const folder = temporaryFolder(t)
  const other = `${part('machines', '- old: other')}${part('other')}`
  const texts = {
    'a.md': `${part('machines', '- old: calls, other')}${part('calls')}Text.\n${part('other')}`,
    'b.md': `${part('machines', '- old: calls')}${part('calls; table: cpu')}`,
    'c.md': other,
  }
  for (const [name, text] of Object.entries(texts)) writeFileSync(join(folder, name), text)
  const noted = { ...result, findings: { ...findings, notes: ['Not valid.'] } }
  const write = () => {
    writePages(withResult(readPages(folder), noted))
    return Object.keys(texts).map((name) => readFileSync(join(folder, name), 'utf8'))
  }
  const [a = '', b = '', c] = write()
  t.ok(a.startsWith(part('machines', '- old: other\n- new: calls')))
  t.ok(a.endsWith(`|\n\n- Not valid.\n<!-- end -->\nText.\n${part('other')}`))
  t.ok(b.startsWith(part('machines', '- new: calls')))
  t.ok(b.endsWith('7 |\n<!-- end -->\n'), 'the note stands once')
  t.equal(c, other)
  t.strictSame(write(), [a, b, c], 'a second write changes nothing')
})
