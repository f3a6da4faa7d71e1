// suite: integration, alone
/** `hotpair backup` of real members that are in sync, suspended, dead or waiting. */

import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { ids } from '../support/process-pair.js'
import { hotpair } from '../support/processes.js'
import { aloneTiming, eventually } from '../support/timing.js'
import { createStored, untilAccepted } from './stored-app.js'

for (const hasOperator of [true, false]) {
  t.test(`backup warns ${hasOperator ? 'with' : 'without'} an operator section`, async (t) => {
    const pair = await createStored(t, 'interval')
    if (hasOperator) pair.settings.operator = {}
    const path = join(pair.folder, 'backup')
    const backUp = (id, ...flags) => {
      rmSync(path, { force: true })
      return hotpair(t, ['backup', path, '--config', pair.configOf(id), ...flags])
    }
    const warningsOf = async (id) => {
      const { code, out, err } = await backUp(id, '--json')
      const { warnings, dataAt, ageMs } = JSON.parse(out)
      t.equal(code, 0)
      t.equal(err, warnings.map(({ message }) => `hotpair: warning: ${message}\n`).join(''))
      t.ok(dataAt >= startedAt && ageMs <= Date.now() - startedAt)
      return warnings.map(({ kind }) => kind)
    }
    const startedAt = Date.now()
    for (const id of ids) pair.start(id)
    await untilAccepted(pair)
    const [{ id: primary }] = pair.lines('began')
    const standby = ids.find((id) => id !== primary)
    t.same(await warningsOf(primary), [])
    const current = await backUp(standby, '--require-current')
    t.hasStrict(current, { code: 0, err: '' })
    t.match(current.out, /^data as of \d{4}-.* ago\)/m)

    pair.running[standby].child.kill('SIGSTOP')
    t.same(await warningsOf(standby), ['suspended'])
    await pair.kill(standby)
    t.same(await warningsOf(standby), ['not-running'])
    const refused = await backUp(standby, '--require-current')
    t.match(refused, { code: 1, err: /ERR_HOTPAIR_BACKUP_NOT_CURRENT/ })
    t.notMatch(readdirSync(pair.folder).join(), /backup/)

    await pair.kill(primary)
    Object.assign(pair.settings, aloneTiming)
    const waiting = pair.start(standby)
    await eventually(() => waiting.out.includes('STORAGE_WAITING'), 'it waits for its peer')
    t.same(await warningsOf(standby), ['not-in-sync'])
  })
}

t.test('restore escapes the name of a wrong file, and creates no folder', async (t) => {
  const pair = await createStored(t, 'interval')
  const path = join(pair.folder, 'a\n\x1b[2J')
  writeFileSync(path, 'text')
  const { code, err } = await hotpair(t, ['restore', path, '--config', pair.configOf('a')])
  t.equal(code, 1)
  t.match(err, /^hotpair: .*a\\n\\u001b\[2J .*ERR_HOTPAIR_NOT_A_BACKUP\)\n$/)
  t.same(readdirSync(pair.diskOf('a')), [])
})
