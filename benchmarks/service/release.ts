/** `release`: a deployed service on this build and on the last release, in alternating blocks. */

import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { pairedRatio } from '../data/subjects.js'
import { atLeast, type Benchmark, type Row, type Scale } from '../support/findings.js'
import { untilIdle } from '../support/machine.js'
import { median, summarize } from '../support/statistics.js'
import { withFolders } from '../support/storage.js'
import { Stage } from './stage.js'

const version = '0.3.0'
const root = fileURLToPath(new URL('../../..', import.meta.url))
const load = { bytes: 256, depth: 1_024 }

interface Subject {
  readonly name: string
  readonly base: string
  /** One value for each block. */
  readonly rates: number[]
  readonly times: number[]
}

/** Returns the `Stage.base` of a copy of the benchmarks that imports the release. */
function installRelease(folder: string): string {
  const modules = join(folder, 'node_modules')
  mkdirSync(modules, { recursive: true })
  const kept = join(root, 'test/kept')
  for (const archive of readdirSync(kept).filter((name) => name.startsWith(`hotpair-${version}`))) {
    execFileSync('tar', ['-xf', join(kept, archive), '-C', modules])
  }
  for (const name of ['node-gyp-build', '@msgpack', 'jsonc-parser', 'ioredis']) {
    symlinkSync(join(root, 'node_modules', name), join(modules, name))
  }
  cpSync(join(root, 'build-dev/benchmarks'), folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  return pathToFileURL(join(folder, 'service/')).href
}

/** Each round has new processes, because the speed of one depends on what V8 has optimized. */
async function round(
  stage: Stage,
  subjects: readonly Subject[],
  { isQuick }: Scale,
  signal: AbortSignal,
): Promise<void> {
  const running = []
  for (const subject of subjects) {
    stage.base = subject.base
    running.push({ ...subject, client: (await stage.deployedPair()).client })
  }
  for (let block = isQuick ? 0 : -1; block < (isQuick ? 1 : 6); block++) {
    for (const { client, rates, times } of running.reverse()) {
      signal.throwIfAborted()
      const rate = await client.ask<number>('stream', { ...load, count: isQuick ? 5_000 : 200_000 })
      // A compaction process may still be running.
      if (!isQuick) await untilIdle()
      const calls = await client.ask<Float64Array>('ping', { ...load, count: 4_000 })
      if (block < 0) continue
      rates.push(rate)
      times.push(median(calls))
    }
  }
}

export const release: Benchmark = {
  name: 'release',
  what: `a deployed service, beside the same on release ${version}`,
  run: (scale, signal) =>
    withFolders(async (nextFolder) => {
      if (process.arch !== 'x64') {
        const skipped = [{ subject: version, reason: 'its build is kept for x64 alone' }]
        return { rows: [], targets: [], skipped, notes: [] }
      }
      const own: Subject = { name: 'hotpair', base: import.meta.url, rates: [], times: [] }
      const base = installRelease(nextFolder())
      const former: Subject = { name: `hotpair ${version}`, base, rates: [], times: [] }
      const subjects = [own, former]
      for (let left = scale.isQuick ? 1 : (scale.n ?? 6); left > 0; left--) {
        await Stage.use((stage) => round(stage, subjects, scale, signal))
      }
      const rows = subjects.flatMap(({ name: subject, rates, times }): Row[] => [
        { subject, case: '1,024 outstanding', unit: '/s', ...summarize(rates) },
        { subject, case: 'one call, median of each block', unit: 'µs', ...summarize(times) },
      ])
      const ratio = pairedRatio(own.rates, former.rates)
      const targets = [atLeast(`pipelined: hotpair / ${version}`, ratio, 0.95)]
      return { rows, targets, skipped: [], notes: [] }
    }),
}
