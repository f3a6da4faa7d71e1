// suite: integration, alone
/** `hotpair run` and `hotpair witness` wait for the names that they listen on. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { portsOfPair } from '../member/support.js'
import { temporaryFolder } from '../support/folder.js'
import { start } from '../support/processes.js'
import { eventually } from '../support/timing.js'

const secret = 'kP3vX9qLm2Zr7TnB5wYc8HdJ'

/** The first lookup of each name fails. */
const lateNames = `
  import dns from 'node:dns/promises'
  import { syncBuiltinESMExports } from 'node:module'
  const seen = new Set()
  dns.lookup = async (host) => {
    if (seen.has(host) || !host.endsWith('.test')) return [{ address: '127.0.0.1', family: 4 }]
    seen.add(host)
    throw new Error('no such host')
  }
  syncBuiltinESMExports()`
const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(lateNames)}` }

t.test('both commands say what they wait for, and then start', async (t) => {
  const { a, b } = await portsOfPair()
  // The witness's lock is a socket, whose path must be short.
  const folder = temporaryFolder(t)
  const app = 'export const app = { init: () => ({}), process() {}, deliver() {} }'
  writeFileSync(join(folder, 'app.mjs'), app)
  const config = (name: string, settings: object) => {
    writeFileSync(join(folder, name), JSON.stringify(settings), { mode: 0o600 })
    return ['--config', join(folder, name)]
  }
  const members = { a: `a.test:${a}`, b: '127.0.0.1:1' }
  const ofMember = { pair: 'p', member: 'a', members, secret, arbiter: 'none', warmup: false }
  const ofWitness = { listen: `w.test:${b}`, folder: join(folder, 'w'), pairs: { p: { secret } } }
  const member = start(t, ['run', join(folder, 'app.mjs'), ...config('a.json', ofMember)], env)
  const witness = start(t, ['witness', ...config('w.json', ofWitness)], env)
  await eventually(() => member.out.includes('limit'), 'the member opens')
  await eventually(() => witness.out.includes('listening'), 'the witness listens')
  t.match(member.err, `waiting up to 60 s for a.test:${a}`)
  t.match(witness.err, `waiting up to 60 s for w.test:${b}`)
})
