/**
 * Journals of a real pair across a killed primary, a takeover and a resync: each replays without
 * divergence, and they agree with each other.
 */

import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { replayJournals } from '#lib/replay/replay.js'
import { Outside } from './driver.js'

const app = fileURLToPath(new URL('./programs/sums.js', import.meta.url))

t.setTimeout(300_000)

t.test('journals replay identically across a takeover and a resync', async (t) => {
  const folder = join(mkdtempSync(join(tmpdir(), 'hp-journal-')), 'journals')
  t.teardown(() => rmSync(join(folder, '..'), { recursive: true }))
  // A one-second stall on a busy machine must not cause a resync, which would add a journal.
  const times = { windowMs: 2_500, startWindowMs: 2_500 }
  const outside = await Outside.open(t, { journal: { folder }, digestEvery: 50, ...times })
  const { primary, standby } = await outside.startPair()
  await outside.feedThrough(500)
  // A journal is written in the background, and a kill discards what is still buffered.
  const [written] = readdirSync(folder).sort()
  const framesWritten = async () =>
    (await replayJournals([join(folder, written)], [app])).journals[0]?.frames ?? 0
  for (let tries = 0; tries < 20 && (await framesWritten()) < 500; tries += 1) await sleep(100)
  // Killed while busy, so its journal ends abruptly.
  outside.feed(200)
  primary.child.kill('SIGKILL')
  await outside.until(() => standby.role === 'primary', 'the standby takes over')
  await outside.untilAll()
  const again = outside.start('a')
  await outside.untilPaired(standby, again)
  await outside.feedThrough(500)
  for (const party of [standby, again]) party.send({ type: 'close' })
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
  t.match(journals, [{ pair: 'outside', member: 'a', end: undefined }])
  t.ok((journals[0]?.frames ?? 0) >= 500)
})
