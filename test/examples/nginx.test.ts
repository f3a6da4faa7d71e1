// suite: integration, alone
/** examples/nginx with Debian's nginx, and pages in Chromium. `test:full` passes `firefox`. */

import { doesNotMatch, equal } from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { connect as connectHttp2 } from 'node:http2'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { openBrowser, openPage, whyNoBrowser } from '../operator/page/browser.js'
import { createDeployment } from '../process/bank.js'
import { installFormer, skip as whyNoFormer } from '../process/former.js'
import { serve } from '../service/http-support.js'
import { ids, type ProcessPair } from '../support/process-pair.js'
import { startProcess } from '../support/processes.js'
import { eventually } from '../support/timing.js'

const root = new URL('../../../', import.meta.url)
const nginx = '/usr/sbin/nginx'
const skip =
  whyNoFormer ||
  whyNoBrowser() ||
  (!existsSync(nginx) && !process.env['CI'] && 'nginx is not installed')

const moduleText = `export const authenticate = () => 'guest'
export const canWatch = () => true
export const service = {
  init: () => ({ count: 0 }),
  commands: {
    add: (state, _, ctx) => (ctx.publish('count', ++state.count), state.count),
    tell: (_, text, ctx) => ctx.publish('news', text),
  },
  queries: { count: (state) => state.count },
}`

/** Fills its own accept queue, so that the kernel drops further connection requests. */
const lostHost = `import socket, sys
server = socket.create_server(('127.0.0.1', int(sys.argv[1])), backlog=0)
filler = socket.create_connection(server.getsockname())
print('lost', flush=True)
sys.stdin.read()`

