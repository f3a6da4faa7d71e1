/**
 * What package.json promises is there: its entry points, and no install script.
 *
 * Most of it fails only at a user's side, after publishing; so it is checked here on each run.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { packageVersion } from '#lib/operator/version.js'

const root = fileURLToPath(new URL('../../../', import.meta.url))
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

t.test('every path that package.json names exists after the build', async (t) => {
  for (const [entry, target] of Object.entries(manifest.exports)) {
    const paths = typeof target === 'string' ? [target] : Object.values(target as object)
    for (const path of paths) t.ok(existsSync(join(root, path)), `${entry}: ${path}`)
  }
  const named = [manifest.main, manifest.types, ...Object.values(manifest.bin ?? {})]
  for (const path of named) t.ok(existsSync(join(root, path)), path)
})

t.test('every entry says its types first, and the main entry says the same twice', async (t) => {
  for (const [entry, target] of Object.entries(manifest.exports)) {
    if (typeof target === 'string') continue
    t.same(Object.keys(target as object), ['types', 'default'], entry)
  }
  const { types, default: main } = manifest.exports['.']
  t.same([manifest.types, manifest.main], [types, main])
})

t.test('a compiler that ignores `exports` finds the same types', async (t) => {
  const expected = Object.entries<{ types?: string }>(manifest.exports)
    .filter(([entry, { types }]) => entry !== '.' && types)
    .map(([entry, { types }]) => [entry.slice(2), [types]])
  t.same(manifest.typesVersions, { '*': Object.fromEntries(expected) })
})

t.test('installing runs no script', async (t) => {
  for (const name of ['preinstall', 'install', 'postinstall']) {
    t.equal(manifest.scripts[name], undefined, name)
  }
  t.equal(manifest.gypfile, false, 'npm must not add a build of its own')
  for (const name of ['optionalDependencies', 'bundledDependencies', 'bundleDependencies']) {
    t.equal(manifest[name], undefined, name)
  }
})

t.test('the README names the versions of Node that `engines` names', async (t) => {
  const readme = readFileSync(join(root, 'README.md'), 'utf8')
  for (const found of manifest.engines.node.matchAll(/(\d+\.\d+)\.\d+/g)) {
    t.ok(readme.includes(found[1]), `README.md names ${found[1]}`)
  }
})

t.equal(packageVersion, manifest.version, 'the library reports the version in package.json')
