// suite: integration, alone
/** The build scripts: what they skip, what they rebuild and what they refuse. */
import { appendFileSync, cpSync, existsSync, rmSync, symlinkSync } from 'node:fs'
import t from 'tap'
import { copyRepository, Project, root } from './consumer.js'

t.setTimeout(300_000)
const { unresolvedSymbols } = await import(`${root}scripts/symbols.js`)
const { addonStep, host } = await import(`${root}scripts/targets.js`)
const { output: binary } = addonStep(host)

t.test('a built checkout', async (t) => {
  const checkout = await copyRepository()
  symlinkSync(`${root}node_modules`, checkout.path('node_modules'))
  for (const name of [binary, 'dist', 'build-dev', '.cache/stamps']) {
    cpSync(root + name, checkout.path(name), { recursive: true })
  }
  checkout.withoutCompiler().env.npm_config_cache = checkout.path('.cache/npm')
  const build = () => checkout.run('sh', '-c', 'node scripts/build.js 2>&1')
  t.equal(await build(), '', 'builds nothing again')
  t.match(await checkout.run('npx', 'hotpair', '--help'), 'usage: hotpair')

  cpSync(root + binary, checkout.path('prebuilds/linux-x64/hotpair.musl.node'))
  const [{ files }] = JSON.parse(await checkout.run('npm', 'pack', '--json', '--dry-run'))
  const binaries = files.map(({ path }) => path).filter((path) => path.endsWith('.node'))
  t.same(binaries, [binary], 'packs for this machine, without a binary from other sources')
  await t.rejects(checkout.run('npm', 'run', 'prepublishOnly'), {
    stderr: /missing.*linux-x64-musl/,
  })

  rmSync(checkout.path('build-dev/examples/quick-start.js'))
  t.equal(await build(), 'building build-dev\n', 'rebuilds a damaged output')
  appendFileSync(checkout.path('native/base/check.hpp'), '\n')
  await t.rejects(build(), { stdout: /^building linux-/ }, 'a changed header needs the compiler')
  t.notOk(existsSync(checkout.path(binary)), 'and a failed build leaves no stale binary')
})

t.test('an unresolved symbol is found', async (t) => {
  const project = new Project()
  project.write(
    'a.c',
    'int lost(), napi_x(), getpid(); int f() { return lost() + napi_x() + getpid(); }',
  )
  await project.run('gcc', '-shared', '-fPIC', 'a.c', '-o', 'a.node')
  t.same(unresolvedSymbols(project.path('a.node'), 'glibc'), ['lost'])
  t.same(unresolvedSymbols(binary, 'glibc'), [])
})
