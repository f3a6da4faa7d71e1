// suite: full
/** The installed package with tsx, and on Bun and Deno, which run clients but no member. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { Authority } from '../peer/authority.js'
import { bank, createDeployment, token } from '../process/bank.js'
import { assertRunsTypeScript } from '../process/typescript.js'
import { ProcessPair } from '../support/process-pair.js'
import { eventually, soon } from '../support/timing.js'
import { installTool, Project, pack } from './consumer.js'

t.setTimeout(600_000)

/** `.ci/install-tools full` puts them there. */
const runtimes = {
  Bun: ['/opt/hotpair-bun/bin/bun', '--no-install'],
  Deno: ['/opt/hotpair-deno/bin/deno', 'run', '--allow-all', '--cached-only'],
}

const app = new Project()
await app.run('npm', 'install', (await pack()).tarball)
process.chdir(app.folder)
Object.assign(app.env, {
  DO_NOT_TRACK: '1',
  BUN_RUNTIME_TRANSPILER_CACHE_PATH: '0',
  DENO_NO_UPDATE_CHECK: '1',
  DENO_DIR: app.path('deno'),
  NO_COLOR: '1',
})

/** Prints a line for each answer until its input ends, and then the state. */
const client = app.write(
  'client.mjs',
  `import { connect } from 'hotpair/client'
const client = await connect(JSON.parse(process.argv[2]))
let isCalling = true
process.stdin.on('end', () => (isCalling = false)).resume()
while (isCalling) console.log(await client.call('deposit'))
console.log(await client.query('total'))
await client.close()`,
)

const opener = app.write(
  'open.mjs',
  `import { openMember } from 'hotpair'
import { openService } from 'hotpair/service'
const [a, b, listen] = process.argv.slice(2)
const pair = { pair: 'p', member: 'a', members: { a, b }, arbiter: 'none' }
const init = () => ({})
const report = ({ code }) => console.log(code)
await openMember({ ...pair, app: { init, process() {}, deliver() {} } }).catch(report)
await openService({ init, commands: {} }, { ...pair, listen }).catch(report)`,
)

const { cert, key, ca } = new Authority(t).issue()

for (const [name, [program, ...flags]] of Object.entries(runtimes)) {
  const hotpair = (...args: string[]): Promise<string> =>
    app.run(program, ...flags, 'node_modules/hotpair/dist/cli/main.js', ...args)

  for (const transport of ['TCP', 'TLS']) {
    t.test(`a client on ${name} survives a failover over ${transport}`, async (t) => {
      const tls = transport === 'TLS' && { ca: readFileSync(ca, 'utf8') }
      const pair = await createDeployment(t, bank(1), tls ? { tls: { cert, key } } : {})
      await pair.startBoth()
      const options = { endpoints: Object.values(pair.listen), token, tls, timeoutMs: 60_000 }
      const child = spawn(program, [...flags, client, JSON.stringify(options)], {
        env: app.env,
        stdio: ['pipe', 'pipe', 'inherit'],
      })
      t.teardown(() => child.kill('SIGKILL'))
      const ended = once(child, 'close')
      let out = ''
      child.stdout.on('data', (text) => {
        out += text
      })
      const lines = (): string[] => out.split('\n').slice(0, -1)
      await eventually(() => lines().length > 20, 'calls are answered')
      await pair.kill((await pair.roles()).primary)
      const wanted = lines().length + 50
      await eventually(() => lines().length > wanted, 'the new primary answers')
      child.stdin.end()
      t.same(await soon(ended, 'the client has ended'), [0, null])
      t.equal(Number(lines().at(-1)), lines().length - 1, 'each call was applied once')
    })
  }

  t.test(`on ${name}, commands talk to a pair, but cannot be part of one`, async (t) => {
    const pair = await createDeployment(t)
    await pair.startWitness()
    await pair.startBoth()
    const config = ['--config', pair.configOf('a')]
    const before = await pair.roles()
    t.match(await hotpair('status', ...config), 'standby')
    t.match(await hotpair('events', ...config), 'standby')
    await hotpair('call', 'deposit', ...config)
    t.equal(Number(await hotpair('query', 'total', ...config)), 1)
    await hotpair('switchover', ...config)
    t.equal((await pair.roles()).primary, before.standby)

    await pair.kill(['a', 'b', 'witness'])
    for (const args of [
      ['run', pair.module, ...config],
      ['witness', '--config', `${pair.folder}/witness.json`],
      ['unit', '--socket', app.path('unit')],
      ['record', ...config],
    ]) {
      const stderr = new RegExp(`^hotpair: .* needs Node.js, but this is ${name}.*\\n$`)
      await t.rejects(hotpair(...args), { code: 1, stderr }, args[0])
    }
    const codes = await app.run(
      program,
      ...flags,
      opener,
      pair.members.a,
      pair.members.b,
      pair.listen.a,
    )
    t.equal(codes, 'ERR_HOTPAIR_NATIVE\n'.repeat(2))
  })
}