/** Adds a port with plain HTTP/1.1, to which a browser opens at most six connections. */
async function startNginx(t: Test, pair: ProcessPair, port: number) {
  const { folder, http } = pair
  const request = 'req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout key.pem -out cert.pem'
  execFileSync('openssl', request.split(' '), { cwd: folder, stdio: 'ignore' })
  const example = readFileSync(new URL('examples/nginx/hotpair.conf', root), 'utf8')
    .replaceAll('10.0.0.11:7502', http.a)
    .replaceAll('10.0.0.12:7502', http.b)
    .replace('listen 443', `listen 127.0.0.1:${port}; listen 127.0.0.1:${port + 1}`)
    .replaceAll('/etc/ssl/hotpair', folder)
  doesNotMatch(example, /server (?!127\.0\.0\.1:|\{)/)
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${folder}/${name};`,
  )
  const text = `daemon off; master_process off; pid ${folder}/nginx.pid; error_log stderr; events {}
    http { access_log off; ${paths.join(' ')} ${example} }`
  const running = startProcess(t, [nginx, '-e', 'stderr', '-c', pair.write('nginx.conf', text)])
  await eventually(() => existsSync(`${folder}/nginx.pid`), 'nginx listens')
  return running
}

/** In the page: runs each step that the test names, and reports its result. */
async function runPage(url: string): Promise<void> {
  const client = await (await import(`${location.origin}/dist/web/index.js`)).connect({
    endpoints: [url],
  })
  const [watches, news] = [[], []]
  const steps = {
    async watch() {
      const items = client.watch('count', { query: 'count' })
      watches.push({ items, count: (await items.next()).value.state })
    },
    async add() {
      const count = await client.call('add')
      for (const watch of watches) {
        while (watch.count < count) {
          const { value } = await watch.items.next()
          if (value.event !== ++watch.count) return value
        }
      }
      return `${watches.length} watches at ${count}`
    },
    listen() {
      const source = new EventSource(`${url}/watch/news`)
      source.onmessage = ({ data }) => news.push(JSON.parse(data).event)
      return new Promise((resolve) => source.addEventListener('open', resolve))
    },
    news: async () => news,
  }
  for (let result = null; ;) {
    const response = await fetch('/step', { headers: { result: JSON.stringify(result ?? null) } })
    result = await steps[await response.text()]().catch(String)
  }
}

/** Playwright cannot drive Debian's Firefox, so the page asks for its steps. */
async function servePage(t: Test, url: string) {
  const waiting = []
  const address = await serve(t, ({ url: path }, response) => {
    if (path === '/step') return waiting.push(response)
    const isScript = path.startsWith('/dist/')
    response.setHeader('content-type', isScript ? 'text/javascript' : 'text/html')
    response.end(
      isScript
        ? readFileSync(new URL(`.${path}`, root))
        : `<script>(${runPage})('${url}')</script>`,
    )
  })
  const step = async (name: string) => {
    const response = await eventually(() => waiting.shift(), 'the page is ready')
    response.end(name)
    return JSON.parse((await eventually(() => waiting[0], `the step ${name}`)).req.headers.result)
  }
  return { site: `http://${address}`, step }
}

async function visit(t: Test, pair: ProcessPair, site: string): Promise<void> {
  if (process.argv[2] !== 'firefox') {
    const browser = await openBrowser()
    t.teardown(() => browser.close())
    return void (await openPage(t, browser, site))
  }
  const profile = join(pair.folder, 'firefox')
  mkdirSync(profile)
  // Firefox would contact Mozilla's servers.
  pair.write('firefox/user.js', 'user_pref("network.dns.disabled", true);')
  const command = ['firefox-esr', '--headless', '--no-remote', '--profile', profile, site]
  startProcess(t, command, { env: { HOME: profile } })
}

t.test('a page behind nginx', { skip, timeout: 300_000 }, async (t) => {
  const access = { authenticate: true, canWatch: true, behindTlsProxy: true, origins: ['*'] }
  const pair = await createDeployment(t, moduleText, access)
  await pair.startWitness()
  await pair.startBoth({ program: join(installFormer('0.3.0'), 'cli/main.js') })
  const port = await freePorts(2, [])
  const proxy = await startNginx(t, pair, port)
  const { site, step } = await servePage(t, `http://127.0.0.1:${port}/service`)
  await visit(t, pair, site)

  const watch = async (count: number) => {
    for (let left = count; left > 0; left--) equal(await step('watch'), null)
  }
  await watch(2)
  t.equal(await step('add'), '2 watches at 1', 'with release 0.3.0')
  const { primary, standby } = await pair.roles()
  await pair.restart(standby)
  await watch(1)
  t.equal(await step('add'), '3 watches at 2', 'with one member upgraded')
  await pair.restart(primary)
  await watch(7)
  t.equal(await step('add'), '10 watches at 3', 'with both upgraded')

  const viewersOf = async (id) => (await pair.client(id).memberStatus()).service.viewers.used
  const shared = await eventually(() => Promise.all(ids.map(viewersOf)), 'one member has all', {
    accept: (counts) => counts.includes(10) && counts.includes(0),
  })
  await step('listen')
  const [lost, left] = (await viewersOf('a')) > shared[0] ? ['a', 'b'] : ['b', 'a']
  const tell = (body) => fetch(`http://${pair.http[left]}/commands/tell`, { method: 'POST', body })
  await pair.untilStatus(standby, ({ readiness }) => readiness.isReady)
  // The page cannot reconnect before the event is published.
  proxy.child.kill('SIGSTOP')
  await pair.kill(lost)
  const host = startProcess(t, ['python3', '-c', lostHost, pair.http[lost].split(':')[1]])
  await tell('1')
  // A connection of nginx could otherwise take the only place in the host's queue.
  await eventually(() => host.out, 'the host is lost')
  proxy.child.kill('SIGCONT')
  t.equal(await step('add'), '10 watches at 4', 'after a kill')
  await pair.untilStatus(left, ({ service }) => service.viewers.used === 11)
  await tell('2')
  const news = await eventually(() => step('news'), 'the news', {
    accept: (all) => all.includes(2),
  })
  t.same(news, [1, 2], 'an EventSource resumes before its first event')

  // A new nginx has no failure on record.
  proxy.child.kill()
  await proxy.ended
  const restarted = await startNginx(t, pair, port)
  const ca = readFileSync(join(pair.folder, 'cert.pem'))
  const session = connectHttp2(`https://127.0.0.1:${port + 1}`, { ca, servername: 'test' })
  t.teardown(() => session.destroy())
  const statuses = new Set()
  await eventually(async () => {
    const request = session.request({ ':method': 'POST', ':path': '/service/commands/add' })
    const signal = AbortSignal.timeout(30_000)
    statuses.add((await once(request.end().resume(), 'response', { signal }))[0][':status'])
    return restarted.err.includes('timed out')
  }, 'nginx has tried the lost host')
  t.same([...statuses], [200], 'calls over HTTP/2 pass a lost host')
})
