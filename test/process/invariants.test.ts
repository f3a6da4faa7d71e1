// suite: integration, alone
/** The helpers of the process tests notice a real member that breaks an invariant. */

import { fileURLToPath } from 'node:url'
import t from 'tap'
import { ProcessPair } from '../support/process-pair.js'
import { cli, startProcess } from '../support/processes.js'
import { aloneTiming, eventually } from '../support/timing.js'

const module = fileURLToPath(new URL('programs/broken.js', import.meta.url))

for (const flags of [['--json'], [], ['--quiet']]) {
  t.test(`hotpair run ${flags}`, async (t) => {
    const failures: string[] = []
    const scope = {
      teardown: (end) => t.teardown(end),
      passing: () => t.passing(),
      comment: (text) => t.comment(text),
      fail: (text) => failures.push(text),
    }
    const pair = await ProcessPair.create(scope, module, aloneTiming)
    const args = ['run', module, '--config', pair.configOf('a'), ...flags]
    const { child } = startProcess(scope, [process.execPath, cli, ...args])
    await eventually(() => failures.length > 0)
    t.match([failures, child.exitCode], [{ length: 1, 0: /held without a handover/ }, null])
  })
}
