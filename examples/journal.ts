/**
 * Runs a pair with journals until the members' states diverge. docs/REPLAY.md shows how to find the
 * cause in those journals. For brevity, both members run in this process.
 */

import { openMember } from 'hotpair'
import { app } from './weighbridge.js'

const { JOURNAL_FOLDER: folder = 'journals', JOURNAL_PORT = '7400' } = process.env
const port = Number(JOURNAL_PORT)
const members = { a: `127.0.0.1:${port}`, b: `127.0.0.1:${port + 2}` }
// Long timeouts, so that a one-second pause on a busy machine does not cause a takeover.
const timeouts = { windowMs: 1_500, startWindowMs: 1_500 }
const pair = {
  pair: 'weighbridge',
  members,
  arbiter: 'none',
  app,
  // Compare the members' state digests every 100 frames.
  digestEvery: 100,
  ...timeouts,
} as const

const primary = await openMember({ ...pair, member: 'a', journal: { folder } })
await primary.until('primary')
const standby = await openMember({ ...pair, member: 'b', journal: { folder } })
await primary.until('paired')

let divergence: string | undefined
standby.on('fault', ({ error }) => {
  divergence ??= `${error.code}: ${error.message}`
})
for (let truck = 1; divergence === undefined; truck += 1) {
  await primary.receive(Buffer.from(`W-${100 + (truck % 60)} ${7 + (truck % 37)}`))
}
console.log(divergence)
primary.on('fault', ({ error }) => console.log(error.message))
await standby.close()
await primary.close()
