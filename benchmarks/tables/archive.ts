/** `archive`: what an archive in a bucket costs a busy pair, and how fast it gives a backup. */

import { execFile, execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { ArchiveStatus } from '#lib/api/status.js'
import { bytesOf, planOf as objectsOf } from '#lib/archive/plan.js'
import { openArchiveAt } from '#lib/cli/backup/archive.js'
import type { Stage } from '../service/stage.js'
import { atMost, type Benchmark, type Findings, type Row, type Scale } from '../support/findings.js'
import { median, percentile, summarize } from '../support/statistics.js'
import { withFolders } from '../support/storage.js'
import { onStage, type Plan, planOf, whileWriting } from './plan.js'
import { timeOf } from './subjects.js'

const cli = fileURLToPath(new URL('cli/main.js', import.meta.resolve('hotpair')))
const downloader = fileURLToPath(new URL('download.js', import.meta.url))
const node = (...args: string[]) => promisify(execFile)(process.execPath, args)

type Samples = Record<
  'with' | 'without' | 'age' | 'build' | 'download' | 'bytes' | 'idle',
  number[]
>

interface Trial extends Plan {
  readonly samples: Samples
  readonly url: string | undefined
  /** Those that have reached the store so far. */
  requests(): Promise<number>
}

async function write(stage: Stage, { rows, writeMs, rest, samples, url, requests }: Trial) {
  stage.archive = url
  const { members, client, primary } = await stage.deployedPair()
  const member = members[await primary()]
  const status = () => member.ask<ArchiveStatus | undefined>('archive')
  await client.ask('fill', rows)
  while ((await status())?.lagMs) await sleep(100)
  await rest()
  await whileWriting(client, rows, () => sleep(writeMs / 10))
  const { times } = await whileWriting(client, rows, async () => {
    for (const end = Date.now() + writeMs; Date.now() < end; await sleep(100)) {
      const archive = await status()
      if (archive) samples.age.push(Date.now() - (archive.newestAt ?? 0))
    }
  })
  samples[url ? 'with' : 'without'].push(percentile(times, 0.99))
  if (url === undefined) return
  while ((await status())?.lagMs) await sleep(100)
  await sleep(2_000)
  await rest()
  const before = await requests()
  await sleep(writeMs / 5)
  samples.idle.push((await requests()) - before)
}

async function restore(url: string, folder: string, { samples, rest }: Trial): Promise<void> {
  const archive = await openArchiveAt(url)
  const last = archive.timelines[0].generations.at(-1)
  if (last === undefined) throw new Error('the archive is empty')
  const { parts, sections } = await objectsOf(archive, last, { at: Infinity })
  const objects = [...parts, ...sections.flatMap(({ pieces }) => pieces)]
  const [list, target] = [join(folder, 'keys'), join(folder, 'backup')]
  writeFileSync(
    list,
    objects.map(({ key }) => `${new URL(url).pathname.slice(1)}/${key}`).join('\n'),
  )
  samples.bytes.push(bytesOf(objects) / 1_048_576)
  const time = async (...args: string[]) => {
    await rest()
    return timeOf(() => node(...args)).finally(() => rmSync(target, { force: true }))
  }
  // It fills the store's cache for both.
  await time(downloader, list, target)
  samples.build.push(await time(cli, 'backup', target, '--from', url))
  samples.download.push(await time(downloader, list, target))
}

async function run(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const { hasSeaweed, startSeaweed } = await import('../support/seaweed.js')
  const skipped = hasSeaweed ? [] : [{ subject: 'SeaweedFS', reason: 'run .ci/install-tools' }]
  if (!hasSeaweed) return { rows: [], targets: [], skipped, notes: [] }
  const samples: Samples = {
    with: [],
    without: [],
    age: [],
    build: [],
    download: [],
    bytes: [],
    idle: [],
  }
  const plan = planOf(scale, signal, 3)
  for (let round = 0; round < plan.rounds; round += 1) {
    await withFolders(async (next) => {
      const [folder, url] = [next(), 's3://archive/bench']
      const { env, end, pid, requests } = await startSeaweed(folder)
      const trial = { ...plan, samples, requests, url }
      Object.assign(process.env, env)
      try {
        // A real store has processors of its own, so this one gets only those that are idle.
        execFileSync('chrt', ['--all-tasks', '--idle', '--pid', '0', `${pid}`])
        for (const each of round % 2 ? [url, undefined] : [undefined, url])
          await onStage((stage) => write(stage, { ...trial, url: each }))
        await restore(url, folder, trial)
      } finally {
        await end()
      }
    })
  }
  const row = (key: keyof Samples, [name, subject]: readonly [string, string]): Row => ({
    ...{ case: name, subject, unit: key === 'bytes' ? 'MiB' : 'ms' },
    ...summarize(samples[key]),
  })
  return {
    rows: [
      row('with', ['p99 of a write', 'with an archive']),
      row('without', ['p99 of a write', 'without']),
      row('age', ['age of the newest archived call', 'with an archive']),
      row('build', ['the latest state', 'hotpair backup --from']),
      row('download', ['the latest state', 'download']),
      row('bytes', ['the latest state', 'objects']),
    ],
    targets: [
      atMost('greatest age of the newest archived call, s', Math.max(...samples.age) / 1_000, 2),
      atMost(
        'p99 of a write / without an archive',
        median(samples.with) / median(samples.without),
        1.25,
      ),
      atMost('requests while idle', Math.max(...samples.idle), 0),
      atMost('backup / download', median(samples.build) / median(samples.download), 2),
    ],
    skipped,
    notes: [],
  }
}

export const archive: Benchmark = {
  name: 'archive',
  what: 'the lag and the cost of an archive, and a backup from it',
  run,
}
