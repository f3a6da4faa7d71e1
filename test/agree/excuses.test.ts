/** Whatever a checker excuses, it quotes the sentence of the manual that allows it. */

import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'

const root = new URL('../../../', import.meta.url)
const read = (path: string) => readFileSync(new URL(path, root), 'utf8')
/** Without line breaks, comment marks, emphasis and the targets of links. */
const plain = (text: string) =>
  text
    .replace(/\[([^\]]*)\]\([^)]*\)/g, '$1')
    .replace(/\*\*|^\s*\/\//gm, '')
    .replace(/\s+/g, ' ')

const checkers = ['test/sim', 'test/nemesis'].flatMap((folder) =>
  readdirSync(new URL(folder, root), { recursive: true })
    .filter((name) => /(?<!\.test)\.ts$/.test(name))
    .map((name) => ({ path: `${folder}/${name}`, source: read(`${folder}/${name}`) })),
)

t.test('each quotation is in the manual', async (t) => {
  const quotations = checkers.flatMap(({ source }) => [
    ...plain(source).matchAll(/([A-Z-]+\.md): "([^"]+)"/g),
  ])
  const isOutdated = ([, page, words]) => !plain(read(`docs/${page}`)).includes(words)
  t.ok(quotations.length > 30)
  t.same(
    quotations.filter(isOutdated).map(([all]) => all),
    [],
  )
})

t.test('each excuse follows a quotation', async (t) => {
  const isExcuse = ({ path }, line: string) =>
    /\.makeVoid\(|(isInDoubt|maySetBack) = true|lossWindows\.push/.test(line) ||
    (path.endsWith('check/copies.ts') && /this\.counts.* \+= /.test(line)) ||
    (path.endsWith('check/faults.ts') && /^ {2}[A-Z_]+: /.test(line))
  const unquoted = checkers.flatMap((checker) =>
    checker.source.split('\n').flatMap((line, index, lines) => {
      const isQuoted = lines
        .slice(Math.max(0, index - 5), index)
        .some((each) => /\.md: "/.test(each))
      return isExcuse(checker, line) && !isQuoted ? [`${checker.path}:${index + 1}`] : []
    }),
  )
  t.same(unquoted, [])
})
