// suite: integration, timed
/** The example of docs/REPLAY.md diverges, and `hotpair replay` finds the call that caused it. */

import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { portsOfPair } from '../member/support.js'
import { temporaryFolder } from '../support/folder.js'

const root = new URL('../../../', import.meta.url)
const pathOf = (path: string) => fileURLToPath(new URL(path, root))

t.test('the pair diverges, and replay finds the cause', async (t) => {
  const home = temporaryFolder(t)
  const { a } = await portsOfPair()
  const env = { ...process.env, JOURNAL_PORT: String(a) }
  const options = { cwd: home, env, encoding: 'utf8', timeout: 60_000 } as const
  const run = (...args: string[]) => spawnSync(process.execPath, args, options)
  const pair = run(pathOf('build-dev/examples/journal.js'))
  t.equal(pair.stderr, '')
  t.match(pair.stdout, 'ERR_HOTPAIR_DIVERGED')
  const journals = readdirSync(join(home, 'journals')).map((name) => `journals/${name}`)
  const app = pathOf('build-dev/examples/weighbridge.js')
  const replay = run(pathOf('dist/cli/main.js'), 'replay', '--app', app, ...journals.sort())
  t.equal(replay.stderr, '')
  t.equal(replay.status, 1)
  t.match(replay.stdout, /Date\.now/, 'the call')
  t.match(replay.stdout, /weighbridge\.[jt]s:\d+/, 'its place in the source')
  t.match(replay.stdout, "state.heavy.get('W-134')", 'the value that differs')
  t.match(replay.stdout, /frame 34\b/, 'the first frame that differs')
})