t.test('tsx in NODE_OPTIONS reaches the child processes', async (t) => {
  const tsx = pathToFileURL(await installTool('tsx@4.23.18', 'tsx/dist/loader.mjs'))
  await assertRunsTypeScript(t, { NODE_OPTIONS: `--import ${tsx}` }, 'export enum Side { Buy }')
})

t.test('hotpair run uses the tsx of the project, unless Node.js can load the module', async (t) => {
  const project = new Project()
  await project.run('npm', 'install', (await pack()).tarball, 'tsx@4.23.18')
  project.write('tsconfig.json', '{ "compilerOptions": { "paths": { "@/*": ["./*"] } } }')
  project.write('side.ts', 'export enum Side { Buy = 7 }')
  const sourceOf = (head) => `import { defineService, table } from 'hotpair/service'
    ${head}
    export default defineService({
      tables: { rows: table<number>() },
      commands: { side: ({ rows }) => (rows.set(1, 1), Side.Buy) },
    })`
  const cases = [
    ['module', "import { Side } from '@/side'"],
    ['commonjs', "import { Side } from '@/side'"],
    // tsx would compile this to CommonJS, which has no top-level await.
    [undefined, 'const Side = await { Buy: 7 }'],
  ]
  for (const [type, head] of cases) {
    project.write('package.json', JSON.stringify({ type }))
    const module = project.write('main.ts', sourceOf(head))
    const pair = await ProcessPair.create(t, module, { service: {}, storage: {} })
    process.chdir(project.folder)
    await pair.startBoth({ program: project.path('node_modules/hotpair/dist/cli/main.js') })
    const call = ['hotpair', 'call', 'side', '--config', pair.configOf('a')]
    t.equal(await project.run('npx', ...call), '7\n', `type: ${type}`)
    await pair.kill()
  }
})

t.test('tsx is used for a file that only a condition of Node.js selects', async (t) => {
  const project = new Project()
  await project.run('npm', 'install', (await pack()).tarball, 'tsx@4.23.18')
  const imports = { '#side': { dev: './side.ts', default: './side.js' } }
  project.write('package.json', JSON.stringify({ type: 'module', imports }))
  project.write('side.ts', 'export enum Side { Buy = 7 }')
  project.write('side.js', 'export const Side = { Buy: 1 }')
  const source = "import { Side } from '#side'\nconsole.log(Side.Buy)\nprocess.exit()"
  const module = project.write('main.ts', source)
  const pair = await ProcessPair.create(t, module)
  const run = [
    'node_modules/hotpair/dist/cli/main.js',
    'run',
    module,
    '--config',
    pair.configOf('a'),
  ]
  for (const flags of [['-C', 'dev'], ['--conditions', 'dev'], ['--conditions=dev']])
    t.equal(await project.run('node', ...flags, ...run), '7\n', flags.join(' '))
})

t.test('a preload runs once, although tsx is installed', async (t) => {
  const project = new Project()
  await project.run('npm', 'install', 'tsx@4.23.18')
  const preload = project.write(
    'preload.cjs',
    "require('fs').appendFileSync(__dirname + '/runs', 'x')",
  )
  const module = project.write('main.mts', 'export const other: number = 1')
  const pair = await ProcessPair.create(t, module)
  const { code } = await pair.start('a', { env: { NODE_OPTIONS: `-r ${preload}` } }).ended
  t.same([code, readFileSync(project.path('runs'), 'utf8')], [2, 'x'])
})

t.test('an installed tsx reaches the child processes', async (t) => {
  const tsx = await installTool('tsx@4.23.18', 'tsx')
  await assertRunsTypeScript(t, { NODE_PATH: dirname(tsx) }, 'export enum Side { Buy }')
})
