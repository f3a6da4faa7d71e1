/**
 * Keeps the declaration files that no entry point needs out of the package. They stay in dist/,
 * because the benchmarks and examples are checked against them.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { root } from './command.js'

const dist = join(root, 'dist')
const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

/** @type {Set<string>} */
const needed = new Set(
  Object.values(exports).flatMap(({ types }) => (types ? [join(root, types)] : [])),
)
// Iterating a Set also visits what is added meanwhile.
for (const path of needed) {
  // An example in a comment has imports too.
  const code = readFileSync(path, 'utf8').replace(/^ *\* .*$/gm, '')
  for (const [, name] of code.matchAll(/(?:from |import\(|import )['"](\.[^'"]+)\.js['"]/g)) {
    needed.add(join(dirname(path), `${name}.d.ts`))
  }
}

const kept = [...needed].map((path) => `!/${relative(dist, path)}`).sort()
writeFileSync(join(dist, '.npmignore'), `${['/modules', '*.d.ts', ...kept].join('\n')}\n`)
