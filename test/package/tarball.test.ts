// suite: integration, alone
/** The packed package installs without a compiler, and works where it is installed. */
import { cpSync, existsSync, readFileSync, rmSync } from 'node:fs'
import t from 'tap'
import { assertSurvivesKill } from '../process/quick-start.js'
import { links } from '../tidy/documents.js'
import { installTool, Project, pack, root } from './consumer.js'
import { followReadme, followTutorial } from './manual.js'

t.setTimeout(600_000)
const { tarball, files } = await pack()
const installed = new Project()
await installed.run('npm', 'install', tarball)

function copyInstalled() {
  const app = new Project()
  cpSync(installed.folder, app.folder, { recursive: true, verbatimSymlinks: true })
  return app
}

t.test('contents', async (t) => {
  const page = ['index.html', 'page.css', 'main.js', 'uplot.js', 'uplot-license.txt']
  const cited = files
    .filter((path) => /^dist\/.*\.js$/.test(path))
    .flatMap((path) => readFileSync(root + path, 'utf8').match(/docs\/[\w/-]+\.md/g) ?? [])
  t.ok(cited.includes('docs/DETERMINISM.md'))
  const needed = ['LICENSE', ...cited, ...page.map((name) => `dist/operator/page/${name}`)]
  t.same(
    needed.filter((path) => !files.includes(path)),
    [],
    'nothing is missing',
  )
  const unwanted =
    /\.js\.map$|\.ts\.map$|^dist\/storage\/log\.d\.ts$|^(lib|test|build|build-dev|benchmarks|scripts|native\/(test|fuzz))\/|^[^/]+\.gyp$/
  t.same(
    files.filter((path) => unwanted.test(path)),
    [],
    'no development file, and no .gyp at the root',
  )
  const sources = files.map((path) => ({
    path,
    text: path.endsWith('.md') ? readFileSync(root + path, 'utf8') : '',
  }))
  t.same(links.check(sources), [], 'no dead link')
  await t.resolves(new Project().run(`${root}node_modules/.bin/publint`, '--strict', tarball))
})

/** The connectors fail before any port is opened. */
const withoutPeerPackages = `
import { openMember } from 'hotpair'
import { mqtt } from 'hotpair/mqtt'
import { nats } from 'hotpair/nats'
const pair = { pair: 'p', member: 'a', members: { a: '127.0.0.1:2', b: '127.0.0.1:4' }, arbiter: 'none' }
const app = { init: () => ({}), process() {} }
const [url, output] = ['127.0.0.1:1', 'out']
for (const connector of [mqtt({ url, output }), nats({ servers: url, output })]) {
  await openMember({ ...pair, app, connector }).catch(({ code }) => process.stdout.write(code + ' '))
}
`

for (const version of ['this', 'the oldest supported']) {
  t.test(`the README, then npm ci, on ${version} Node.js`, async (t) => {
    const node = version === 'this' ? process.execPath : '/opt/hotpair-node20/bin/node'
    const app = new Project().withoutCompiler(node)
    await followReadme(t, app, tarball)
    await app.run('npm', 'ci')
    t.notOk(existsSync(app.path('node_modules/hotpair/build')), 'nothing was compiled')
    for (const entry of [
      '',
      '/service',
      '/client',
      '/web',
      '/receiver',
      '/operator',
      '/testing',
      '/nats',
      '/mqtt',
    ]) {
      t.ok(
        Number(await app.run('node', '-p', `Object.keys(require('hotpair${entry}')).length + ''`)) >
          0,
      )
    }
    t.match(
      await app.run('npx', 'hotpair', 'unit', '--socket', app.path('s'), '--linger', '1'),
      '"waiting"',
    )
    app.write('connectors.mjs', withoutPeerPackages)
    t.match(await app.run('node', 'connectors.mjs'), /^(ERR_HOTPAIR_MISSING_PACKAGE\s*){2}$/)
    cpSync(`${root}scripts/pack-install-pair.js`, app.path('pair.mjs'))
    t.match(await app.run('node', 'pair.mjs'), /data link: native.*400 outputs/s)
  })
}

