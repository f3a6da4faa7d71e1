// suite: lint
/**
 * The structural rules of the project, on its sources as text: imports, clocks, purity, links.
 *
 * Each rule first shows on made-up files that it refuses what is wrong and accepts what is right,
 * then reads the project. An offence says what to write instead. Rules that need the meaning of
 * code are Biome's and the compiler's.
 */
import t from 'tap'
import { assertRule } from './tidy/assert-rule.js'
import {
  casts,
  consoles,
  memoryOrders,
  nativeHomes,
  pureCore,
  timeAndChance,
} from './tidy/calls.js'
import { citedHeadings, documentNames, fileSize, links, oneTitle } from './tidy/documents.js'
import { deadFiles, importTable, includeTable, noCycles } from './tidy/imports.js'
import { openEndsHaveAnIssue } from './tidy/open-ends.js'
import { functionLength } from './tidy/shape.js'
import { sourceOf } from './tidy/source.js'
import { stateKinds } from './tidy/state-kinds.js'
import { projectSources } from './tidy/tree.js'

const rules = [
  importTable,
  noCycles,
  includeTable,
  deadFiles,
  timeAndChance,
  pureCore,
  stateKinds,
  casts,
  consoles,
  nativeHomes,
  memoryOrders,
  openEndsHaveAnIssue,
  functionLength,
  oneTitle,
  links,
  documentNames,
  citedHeadings,
  fileSize,
]

t.test('a blanked view keeps every position and nothing of what it blanks', async (t) => {
  const script = `const a = 'Date' // Date
const b = \`\${now} Date\` /* Date */
return /[/'Date]/g
`
  const { code, uncommented } = sourceOf('lib/a.ts', script)
  t.equal(code.length, script.length)
  t.notMatch(code, /Date/)
  t.match(code, /\$\{now\}/)
  t.match(uncommented, /'Date' {8}\n/)
  const native = sourceOf(
    'native/a.cpp',
    "int a = 1'000; char b = '\\''; // Date\nR\"(Date)\"; int c;",
  )
  t.notMatch(native.code, /Date/)
  t.match(native.code, /1'000; char b = .*;\s*\n.* int c;/)
})

const project = projectSources()

for (const rule of rules) assertRule(rule, project)
