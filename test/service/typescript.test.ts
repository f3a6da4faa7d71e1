// suite: quick, alone
/** A TypeScript module runs where Node.js strips types, and is refused with a remedy elsewhere. */

import { join } from 'node:path'
import t from 'tap'
import { loadAppModule } from '#lib/service/app-module.js'
import { fingerprintOf, setSourceFile } from '#lib/service/fingerprint.js'
import { createStored } from '../process/stored-app.js'
import { assertRunsTypeScript, useTypeScript } from '../process/typescript.js'
import { hotpair } from '../support/processes.js'

const stripsTypes = Boolean(Reflect.get(process.features, 'typescript'))
/** Matches a message of one line, and so without a stack, that ends with the general remedy. */
const refusal = (cause: string): RegExp =>
  new RegExp(`^.* cannot be loaded: .*${cause}.*compile it .*--import=tsx$`)

t.test('hotpair run says how to run TypeScript where types are not stripped', async (t) => {
  const pair = await createStored(t, 'interval')
  useTypeScript(pair)
  const env = stripsTypes ? { NODE_OPTIONS: '--no-experimental-strip-types' } : {}
  const { code, err } = await hotpair(t, ['run', pair.module, '--config', pair.configOf('a')], env)
  t.equal(code, 2)
  const hasFlag = 'typescript' in process.features
  t.match(err.split('\n')[0], refusal(hasFlag ? '=--experimental-strip-types' : 'Node.js 22.18'))
  t.notMatch(err, /^\s+at /m)
})

t.test('the fingerprint covers imported TypeScript files', async (t) => {
  const imports = { './a.ts': 'a.ts', './b.js': 'b.ts', './c': 'c.ts', './d.mts': 'd.mts' }
  const main = Object.keys(imports).map((each) => `import '${each}'\n`)
  const names = Object.values(imports)
  const filesWith = (changed: string): Record<string, string> => ({
    'main.ts': main.join(''),
    ...Object.fromEntries(names.map((name) => [name, `const n: number = ${+(name === changed)}`])),
  })
  const folders = ['none', 'same', ...names]
  const root = t.testdir(Object.fromEntries(folders.map((name) => [name, filesWith(name)])))
  const [original, same, ...changed] = folders.map((folder) => {
    const service = { init: () => ({}) }
    setSourceFile(service, join(root, folder, 'main.ts'))
    return fingerprintOf(service, true)
  })
  t.equal(same, original)
  t.equal(new Set([original, ...changed]).size, 1 + names.length)
})

t.test('a default export is found after it was compiled to CommonJS', async (t) => {
  const compiled = (text) => `exports.__esModule = true; exports.default = ${text}`
  const folder = t.testdir({
    'service.cjs': `${compiled('{ tables: { t: {} }, commands: {} }')}; exports.appVersion = '2'`,
    'app.cjs': compiled('{ init: () => ({}), process() {} }'),
    'named.cjs': `${compiled('{ init: () => ({}), process() {} }')}
      exports.service = { tables: { t: {} }, commands: {} }`,
  })
  const load = (name) => loadAppModule(join(folder, name))
  t.match(await load('service.cjs'), { service: { tables: Object }, appVersion: '2' })
  t.match(await load('app.cjs'), { app: { process: Function }, service: undefined })
  t.ok((await load('named.cjs')).service, 'a named export comes first')
})

if (stripsTypes) {
  t.test('TypeScript that Node.js does not run is refused with a remedy', async (t) => {
    const typed = 'export const fee: number = 1'
    const folder = t.testdir({
      'package.json': '{ "type": "module" }',
      'enum.ts': '\nexport enum Side { Buy }',
      'imports-enum.mjs': "import './enum.ts'",
      'fee.ts': typed,
      'as-js.ts': "import './fee.js'",
      'bare.ts': "import './fee'",
      'view.tsx': typed,
      node_modules: { fees: { 'package.json': '{ "main": "fee.ts" }', 'fee.ts': typed } },
      'imports-package.ts': "import 'fees'",
      'alias.ts': "import '@/fee.ts'",
      'throws.ts': "const text: string = 'a bug'\nthrow new Error(text)",
    })
    for (const [name, message] of Object.entries({
      'enum.ts': refusal('enum is not supported.*enum.ts:2'),
      'imports-enum.mjs': refusal('enum is not supported.*enum.ts:2'),
      'as-js.ts': refusal('import fee.ts with that extension'),
      'bare.ts': refusal('import fee.ts with that extension'),
      'view.tsx': refusal('.tsx files'),
      'imports-package.ts': refusal('under node_modules.*fee.ts'),
      'alias.ts': refusal('"paths" in tsconfig.json'),
      'throws.ts': /a bug\n +at .*throws.ts:2/,
    })) {
      const error = { code: 'ERR_HOTPAIR_CONFIG', key: 'module', message }
      await t.rejects(loadAppModule(join(folder, name)), error, name)
    }
  })

  t.test('a pair runs, compacts and replays a TypeScript module', (t) => assertRunsTypeScript(t))
}
