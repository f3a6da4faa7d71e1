// suite: quick, alone
/** Which modules the fingerprint covers, and when two fingerprints are equal. */

import { execFileSync } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { otherFingerprint, settingsOfFingerprint } from '#lib/api/fingerprint.js'
import { programOf } from '#lib/api/program.js'
import { loadAppModule } from '#lib/service/app-module.js'
import { fingerprintOf } from '#lib/service/fingerprint.js'
import { codeOriginOf, findChangedCode } from '#lib/storage/code-changes.js'

const service = 'export const service = { init: () => ({}), commands: {} }'
const covered = {
  'rules/gebühr.mjs': '',
  'node_modules/dual/esm.mjs': "export*from'@scope/deep/sub/x'",
  'node_modules/@scope/deep/lib/x.mjs': '',
  'node_modules/common/main.js': "require('./table')",
  'node_modules/common/table.json': '{}',
  'packages/linked/index.js': "require('./rates.json')",
  'packages/linked/rates.json': '{}',
}
const ignored = {
  'host.json': '{}',
  'node_modules/dual/cjs.js': '',
  'node_modules/hotpair/index.js': '',
  'node_modules/binary/index.js': '',
}
const project = {
  ...covered,
  ...ignored,
  'app.mjs': `import '#rules/gebühr'; import 'dual'; import './old.cjs'; import 'hotpair'\n${service}`,
  'old.cjs': "require('#common'); require('linked'); require('binary'); require('./host.json')",
  'package.json': '{ "imports": { "#rules/*": "./rules/*.mjs", "#common": "common" } }',
  'node_modules/dual/package.json':
    '{ "exports": { "require": "./cjs.js", "node": ["./esm.mjs"] } }',
  'node_modules/@scope/deep/package.json':
    '{ "exports": { "./*": null, "./sub/*": { "import": "./lib/*.mjs" } } }',
  'node_modules/common/package.json': '{ "main": "main" }',
  'node_modules/binary/package.json': '{ "cpu": ["x64"] }',
  'node_modules/hotpair/package.json': '{ "main": "index.js" }',
  'packages/linked/package.json': '{}',
}

const root = t.testdir()
let count = 0

/** Returns the path of app.mjs in a new copy of the project. */
function install(changed = '', more: Record<string, string> = {}): string {
  const folder = join(root, String(++count))
  for (const [name, text] of Object.entries({ ...project, ...more })) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), name === changed ? `${text} ` : text)
  }
  symlinkSync('../packages/linked', join(folder, 'node_modules/linked'))
  return join(folder, 'app.mjs')
}

const settingsAt = async (path: string) =>
  settingsOfFingerprint(programOf((await loadAppModule(path)).app).code)

t.test('the fingerprint covers packages, aliases and workspaces at any path', async (t) => {
  const original = await settingsAt(install())
  for (const name of Object.keys({ ...covered, ...ignored })) {
    const changed = await settingsAt(install(name))
    t.equal(otherFingerprint(original, changed) !== undefined, name in covered, name)
  }
  const plain = (await import(install())).service
  t.equal(settingsOfFingerprint(fingerprintOf(plain, true)).modules, original.modules)
})

t.test('the fingerprint covers computed and loader imports, but not the launcher', async (t) => {
  const files = {
    'app.mjs': `import '@/aliased'; await import('./' + 'plugin.mjs')\n${service}`,
    'aliased.mjs': '//',
    'plugin.mjs': '',
    'host.mjs': '',
    'hooks.mjs':
      "export const resolve = (name, _, next) => next(name.replace(/^@(.aliased)/, '.$1.mjs'))",
    'main.mjs': `import { service } from './app.mjs'; import './host.mjs'
      import { fingerprintOf } from '${import.meta.resolve('#lib/service/fingerprint.js')}'
      console.log(fingerprintOf(service, true))`,
  }
  const [original, ...others] = ['', 'host.mjs', 'aliased.mjs', 'plugin.mjs'].map((name) => {
    const args = ['--no-warnings', '--loader=./hooks.mjs', 'main.mjs']
    return String(execFileSync(process.execPath, args, { cwd: dirname(install(name, files)) }))
  })
  t.same(
    others.map((each) => each === original),
    [true, false, false],
  )
})

t.test('modules are compared only within one version of their digest', async (t) => {
  const others = ['a', 'a+1.x', 'a+2.y', 'a+1.y', 'b'].map(settingsOfFingerprint)
  const found = others.map((other) => otherFingerprint(settingsOfFingerprint('a+1.x'), other))
  t.same(found, [undefined, undefined, undefined, 'a+1.y', 'b'])
})

t.test('a compaction notices changed JSON', async (t) => {
  const path = install()
  const origin = codeOriginOf(path, Date.now() + 1)
  t.equal(await findChangedCode(origin), undefined)
  // The times of files come from a coarse clock.
  await sleep(30)
  writeFileSync(join(path, '../host.json'), '[]')
  t.equal(await findChangedCode(origin), join(path, '../host.json'))
})
