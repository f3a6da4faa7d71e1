// suite: full, computing
/** The installed package under Jest, and its types in a CommonJS project on TypeScript 5. */

import { cpSync, readFileSync } from 'node:fs'
import t from 'tap'
import { Project, pack, root } from './consumer.js'
import { cases, imports, requires } from './jest-cases.js'

t.setTimeout(600_000)
const app = new Project()
const tools = ['jest@30.5.2', 'ts-jest@29.4.16', 'typescript@5.9.3', '@types/node@20', 'zod@4']
await app.run('npm', 'install', '--ignore-scripts', (await pack()).tarball, ...tools)
const compilerOptions = {
  module: 'commonjs',
  target: 'es2022',
  esModuleInterop: true,
  types: ['node'],
}
app.write('tsconfig.json', JSON.stringify({ compilerOptions }))
app.write('required.test.js', requires + cases)
app.write('imported.test.mjs', imports + cases)
app.write('typed.test.ts', imports + cases)

const preset = 'hotpair'
const modules = '--experimental-vm-modules'
for (const [name, files, config, ...flags] of [
  ['CommonJS', 'required', { preset }],
  ['ts-jest', 'typed', { preset, transform: { '\\.[jt]s$': 'ts-jest' } }],
  ['ES modules', 'imported', { transform: {} }, modules],
  ['both kinds of module', 'imported|required', { preset }, modules],
] as const) {
  t.test(`simulateService under Jest with ${name}`, async (t) => {
    app.write('jest.config.json', JSON.stringify({ ...config, cacheDirectory: app.path('cache') }))
    await t.resolves(app.run('node', ...flags, 'node_modules/.bin/jest', '--runInBand', files))
  })
}

const tsc = (flags: string) =>
  app
    .run('npx', 'tsc', ...`--noEmit --strict --target es2022 --types node ${flags}`.split(' '))
    .catch(({ stdout, message }) => stdout || message)

t.test('every entry point has types with node10 resolution', async (t) => {
  const { exports } = JSON.parse(readFileSync(`${root}package.json`, 'utf8'))
  const entries = Object.keys(exports).filter((name) => exports[name].types)
  const lines = entries.map((name, at) => `export * as entry${at} from 'hotpair${name.slice(1)}'`)
  app.write('entries.ts', lines.join('\n'))
  t.equal(await tsc('--module commonjs entries.ts'), '')
})

t.test('TypeScript 5 refuses the same mistakes in a strict service', async (t) => {
  cpSync(`${root}test/types`, app.path('types'), { recursive: true })
  t.equal(await tsc('--module preserve --skipLibCheck types/strict.test-d.ts'), '')
})
