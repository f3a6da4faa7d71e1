// suite: integration, alone
/** `hotpair replay` with unusable input: a message, exit code 2, and no process left behind. */

import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { home, hotpair, journalOf, moduleOf, program, tills } from './replaying.js'

t.test('unusable input is refused with the cause', async (t) => {
  const journal = await journalOf('good', 3)
  const app = moduleOf('sound')
  const refused = (args: readonly string[], why: RegExp) =>
    t.match(hotpair(...args), { code: 2, out: '', err: why }, args.join(' '))
  refused([], /expected one or two journals, got 0/)
  refused([journal], /missing --app MODULE/)
  refused(['--ap', app, journal], /Unknown option '--ap'/)
  refused(['--app', app, journal, journal, journal], /got 3/)
  refused(['--app', app, '--patience', '0', journal], /--patience must be a whole number/)
  refused(['--app', app, app], /is not a hotpair journal/)
  refused(['--app', app, join(home, 'none')], /cannot be used: ENOENT/)
  refused(['--app', app, home], /cannot be used: it is a directory/)
  refused(['--app', join(home, 'none.mjs'), journal], /Cannot find module/)
  refused(['--app', moduleOf('seldom'), journal], /exports no application: it must export `app`/)
  const empty = join(home, 'empty.journal')
  writeFileSync(empty, '')
  refused(['--app', app, empty], /is not a hotpair journal/)
  t.match(hotpair('--help'), { code: 0, out: /usage: hotpair replay --app MODULE/ })
})

t.test('an application whose module opens a member opens none', async (t) => {
  const path = join(home, 'whole.mjs')
  const library = JSON.stringify(new URL('../../../dist/index.js', import.meta.url).href)
  const source = `import { openMember } from ${library}
export { sound as app } from ${JSON.stringify(tills)}
await openMember({})
`
  writeFileSync(path, source)
  const refused = hotpair('--app', path, await journalOf('whole', 10))
  t.match(refused, { code: 2, out: '', err: /replays a journal .* opens no member: export app/ })
})

t.test('a program that exits its process is reported', async (t) => {
  const ended = hotpair('--app', moduleOf('quitting'), await journalOf('quitting', 10))
  const err = /the replay process exited unexpectedly \(exit code 3\)/
  t.match(ended, { code: 2, out: '', err })
})

t.test('a program that hangs is stopped, and its frame is named', async (t) => {
  const journal = await journalOf('hanging', 10)
  // Until then a run must have come to its frame, though it may stall for a second.
  const hung = hotpair('--app', moduleOf('hanging'), '--patience', '3', journal)
  const err = /^hotpair: process\(\) of frame 7 timed out after 3 s: .* \(ERR_HOTPAIR_JOURNAL\)/
  t.match(hung, { code: 2, out: '', err })
  const path = join(home, 'waiting.mjs')
  writeFileSync(path, 'await new Promise((resolve) => setInterval(resolve, 2 ** 30))\n')
  const waiting = hotpair('--app', path, '--patience', '1', journal)
  t.match(waiting, { code: 2, out: '', err: /the application timed out after 1 s/ })
})

t.test('the runs of a killed replay end with it, even in an endless loop', async (t) => {
  // Each run connects here and then loops forever. Its socket closes when it dies.
  const path = join(home, 'looping.mjs')
  const open = new Set<number>()
  let [bothStand, bothEnded] = [() => {}, () => {}]
  const standing = new Promise<void>((resolve) => {
    bothStand = resolve
  })
  const ended = new Promise<void>((resolve) => {
    bothEnded = resolve
  })
  let count = 0
  const server = createServer((socket) => {
    const id = ++count
    open.add(id)
    if (open.size === 2) bothStand()
    socket.on('error', () => {}).resume()
    socket.on('close', () => {
      open.delete(id)
      if (open.size === 0) bothEnded()
    })
  })
  const door = join(home, 'door')
  await new Promise<void>((resolve) => server.listen(door, resolve))
  t.teardown(() => server.close())
  writeFileSync(
    path,
    `import { connect } from 'node:net'
const socket = connect(${JSON.stringify(door)})
await new Promise((resolve) => socket.on('connect', resolve))
for (;;);
`,
  )
  const args = [program, 'replay', '--app', path, await journalOf('looping', 10)]
  const replay = spawn(process.execPath, args, { stdio: 'ignore' })
  await standing
  replay.kill('SIGKILL')
  await ended
  t.equal(count, 2, 'both runs were there, and both are gone')
})
