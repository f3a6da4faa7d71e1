// suite: integration, alone
/** `hotpair status` against real members: the first line and the exit code have the result. */

import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { openOperated } from '../operator/support.js'
import { temporaryFolder } from '../support/folder.js'
import { hotpair, start } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'

t.test('a takeover would succeed, until the standby is gone', async (t) => {
  const { first, second, b, urls } = await openOperated(t)
  const [atA, atB] = urls
  const well = { code: 0, out: /^OK {2}test: a is primary, b can take over\n/, err: '' }
  t.match(await hotpair(t, ['status', atA]), well)
  t.match(await hotpair(t, ['status'], { HOTPAIR_URL: atB }), well)
  const { out } = await hotpair(t, ['status', '--url', `http://${atA}`, '--json'])
  t.match(JSON.parse(out), {
    state: 'ok',
    members: { a: { role: 'primary' } },
    failures: { length: 0 },
  })

  await second.close()
  await b.close()
  await eventually(() => !first.status().readiness.isReady, 'a knows that it is alone')
  const alone = /^AT RISK {2}test: a is primary, b CANNOT take over: member b .*warnings/s
  t.match(await hotpair(t, ['status', atA]), { code: 1, out: alone, err: '' })
  // The unreachable member is named with the cause, and its peer supplies the status.
  const failure = `  ${atB} is unreachable: connection refused`
  t.match(await hotpair(t, ['status', '--url', atB, '--url', atA]), { code: 1, out: alone })
  t.match((await hotpair(t, ['status', atB, atA])).out, failure)
  const nobody = { code: 3, out: '', err: `hotpair: no member is reachable\n${failure}\n` }
  t.same(await hotpair(t, ['status', atB]), nobody)
  const inJson = { ...nobody, out: `${JSON.stringify({ failures: [failure.trim()] })}\n`, err: '' }
  t.same(await hotpair(t, ['status', atB, '--json']), inJson)
})

t.test('--watch refreshes, and outlives the members', async (t) => {
  const { first, second, a, urls } = await openOperated(t)
  const watch = start(t, ['status', urls[0], '--watch'])
  await eventually(() => watch.out.includes('a is primary'), 'the first report')
  await soon(first.switchover(), 'b is primary')
  await eventually(() => watch.out.includes('b is primary, a can take over'), 'a later report')
  await Promise.all([first.close(), second.close(), a.close()])
  await eventually(() => watch.out.includes('no member is reachable'), 'nobody is left')
  t.equal(watch.child.exitCode, null)
})

t.test('a token is taken from a file or the environment', async (t) => {
  const token = 'sixteen and more characters'
  const folder = temporaryFolder(t)
  const file = join(folder, 'token')
  writeFileSync(file, `${token}\n`)
  const { urls } = await openOperated(t, { token })
  const without = {
    code: 3,
    out: '',
    err: /refused the request: a token is needed; pass it with --token-file/,
  }
  t.match(await hotpair(t, ['status', urls[0]]), without)
  t.match(await hotpair(t, ['status', urls[0], '--token-file', file]), { code: 0, err: '' })
  t.match(await hotpair(t, ['status', urls[0]], { HOTPAIR_TOKEN_FILE: file }), { code: 0 })
  t.match(await hotpair(t, ['status', urls[0]], { HOTPAIR_TOKEN: token }), { code: 0 })
})

t.test('a wrong token is distinguished from a missing one', async (t) => {
  const { urls } = await openOperated(t, { token: 'sixteen and more characters' })
  const err = /refused the request: the token is wrong; pass it with --token-file/
  const shown = { HOTPAIR_TOKEN: 'the token of another pair' }
  t.match(await hotpair(t, ['status', urls[0]], shown), { code: 3, err })
  // Retrying would make the member lock out this whole host.
  t.match(await hotpair(t, ['status', urls[0], '--watch'], shown), { code: 3, err })
  t.match(await hotpair(t, ['events', urls[0], '--follow'], shown), { code: 3, err })
})

t.test('a service that is not a member is reported as such', async (t) => {
  const answers: Readonly<Record<string, string>> = {
    '/status': '{"status":"UP"}',
    '/events': '<p>',
  }
  const server = createServer(({ url = '' }, response) => {
    response.end(answers[url.replace(/\?.*/, '')])
  })
  t.teardown(() => server.close())
  const port = await new Promise<number>((resolve) => {
    server.listen(0, '127.0.0.1', () => resolve(Number(Object(server.address()).port)))
  })
  const err = /no member is reachable\n {2}127\.0\.0\.1:\d+ is not a hotpair operator server/
  for (const command of ['status', 'switchover', 'events']) {
    t.match(await hotpair(t, [command, `127.0.0.1:${port}`]), { code: 3, out: '', err }, command)
  }
})

t.test('invalid arguments are named', async (t) => {
  const refused = (err: RegExp) => ({ code: 2, out: '', err })
  const wach = /Unknown option '--wach': did you mean --watch\?/
  t.match(await hotpair(t, ['status', '--wach']), refused(wach))
  t.match(await hotpair(t, ['stauts']), refused(/did you mean status\?/))
  t.match(await hotpair(t, ['status', 'a', 'b', 'c']), refused(/--url names 3 addresses/))
  t.match(await hotpair(t, ['status', 'http://:']), refused(/--url must be an address such as/))
  for (const url of ['http://control-a/line-4', 'me:hidden@control-a', 'http://me:hidden@b/']) {
    const ended = await hotpair(t, ['status', url])
    t.match(ended, refused(/--url must be an address .*, without a path or login, not "/), url)
    t.notMatch(ended.err, /hidden/)
  }
  const none = ['status', '--token-file', '/nowhere']
  t.match(await hotpair(t, none), refused(/--token-file: the file \/nowhere cannot be read/))
})

t.test('a port that closes each connection at once counts as unreachable', async (t) => {
  const server = createServer().on('connection', (socket) => socket.destroy())
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  const { ended } = start(t, ['status', `127.0.0.1:${server.address().port}`])
  t.match(await soon(ended, 'status has ended'), { code: 3, err: /no member is reachable/ })
})
