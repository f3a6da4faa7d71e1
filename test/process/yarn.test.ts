// suite: integration, alone
/** Everything that writes files works with the `FileHandle` of Yarn's Plug'n'Play. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { clientOf, createPair, folderUrl, untilArchive } from '../archive/support.js'
import { start } from '../support/processes.js'
import { soon } from '../support/timing.js'

const env = { NODE_OPTIONS: `--import=${new URL('programs/yarn-files.js', import.meta.url)}` }

t.test('members, a witness, an archive and the commands on rows and backups', async (t) => {
  const url = folderUrl(t)
  const operator = { rows: 'write', token: 'fake-token-for-tests-only' }
  const pair = await createPair(t, url, { operator })
  const path = (name: string) => join(pair.folder, name)
  const config = () => ['--config', pair.configOf('a')]
  const succeed = async (args: readonly string[], input = '') => {
    const running = start(t, args, env)
    running.child.stdin.end(input)
    const { code, err } = await soon(running.ended, `hotpair ${args[0]} has ended`)
    t.equal(code, 0, `hotpair ${args[0]} ${err}`)
  }
  await pair.startWitness('witness', { env })
  await pair.startBoth({ env })
  await (await clientOf(t, pair)).call('book', 1)
  await succeed(['rows', 'bookings', '--output', path('rows.jsonl'), ...config()])
  const rows = readFileSync(path('rows.jsonl'), 'utf8')
  await succeed(['import', 'bookings', '-', '--format', 'jsonl', ...config()], rows)
  await succeed(['backup', path('live'), ...config()])
  await untilArchive(pair, ({ state, lagMs }) => state === 'ok' && lagMs === 0)
  await succeed(['backup', path('archived'), '--from', url])
  t.same(pair.faultCodes, [])
})
