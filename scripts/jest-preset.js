/** Writes `hotpair/jest-preset`, which maps each entry point to a file that calls lib/jest/loader.cts. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './command.js'

/** @type {(name: string, lines: string[]) => void} */
const write = (name, lines) => writeFileSync(join(root, 'dist/jest', name), `${lines.join('\n')}\n`)

/**
 * @param {Record<string, { default?: string }>} entries The `exports` of package.json.
 * @param {import('rollup').RollupOutput['output']} files
 */
export function writeJestPreset(entries, files) {
  const mappings = Object.entries(entries).flatMap(([entry, target]) => {
    const file = files.find(({ fileName }) => `./dist/${fileName}` === target.default)
    if (file?.type !== 'chunk') return []
    const name = `${entry.slice(2) || 'index'}.cjs`
    // For an `import`, Jest finds the names by reading these assignments.
    write(name, [
      `const entry = require('./loader.cjs')('${file.fileName}')`,
      ...file.exports.map((each) => `exports.${each} = entry.${each}`),
    ])
    return [`  '^hotpair${entry.slice(1)}$': require.resolve('./${name}'),`]
  })
  write('preset.cjs', ['exports.moduleNameMapper = {', ...mappings, '}'])
}
