/**
 * Runs this package's ES modules inside a Jest test, whose `require` cannot load them.
 *
 * Node.js could load them, but outside the test's realm, where they would replace the wrong `Date`.
 * A Jest transformer would compete with the project's own. This file knows only the forms that
 * scripts/bundle.js writes: one statement per line, no cycles, and no exports that change.
 */

const { readFileSync }: typeof import('node:fs') = require('node:fs')
const { dirname, join }: typeof import('node:path') = require('node:path')
const { pathToFileURL }: typeof import('node:url') = require('node:url')

/** `a, b as c` becomes `a, b: c`. */
const patternOf = (names: string) => names.replaceAll(' as ', ': ')
/** `a, b as c` becomes `a, c: b`. */
const exportOf = (names: string) =>
  `Object.assign($exports, {${names.replace(/(\S+) as ([\w$]+)/g, '$2: $1')}});`

/** Keeps every line in its place, for stack traces. */
function toScript(source: string): string {
  return source
    .replace(/^import ('.+');$/gm, '$$load($1);')
    .replace(
      /^import (?:([\w$]+),? )?(?:\{(.*)\} )?from ('.+');$/gm,
      (_, whole, names = '', from) =>
        // Only built-in modules are imported as a whole.
        `const ${whole ? `${whole} = $load(${from}), ` : ''}{${patternOf(names)}} = $load(${from});`,
    )
    .replace(/^export \{(.*)\};$/gm, (_, names) => exportOf(names))
    .replace(
      /^export \{(.*)\} from ('.+');$/gm,
      (_, names, from) =>
        `{ const {${patternOf(names)}} = $load(${from}); ${exportOf(names.replace(/\S+ as /g, ''))} }`,
    )
    .replaceAll('import.meta.url', '$$url')
    .replaceAll("import('", "(async (name) => $$load(name))('")
}

const modules = new Map<string, object>()

function load(path: string): object {
  const known = modules.get(path)
  if (known !== undefined) return known
  const url = pathToFileURL(path).href
  const body = toScript(readFileSync(path, 'utf8'))
  const script = `(($exports, $load, $url) => { 'use strict'; ${body}\n})\n//# sourceURL=${url}`
  const exported = Object.defineProperty({}, '__esModule', { value: true })
  const loadFromHere = (name: string): unknown =>
    name.startsWith('.') ? load(join(dirname(path), name)) : require(name)
  // biome-ignore lint/security/noGlobalEval: `node:vm` would run it outside the test's realm.
  globalThis.eval(script)(exported, loadFromHere, url)
  modules.set(path, exported)
  return exported
}

/** `path` is relative to dist/. */
module.exports = (path: string): object => load(join(__dirname, '..', path))
