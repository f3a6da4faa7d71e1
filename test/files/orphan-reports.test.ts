/**
 * Orphan reports are complete, private, line-oriented, never overwritten and limited in number.
 */

import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import t, { type Test } from 'tap'
import type { Orphans } from '#lib/api/events.js'
import { systemFiles } from '#lib/files/atomic-file.js'
import { maxReports, writeOrphanReport } from '#lib/files/orphan-reports.js'
import { historyId } from '#lib/util/branded.js'

const at = 1_700_000_000_000
const input = { kind: 'input', source: 'press/1', seq: 5, stamp: at - 9 } as const
const orphans: Orphans = {
  history: historyId('0123456789abcdef0123456789abcdef'),
  epoch: 105,
  frameCount: 7,
  frames: [
    {
      ...input,
      frameNo: 40,
      data: Uint8Array.of(0, 255, 10),
      isTaken: true,
      outputs: [{ channel: 'alarm', number: 3, data: Uint8Array.of(1), wasSent: true }],
    },
    {
      ...input,
      frameNo: 41,
      source: '',
      seq: 0,
      data: Buffer.from('x'),
      isTaken: undefined,
      outputs: [],
    },
  ],
}

function placeOf(t: Test) {
  const home = mkdtempSync(join(tmpdir(), 'hp-orphans-'))
  t.teardown(() => rmSync(home, { recursive: true, force: true }))
  return { folder: join(home, 'own'), pair: 'line 4/ä', member: 'b' } as const
}

t.test('each frame and output is one line', async (t) => {
  const place = placeOf(t)
  const path = await writeOrphanReport(place, orphans, at)
  const lines = readFileSync(path, 'utf8').trimEnd().split('\n')
  const { history, epoch, frameCount } = orphans
  const of = { pair: place.pair, member: 'b', at, history, epoch }
  const frame = { type: 'frame', stamp: input.stamp, kind: 'input' }
  t.strictSame(
    lines.map((line) => JSON.parse(line)),
    [
      { type: 'report', version: 1, ...of, frameCount, listed: 2 },
      { ...frame, frameNo: 40, source: 'press/1', seq: 5, isTaken: true, data: 'AP8K' },
      { type: 'output', frameNo: 40, channel: 'alarm', number: 3, wasSent: true, data: 'AQ==' },
      { ...frame, frameNo: 41, data: 'eA==' },
    ],
  )
  t.equal(statSync(path).mode & 0o777, 0o600, 'for its user alone')
  t.strictSame(readdirSync(place.folder), [basename(path)], 'and nothing beside it')
})

t.test('the rename is durable before the call resolves', async (t) => {
  const place = placeOf(t)
  const steps: string[] = []
  const files = {
    rename: async (from: string, to: string) => {
      steps.push(`rename ${basename(to)}`)
      await systemFiles.rename(from, to)
    },
    sync: async (path: string) => {
      steps.push(`sync ${basename(path)}`)
      await systemFiles.sync(path)
    },
  }
  const path = await writeOrphanReport({ ...place, files }, orphans, at)
  t.strictSame(steps, [`rename ${basename(path)}`, 'sync own'])
})

t.test('a long report is written completely, in chunks', async (t) => {
  const some = { ...input, data: new Uint8Array(1_000).fill(7), isTaken: false, outputs: [] }
  const frames = Array.from({ length: 500 }, (_, frameNo) => ({ ...some, frameNo }))
  const path = await writeOrphanReport(placeOf(t), { ...orphans, frames }, at)
  const numbers = readFileSync(path, 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
    .filter(({ type }) => type === 'frame')
    .map(({ frameNo }) => frameNo)
  t.strictSame(
    numbers,
    Array.from(frames, ({ frameNo }) => frameNo),
  )
})

t.test('the number of reports is limited, and none is removed', async (t) => {
  const place = placeOf(t)
  const first = await writeOrphanReport(place, orphans, at)
  for (let index = 1; index < maxReports; index += 1) {
    writeFileSync(first.replace(String(at), String(at + index)), '')
  }
  await t.rejects(writeOrphanReport(place, orphans, at + 1_000), /already holds 100 reports/)
  await t.resolves(writeOrphanReport({ ...place, pair: 'another' }, orphans, at), 'of each pair')
  t.equal(readdirSync(place.folder).length, maxReports + 1)
})

t.test('a report that does not fit leaves no file', (t) => {
  const { folder } = placeOf(t)
  const frame = { ...orphans.frames[1], data: Buffer.alloc(20_000).toJSON().data }
  const program = `
    import { writeOrphanReport } from '#lib/files/orphan-reports.js'
    const given = ${JSON.stringify(frame)}
    const frames = [{ ...given, data: Uint8Array.from(given.data) }]
    const orphans = { ...${JSON.stringify(orphans)}, frames }
    const place = { folder: ${JSON.stringify(folder)}, pair: 'p', member: 'a' }
    await writeOrphanReport(place, orphans, 1).then(console.log, ({ code }) => console.log(code))`
  // No file may have more than 8 KiB.
  const limited = ['-c', 'ulimit -f 8; exec "$@"', 'bash', process.execPath]
  const out = execFileSync('bash', [...limited, '--input-type=module', '-e', program])
  t.equal(`${out}`.trim(), 'EFBIG')
  t.strictSame(readdirSync(folder), [], 'and nothing of it is left')
  t.end()
})
