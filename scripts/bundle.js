/**
 * Merges the modules in dist/ into a few files, because loading hundreds takes most of a start.
 *
 * The code is copied unchanged to dist/chunks. Each merged module stays as a file that re-exports it,
 * so all paths work and every class exists once. dist/modules keeps the originals for coverage.
 */
import { cpSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join, relative } from 'node:path'
import { rollup } from 'rollup'
import { root } from './command.js'
import { writeJestPreset } from './jest-preset.js'

const dist = join(root, 'dist')
const originals = join(dist, 'modules')
const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

/** Modules that the same roots import share a chunk, so no root loads more than it needs. */
const roots = [
  ...Object.values(exports).flatMap((entry) => entry.default?.replace('./dist/', '') ?? []),
  ...['run', 'status', 'unit', 'witness'].map((name) => `cli/commands/${name}.js`),
  'member/warmup-simulation.js',
  'replay/run.js',
  'service/warmup.js',
]
/** These keep their files, with all that they import: for browsers, or as code looks for their paths. */
const separate =
  /^(web\/|operator\/(page|text)\/|native\/load\.js|globals\/replicated-globals\.js|cli\/main\.js)/

const names = readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((name) =>
  name.endsWith('.js'),
)
for (const name of names) cpSync(join(dist, name), join(originals, name))

/**
 * Names a chunk after its first roots, such as `service-testing`, because users see it in stack traces.
 *
 * @param {string[]} users
 * @param {string[]} taken
 */
function chunkName(users, taken) {
  const words = users.map((name) =>
    name
      .replace(/(\/index)?\.js$/, '')
      .split('/')
      .at(-1),
  )
  const name = words.slice(0, 2).join('-')
  const count = taken.filter((each) => each.replace(/-\d+$/, '') === name).length
  return count === 0 ? name : `${name}-${count + 1}`
}

/**
 * Maps each merged module to its chunk.
 *
 * @param {import('rollup').GetModuleInfo} infoOf
 * @returns {Map<string, string>}
 */
function assignChunks(infoOf) {
  /** @type {(starts: string[]) => Set<string>} */
  const importedBy = (starts) => {
    const found = new Set(starts.map((name) => join(originals, name)))
    for (const each of found) for (const next of infoOf(each)?.importedIds ?? []) found.add(next)
    return found
  }
  const graphs = roots.map((name) => importedBy([name]))
  const kept = importedBy(names.filter((name) => separate.test(name)))
  const [chunks, chunkNames] = [new Map(), new Map()]
  const bySize = names
    .toSorted()
    .map((name) => ({ name, size: statSync(join(originals, name)).size }))
  for (const { name } of bySize.sort((a, b) => b.size - a.size)) {
    const id = join(originals, name)
    const users = roots.filter((_, at) => graphs[at]?.has(id))
    // A root may be a program, which must not run when a chunk is imported.
    if (users.length === 0 || kept.has(id) || roots.includes(name)) continue
    const key = users.join()
    if (!chunkNames.has(key)) chunkNames.set(key, chunkName(users, [...chunkNames.values()]))
    chunks.set(id, chunkNames.get(key))
  }
  return chunks
}

/** @type {Map<string, string> | undefined} */
let chunks
const build = await rollup({
  input: Object.fromEntries(names.map((name) => [name.slice(0, -3), join(originals, name)])),
  external: (id) => !/^[./]/.test(id),
  preserveEntrySignatures: 'strict',
  treeshake: false,
  onwarn({ code, message }) {
    // Modules of types are empty, and the compiler's helpers read `this`.
    if (code !== 'EMPTY_BUNDLE' && code !== 'THIS_IS_UNDEFINED') throw new Error(message)
  },
  plugins: [
    {
      name: 'original paths',
      transform: (code, id) =>
        code.replace(/^(#!.*\n)?/, `$1// lib/${relative(originals, id).replace(/js$/, 'ts')}\n`),
      // Helper programs and the page are found relative to a module's own file.
      resolveImportMeta(_, { chunkId, moduleId }) {
        const own = relative(join(chunkId, '..'), relative(originals, moduleId))
        return own.includes('/') ? `new URL('${own}', import.meta.url).href` : null
      },
    },
  ],
})
const { output } = await build.write({
  dir: dist,
  chunkFileNames: 'chunks/[name].js',
  manualChunks(id, { getModuleInfo }) {
    chunks ??= assignChunks(getModuleInfo)
    return chunks.get(id)
  },
  onlyExplicitManualChunks: true,
  hoistTransitiveImports: false,
  minifyInternalExports: false,
})
writeJestPreset(exports, output)
