// suite: integration, timed
/** `npm run example`: each connector's example is short, and survives a kill of its primary. */

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'

const program = fileURLToPath(new URL('../../examples/brokers/main.js', import.meta.url))

for (const [name, file] of Object.entries({ mqtt: 'mqtt-alarms', nats: 'nats-statistics' })) {
  t.test(name, async (t) => {
    const source = readFileSync(new URL(`../../../examples/${file}.ts`, import.meta.url), 'utf8')
    const lines = source
      .replace(/^\/\/ The business logic[\s\S]*?^}$/m, '')
      .split('\n')
      .filter((line) => /^\s*[^\s/*]/.test(line))
    t.ok(lines.length <= 10, `${lines.length} lines beyond the business logic`)
    const { stdout } = await promisify(execFile)(process.execPath, [program, name])
    t.match(stdout, /killing [ab]\n[\s\S]*[ab] is primary\n[\s\S]*\d+ outputs equal those/)
  })
}
