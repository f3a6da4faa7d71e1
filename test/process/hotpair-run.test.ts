// suite: integration, timed
/** A pair set up with `hotpair init`, `check` and `run`, and its handover on a clean shutdown. */

import { execFileSync } from 'node:child_process'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { temporaryFolder } from '../support/folder.js'
import { hotpair, start } from '../support/processes.js'
import { eventually, shortTiming, soon, timing } from '../support/timing.js'

/** A service with `init` that feeds itself, and prints each count. */
const feedingCounter = `export const service = {
  version: '1',
  strict: true,
  init: () => ({ count: 0 }),
  commands: { add: (state, _args, ctx) => ctx.send(Buffer.from(\`count \${++state.count}\`)) },
  queries: { count: (state) => state.count },
  deliver: ({ data }) => console.log(Buffer.from(data).toString()),
}
export function feed(member, { server }) {
  member.whilePrimary((signal) => {
    const report = (error) => signal.aborted || console.error(error)
    const timer = setInterval(() => server.call('add').catch(report), 20)
    signal.addEventListener('abort', () => clearInterval(timer))
  })
}
`

/** The files of `hotpair init`, with ports that are free. */
async function begin(t: Test, times: object = timing) {
  const folder = temporaryFolder(t)
  const port = await freePorts(6, [])
  const addresses = [`127.0.0.1:${port}`, `127.0.0.1:${port + 2}`]
  const written = await hotpair(t, ['init', 'line-4', ...addresses, '--folder', folder])
  t.match(written, {
    code: 0,
    out: /^created .*a\.jsonc\n(created .*\n){4}\nNext steps:\n1\. /,
    err: '',
  })
  const files = [join(folder, 'a.jsonc'), join(folder, 'b.jsonc')] as const
  for (const path of files) {
    const text = readFileSync(path, 'utf8')
    const own = text.replaceAll(':7480"', `:${port + 4}"`).replaceAll(':7481"', `:${port + 5}"`)
    const service = '"service": { "listen": "127.0.0.1:0", "http": "127.0.0.1:0" }'
    writeFileSync(
      path,
      own
        .replace(/"service": {.*}/, service)
        .replace('"arbiter": "none",', `$& ${JSON.stringify(times).slice(1, -1)},`),
    )
  }
  const module = join(folder, 'counter.mjs')
  t.match(written.out, `hotpair run ${module} --config`)
  writeFileSync(module, feedingCounter)
  const endpoint = [`127.0.0.1:${port + 4}`, '--token-file', join(folder, 'token')]
  return { folder, files, module, endpoint }
}

/** Without storage, a member starts alone and holds the last copy of the state. */
function dropStorage(files: readonly string[]) {
  for (const path of files) {
    writeFileSync(path, readFileSync(path, 'utf8').replace(/"storage": {[^}]*},/, ''))
  }
}