t.test('the shipped declarations are complete', async (t) => {
  const app = copyInstalled()
  const { exports } = JSON.parse(readFileSync(`${root}package.json`, 'utf8'))
  const entries = Object.keys(exports).filter((name) => exports[name].types)
  const lines = entries.map((name, at) => `export * as entry${at} from 'hotpair${name.slice(1)}'`)
  // The inferred type of an exported service must be nameable from the entry points.
  lines.push(
    "import { defineService, effect, error, table } from 'hotpair/service'",
    `export const service = defineService({ init: () => ({}), errors: { NO: error() },
      commands: { go: (_state, _args, ctx) => ctx.start('go') }, effects: { go: effect({ run() {} }) } })`,
    `export const strict = defineService({ init: () => ({}), strict: true,
      commands: { go: (_state, _args, ctx) => ctx.start('go', 1) }, effects: { go: effect({ run: (n: number) => n }) } })`,
    `export const rows = defineService({ tables: { rows: table<{ tags: string[] }>() },
      commands: { drop: ({ rows }, _args, ctx) => rows.delete(ctx.now) }, queries: { all: ({ rows }) => [...rows] } })`,
  )
  app.write('entries.mts', lines.join('\n'))
  const flags = `--noEmit --declaration --strict --module nodenext --types node --typeRoots ${root}node_modules/@types`
  await t.resolves(app.run(`${root}node_modules/.bin/tsc`, ...flags.split(' '), 'entries.mts'))

  app.write('page.mts', "export * from 'hotpair/web'")
  const browser = '--noEmit --strict --module preserve --lib es2022,dom page.mts'
  await t.resolves(
    app.run(`${root}node_modules/.bin/tsc`, ...browser.split(' ')),
    'hotpair/web needs no @types/node',
  )
})

t.test("the tutorial's local steps", (t) => followTutorial(t, new Project(), tarball))

t.test('pnpm 9', async (t) => {
  const app = new Project().withoutCompiler()
  const pnpm = await installTool('pnpm@9.15.9', 'pnpm/bin/pnpm.cjs')
  await app.run('node', pnpm, 'add', tarball, '--store-dir', app.path('store'))
  await assertSurvivesKill(t, app.quickStart())
})

t.test('a bundle says to mark hotpair external, which works', async (t) => {
  const app = copyInstalled()
  const esbuild = await installTool('esbuild@0.28.2', '.bin/esbuild')
  const bundle = (...args) => app.run(esbuild, '--bundle', '--platform=node', ...args)
  const [imports, body] = readFileSync(app.quickStart(), 'utf8').split(/(?<=from 'hotpair')/)
  const operator =
    "import { serveOperator } from 'hotpair/operator'; globalThis.kept = serveOperator"
  app.write('main.mjs', `${imports}; ${operator}; (async () => {${body}\n})()`)
  for (const [format, file] of Object.entries({ esm: 'out.mjs', cjs: 'out.cjs' })) {
    await bundle('main.mjs', `--format=${format}`, `--outfile=${file}`)
    await t.rejects(app.run('node', file, 'a'), {
      stderr: /^\w*Error: .*--external:hotpair.*ERR_HOTPAIR_NATIVE/ms,
    })
  }
  app.write(
    'service.mjs',
    `import { defineService, openService } from 'hotpair/service'
    const pair = { pair: 'p', member: 'a', members: { a: '127.0.0.1:2', b: '127.0.0.1:4' }, arbiter: 'none' }
    openService(defineService({ tables: { t: {} }, commands: {} }), pair)`,
  )
  await bundle('service.mjs', '--outfile=service.cjs')
  await t.rejects(app.run('node', 'service.cjs'), { stderr: /^\w*Error: .*--external:hotpair/m })
  await bundle('main.mjs', '--external:hotpair', '--outfile=out.cjs')
  await assertSurvivesKill(t, app.path('out.cjs'))
})

t.test('a package without a binary says to run hotpair rebuild, which works', async (t) => {
  const app = copyInstalled()
  rmSync(app.path('node_modules/hotpair/prebuilds'), { recursive: true })
  await t.rejects(app.run('node', app.quickStart(), 'a'), { stderr: '`npx hotpair rebuild`' })
  const { path } = JSON.parse(await app.run('npx', 'hotpair', 'rebuild', '--json'))
  t.ok(existsSync(path))
  const failing = app.withoutCompiler().run('npx', 'hotpair', 'rebuild')
  await t.rejects(failing, { code: 1, stderr: 'ERR_HOTPAIR_NATIVE' })
  await assertSurvivesKill(t, app.quickStart())
})
