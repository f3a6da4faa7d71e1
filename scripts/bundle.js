/**
 * Merges the modules in dist/ into a few files, because loading hundreds takes most of a start.
 *
 * The code is copied unchanged to dist/chunks. Each merged module stays as a file that re-exports it,
 * so all paths work and every class exists once. dist/modules keeps the originals for coverage.
 */
import { cpSync, readdirSync } from 'node:fs'
import { join, relative } from 'node:path'
import { rollup } from 'rollup'
import { root } from './command.js'

const dist = join(root, 'dist')
const originals = join(dist, 'modules')

/** Modules that the same roots import share a chunk, so no root loads more than it needs. */
const roots = {
  client: 'client/index.js',
  unit: 'cli/commands/unit.js',
  status: 'cli/commands/status.js',
  replay: 'replay/run.js',
  witness: 'cli/commands/witness.js',
  member: 'index.js',
  sim: 'member/warmup-simulation.js',
  service: 'service/index.js',
  run: 'cli/commands/run.js',
}
/** These keep their files, with all that they import: for browsers, or as code looks for their paths. */
const separate =
  /^(web\/|operator\/(page|text)\/|native\/load\.js|runtime\/replicated-globals\.js|cli\/main\.js)/

const names = readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((name) =>
  name.endsWith('.js'),
)
for (const name of names) cpSync(join(dist, name), join(originals, name))

/** @type {Map<string, string[]> | undefined} */
let users

/** @type {import('rollup').GetManualChunk} */
function chunkOf(id, { getModuleInfo }) {
  /** @type {(starts: string[]) => Set<string>} */
  const importedBy = (starts) => {
    const found = new Set(starts.map((name) => join(originals, name)))
    for (const each of found)
      for (const next of getModuleInfo(each)?.importedIds ?? []) found.add(next)
    return found
  }
  if (users === undefined) {
    users = new Map()
    for (const [name, path] of Object.entries(roots)) {
      for (const each of importedBy([path])) users.set(each, [...(users.get(each) ?? []), name])
    }
    for (const each of importedBy(names.filter((name) => separate.test(name)))) users.delete(each)
    // A root may be a program, which must not run when its chunk is imported.
    for (const path of Object.values(roots)) users.delete(join(originals, path))
  }
  return users.get(id)?.join('-')
}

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
await build.write({
  dir: dist,
  chunkFileNames: 'chunks/[name].js',
  manualChunks: chunkOf,
  onlyExplicitManualChunks: true,
  hoistTransitiveImports: false,
  minifyInternalExports: false,
})