t.test('init, check and run set up a working pair', async (t) => {
  const { folder, files, module, endpoint } = await begin(t, shortTiming)
  t.equal(statSync(join(folder, 'secret')).mode & 0o777, 0o600)
  t.match(await hotpair(t, ['init', 'x', '--folder', folder]), {
    code: 1,
    err: /nothing was written/,
  })
  const hook = join(folder, 'on-role')
  writeFileSync(hook, `#!/bin/sh\necho "$@" >> ${folder}/roles\n`, { mode: 0o755 })
  const notify = `"notify": ${JSON.stringify({ command: [hook, 'b:'] })},`
  writeFileSync(
    files[1],
    readFileSync(files[1], 'utf8').replace('"arbiter": "none",', `${notify} $&`),
  )
  t.match(await hotpair(t, ['check', ...files]), {
    code: 0,
    out: /^OK {2}.*a\.jsonc and .*b\.jsonc\n$/,
  })

  const a = start(t, ['run', module, '--config', files[0]])
  await eventually(() => /empty disk.*start member b/.test(a.out), 'a says why it waits')
  t.notMatch(a.out + a.err, /fault|ERR_/)
  t.match(await hotpair(t, ['switchover', ...endpoint, '--to', 'a', '--force', '--yes']), {
    code: 0,
  })
  await eventually(() => a.out.includes('count 1\n'), 'a works')
  const b = start(t, ['run', module, '--config', files[1], '--json'])
  await eventually(() => b.out.includes('"role":"standby"'), 'b stands by')
  t.match(await hotpair(t, ['status', ...endpoint]), {
    code: 0,
    out: /a is primary, b can take over/,
  })
  const { url } = JSON.parse(/.*"service-http".*/.exec(b.out)[0])
  const counted = await fetch(`${url}/queries/count`).then((response) => response.json())
  t.ok(counted.result >= 1, 'the standby serves the service over HTTP')
  t.match(a.out, /^service: 127\.0\.0\.1:\d+$/m)
  t.match(a.out, /^limit: arbiter 'none': a network partition .*\nstatus page/)
  t.match(b.out, /^{"type":"limit",.*"says":"arbiter 'none': /)

  const guess = join(folder, 'guess')
  writeFileSync(guess, 'no token of this pair')
  await hotpair(t, ['status', endpoint[0] ?? '', '--token-file', guess])
  const rejected = /operator +refused a request from 127\.0\.0\.1: a token is needed\n/
  await eventually(() => rejected.test(a.out), 'what operators do is among the events')

  a.child.kill('SIGTERM')
  t.match(await soon(a.ended, 'a has ended'), { code: 0, err: '' })
  const last = Number(
    a.out
      .match(/count \d+/g)
      ?.at(-1)
      ?.slice(6),
  )
  await eventually(() => b.out.includes(`count ${last + 5}\n`), 'b goes on')
  const counts = (b.out.match(/(?<=count )\d+/g) ?? []).map(Number)
  t.same(
    counts.slice(0, 5),
    [1, 2, 3, 4, 5].map((step) => last + step),
    'nothing lost or twice',
  )
  b.child.kill('SIGTERM')
  t.match(await soon(b.ended, 'b has ended'), { code: 0, err: '' })
  const roles = readFileSync(join(folder, 'roles'), 'utf8')
  // A clean stop is a switchover only if an output is pending at that moment.
  const { cause, epoch } = JSON.parse(/^(?=.*"type":"role").*"role":"primary".*/m.exec(b.out)[0])
  t.match(cause, /^(takeover|switchover)$/)
  const promotion = `b: line-4 b primary ${cause} ${epoch}`
  t.match(roles, new RegExp(`^b: line-4 b standby paired \\d+\n${promotion}\n`, 'm'))
  t.match(roles, /^b: line-4 b stopped closed \d+\n$/m, 'the last change is reported too')
})

t.test('init creates the folder, and quotes the commands that it suggests', async (t) => {
  const folder = join(temporaryFolder(t), "it's line 4")
  const { code, out, err } = await hotpair(t, ['init', 'line-4', '--folder', folder])
  t.match({ code, err }, { code: 0, err: '' })
  const [, typed] = /^4\. Check the pair: hotpair status --config (.*)$/m.exec(out) ?? []
  const path = execFileSync('/bin/sh', ['-c', `printf %s ${typed}`], { encoding: 'utf8' })
  t.equal(path, join(folder, 'a.jsonc'))
  const none = ['init', 'line-4', '--folder', join(folder, 'not', 'there')]
  t.match(await hotpair(t, none), { code: 1, err: /ENOENT.*mkdir/ }, 'none above it')
})

t.test('init suggests commands for the package manager that has started it', async (t) => {
  for (const [manager, launcher] of [
    ['npm', 'npx'],
    ['pnpm', 'pnpm exec'],
    ['yarn', 'yarn'],
  ]) {
    const env = { npm_command: 'exec', npm_config_user_agent: `${manager}/1.0.0 node/v22` }
    const { out } = await hotpair(t, ['init', 'shop', '--folder', temporaryFolder(t)], env)
    t.same([...new Set(out.match(/(?<=: ).*hotpair(?= \w+ )/g))], [`${launcher} hotpair`])
  }
})

t.test('an error in the application is printed with its stack', async (t) => {
  const { folder, files } = await begin(t, shortTiming)
  dropStorage(files)
  const faulty = join(folder, 'faulty.mjs')
  const feed = `export async function feed(member) {
  await member.until('primary')
  for (const _ of [1, 2, 3]) await member.receive(Buffer.from('tick'))
}\n`
  const app = (init: string) =>
    `export const app = {\n init: () => ${init},\n process: (state) => state.list.push(1),\n deliver() {} }\n`
  // A program of 0.1.0 may use these names for its own purposes.
  const ownNames = "export let messageId = 0\napp.replicateGlobals = 'own'\n"
  writeFileSync(faulty, app('({})') + feed + ownNames)
  const running = start(t, ['run', faulty, '--config', files[0]])
  await eventually(
    () => /process\(\) of frame 3 threw/.test(running.out),
    'it has thrown three times',
  )
  running.child.kill('SIGTERM')
  const { code, err } = await soon(running.ended, 'it has ended')
  t.match(err, /^TypeError: .*'push'\)\n +at .*faulty\.mjs:3:/)
  t.same([code, err.match(/TypeError/g)?.length], [0, 1], 'once for all that throw there')

  t.match(running.out, /^limit: no folder/m, 'without storage, that limit is named')

  writeFileSync(faulty, app('missing'))
  t.match(await hotpair(t, ['run', faulty, '--config', files[0], '--quiet']), {
    code: 1,
    out: '',
    err: /^ReferenceError: missing.*faulty\.mjs:2:.*hotpair: the member stopped unexpectedly: /s,
  })
})

t.test('a failing feed ends the last copy only after the peer has the state', async (t) => {
  const { folder, files } = await begin(t, shortTiming)
  dropStorage(files)
  const module = join(folder, 'failing.mjs')
  const source = `export const app = { init: () => [], process: (state) => void state.push(1), deliver() {} }
export async function feed(member) {
  await member.until('primary')
  if (member.read((state) => state.length) > 0) return console.log('state kept')
  await member.receive(Buffer.from('tick'))
  throw new Error('the broker is away')
}`
  writeFileSync(module, source)
  const a = start(t, ['run', module, '--config', files[0], '--quiet'])
  await eventually(() => a.err.includes('the broker is away'), 'the feed has failed')
  const b = start(t, ['run', module, '--config', files[1], '--quiet'])
  t.match(await soon(a.ended, 'a has handed over'), { code: 1, err: /exits once its peer/ })
  await eventually(() => b.out.includes('state kept'), 'b has the state')
  b.child.kill('SIGTERM')
  t.match(await soon(b.ended, 'b has ended'), { code: 0, err: /last copy/ }, 'even with --quiet')
})

const standbyFailures = {
  'at once': 'await lost',
  // The former primary must exit before the new one can hand the state back.
  'one after the other': "await member.until('primary'); await sleep(100)",
}

for (const [order, standbyWaits] of Object.entries(standbyFailures)) {
  t.test(`feeds that fail on both members ${order} leave one running`, async (t) => {
    const { folder, files } = await begin(t)
    const module = join(folder, 'failing.mjs')
    const source = `import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
export const app = { init: () => ({}), process() {}, deliver() {} }
export async function feed(member) {
  const lost = once(process, 'SIGUSR2')
  await member.until('paired')
  await member.receive(Buffer.from('tick'), { source: 's', seq: 1 })
  process.on('SIGHUP', () => console.log('holds', member.role, member.status().counts.whole))
  console.log('fed')
  if (member.role === 'primary') await lost
  else { ${standbyWaits} }
  throw new Error('the broker is away')
}`
    writeFileSync(module, source)
    const both = files.map((file) => start(t, ['run', module, '--config', file, '--quiet']))
    await eventually(() => both.every(({ out }) => out.includes('fed')), 'both are fed')
    for (const { child } of both) child.kill('SIGUSR2')
    const exits = both.map(({ ended }, at) => ended.then(() => both[1 - at]))
    const survivor = await soon(Promise.race(exits), 'one member has exited')
    await eventually(() => {
      survivor.child.kill('SIGHUP')
      return survivor.out.includes('holds primary 1')
    }, 'one member is left with the state')
    await eventually(() => /exits once its peer/.test(survivor.err), 'its feed has failed')
    t.equal(survivor.child.exitCode, null)
  })
}

t.test('a program that is not there is refused beforehand', async (t) => {
  const { files, module } = await begin(t)
  const notify = '"notify": { "command": ["/nowhere/on-role"] },'
  writeFileSync(
    files[0],
    readFileSync(files[0], 'utf8').replace('"arbiter": "none",', `${notify} $&`),
  )
  const err = /a\.jsonc: .*command\[0\].* a program that this user may run/
  t.match(await hotpair(t, ['run', module, '--config', files[0]]), { code: 2, out: '', err })
})

t.test('a module that cannot run is rejected with the reason', async (t) => {
  const { folder, files, module } = await begin(t)
  const refused = (err: RegExp) => ({ code: 2, out: '', err })
  t.match(await hotpair(t, ['run', module]), refused(/missing --config FILE/))
  t.match(await hotpair(t, ['run', '--config', files[0]]), refused(/expected one module, got 0/))
  const missing = join(folder, 'missing.mjs')
  t.match(await hotpair(t, ['run', missing, '--config', files[0]]), refused(/cannot be loaded/))
  const empty = join(folder, 'empty.mjs')
  writeFileSync(empty, 'export const app = { init: () => 0 }\n')
  t.match(await hotpair(t, ['run', empty, '--config', files[0]]), refused(/exports no application/))

  const first = start(t, ['run', module, '--config', files[0]])
  await eventually(() => first.out.includes('status page'), 'the first one holds the ports')
  t.match(await hotpair(t, ['run', module, '--config', files[0]]), { code: 1, err: /^hotpair: / })

  writeFileSync(files[1], readFileSync(files[1], 'utf8').replace('"b",', '"a",'))
  const both = { code: 1, out: /^FAIL .*:\n {2}both files are for member a/ }
  t.match(await hotpair(t, ['check', ...files]), both)
})

t.test('run prints a working URL of the status page, without the token', async (t) => {
  const { folder, files, module } = await begin(t)
  const token = readFileSync(join(folder, 'token'), 'utf8').trim()
  for (const path of files) {
    const text = readFileSync(path, 'utf8')
    writeFileSync(path, text.replace(/"listen": ".*"/, '"listen": "127.0.0.1:0"'))
  }
  const a = start(t, ['run', module, '--config', files[0]])
  const b = start(t, ['run', module, '--config', files[1], '--json'])
  for (const [running, line] of [
    [a, /^status page: (.*)\n/m],
    [b, /^{"type":"status-page","url":"(.*)"}\n/m],
  ] as const) {
    await eventually(() => line.test(running.out), 'the URL is printed')
    const [, url = ''] = line.exec(running.out) ?? []
    t.match(url, /^http:\/\/127\.0\.0\.1:[1-9]\d*\/$/)
    const page = await fetch(url)
    t.match([page.status, await page.text()], [200, /<html/])
    t.notMatch(running.out + running.err, token)
  }
})

t.test('init keeps an existing counter.mjs', async (t) => {
  const folder = temporaryFolder(t)
  writeFileSync(join(folder, 'counter.mjs'), 'mine')
  t.equal((await hotpair(t, ['init', 'line-4', '--folder', folder])).code, 0)
  t.equal(readFileSync(join(folder, 'counter.mjs'), 'utf8'), 'mine')
})
