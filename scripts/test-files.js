/** Finds the test files, and reads the line `// suite: NAME, TRAIT...` with which each may begin. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './command.js'

/**
 * @typedef {object} TestFile
 * @property {string} name Its path under build-dev/test.
 * @property {string} suite
 * @property {boolean} isComputing It waits for nothing, so it may run at any speed.
 * @property {boolean} isTimed It tests short timeouts, and so starts after the heavy tests.
 * @property {boolean} isAlone It needs a process of its own.
 */

const suiteNames = ['lint', 'quick', 'integration', 'full']
const traitNames = ['computing', 'timed', 'alone']
/** A file that configures its root test cannot share it. */
const usesRoot = /^(const .* = )?t\.(before|after|jobs|plan|capture|intercept|testdir)/m

/**
 * @param {string} name
 * @param {string} source
 * @returns {TestFile}
 */
export function parseTestFile(name, source) {
  const [suite = 'quick', ...traits] = /^\/\/ suite: *(.*)/m.exec(source)?.[1]?.split(/, */) ?? []
  if (!suiteNames.includes(suite) || traits.some((each) => !traitNames.includes(each))) {
    throw new Error(
      `test/${name}: after "// suite:", name one of ${suiteNames.join(', ')}, and then any of ${traitNames.join(', ')}`,
    )
  }
  const isTimed = traits.includes('timed')
  const isAlone = isTimed || traits.includes('alone') || usesRoot.test(source)
  return { name, suite, isComputing: traits.includes('computing'), isTimed, isAlone }
}

/** @type {() => TestFile[]} */
export const listTestFiles = () =>
  readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .sort()
    .map((name) =>
      parseTestFile(name.replace(/ts$/, 'js'), readFileSync(join(root, 'test', name), 'utf8')),
    )
