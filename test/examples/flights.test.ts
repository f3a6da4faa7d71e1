// suite: integration, alone
/** `npm run flights`: tables in real processes, through kills, a deployment and a cold start. */

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'

const program = fileURLToPath(new URL('../../examples/flights/main.js', import.meta.url))
const timeout = 300_000
t.setTimeout(timeout)

t.test('the answers equal those of one process after each step', { timeout }, async (t) => {
  const { stdout } = await promisify(execFile)(process.execPath, [program, '8000'], { timeout })
  const counts = stdout.match(/\d+(?= flights, and the answers equal)/g)
  t.strictSame(counts.map(Number), [2_000, 4_000, 6_000, 8_000])
  t.match(stdout, /8,000 added.*\n.*pages of 8000 rows equal/)
})
