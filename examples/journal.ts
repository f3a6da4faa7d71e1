/**
 * A pair that writes journals until its members find that their states differ; docs/REPLAY.md goes
 * on from there. Both members are in this process, to be short.
 */

import { openMember } from 'hotpair'
import { app } from './weighbridge.js'

const { JOURNAL_FOLDER: folder = 'journals', JOURNAL_PORT = '7400' } = process.env
const port = Number(JOURNAL_PORT)
const members = { a: `127.0.0.1:${port}`, b: `127.0.0.1:${port + 2}` }
// A busy machine holds a process up for a second at times: nobody shall take over from that.
const times = { windowMs: 1_500, startWindowMs: 1_500 }
const pair = {
  pair: 'weighbridge',
  members,
  arbiter: 'none',
  app,
  digestEvery: 100,
  ...times,
} as const

const first = await openMember({ ...pair, member: 'a', journal: { folder } })
await first.until('primary')
const second = await openMember({ ...pair, member: 'b', journal: { folder } })
await first.until('paired')

let alarm: string | undefined
second.on('fault', ({ error }) => {
  alarm ??= `${error.code}: ${error.message}`
})
for (let lorry = 1; alarm === undefined; lorry += 1) {
  await first.receive(Buffer.from(`W-${100 + (lorry % 60)} ${7 + (lorry % 37)}`))
}
console.log(alarm)
first.on('fault', ({ error }) => console.log(error.message))
await second.close()
await first.close()
