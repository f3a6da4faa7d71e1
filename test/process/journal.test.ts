// suite: integration, alone
/**
 * Journals of a real pair across a killed primary, a takeover and a resync: each replays without
 * divergence, and they agree with each other.
 */

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { JournalFile } from '#lib/replay/journal-file.js'
import { replayJournals } from '#lib/replay/replay.js'
import { temporaryFolder } from '../support/folder.js'
import { eventually } from '../support/timing.js'
import { Driver } from './driver.js'

const app = fileURLToPath(new URL('./programs/sums.js', import.meta.url))

t.test('journals replay identically across a takeover and a resync', async (t) => {
  const folder = join(temporaryFolder(t), 'journals')
  const driver = await Driver.open(t, { journal: { folder }, digestEvery: 50 })
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(500)
  // A journal is written in the background, and a kill discards what is still buffered.
  const untilWritten = (at: number) =>
    eventually(
      () => new JournalFile(join(folder, readdirSync(folder).sort()[at])).summarize().frames >= 500,
      'the journal is written',
      { retryErrors: true },
    )
  await untilWritten(0)
  // Killed while busy, so its journal ends abruptly.
  driver.feed(200)
  primary.child.kill('SIGKILL')
  await driver.until(() => standby.role === 'primary', 'the standby takes over')
  await driver.untilAll()
  const again = driver.start('a')
  await driver.untilPaired(standby, again)
  await driver.feedThrough(500)
  // A standby acknowledges frames before it runs them.
  await untilWritten(1)
  for (const node of [standby, again]) node.send({ type: 'close' })
  await Promise.all([standby.ended, again.ended])

  const files = readdirSync(folder).sort()
  t.equal(files.length, 3)
  for (const file of files) t.equal(statSync(join(folder, file)).mode & 0o777, 0o600)
  const [killed = '', loaded = '', survivor = ''] = files.map((file) => join(folder, file))
  for (const former of [killed, loaded]) {
    const report = await replayJournals([former, survivor], former === killed ? [] : [app])
    t.match(report, { isEqual: true, notes: { length: 0 }, compared: { difference: undefined } })
    t.ok((report.compared?.common ?? 0) >= 500, `${report.compared?.common} frames in common`)
    t.equal(report.journals[1]?.end, '')
  }
  const { isEqual, journals } = await replayJournals([killed], [app])
  t.ok(isEqual)
  t.match(journals, [{ pair: 'test', member: 'a', end: undefined }])
  t.ok((journals[0]?.frames ?? 0) >= 500)
})
