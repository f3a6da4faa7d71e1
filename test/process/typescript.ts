/** Runs a TypeScript module through the processes that import it. */

import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { ids, type ProcessPair } from '../support/process-pair.js'
import { hotpair } from '../support/processes.js'
import { eventually } from '../support/timing.js'
import { compactSoon, createStored, highest } from './stored-app.js'

/** A busy machine delays a loader's start, and the compaction process with its low priority. */
const slowly = { timeoutMs: 120_000 }

/** Makes the pair's program import a TypeScript file that ends with `extra`, and returns that file. */
export function useTypeScript(pair: ProcessPair, extra = ''): string {
  const source = `export * from ${JSON.stringify(pair.module)}\nexport const fee: number = 1\n`
  pair.module = pair.write('main.mts', "export * from './inner.mts'\nexport type Fee = number\n")
  return pair.write('inner.mts', source + extra)
}

export async function assertRunsTypeScript(
  t: Test,
  env: NodeJS.ProcessEnv = {},
  extra = '',
): Promise<void> {
  const pair = await createStored(t, 'interval', compactSoon)
  const inner = useTypeScript(pair, extra)
  const storageFaults = () =>
    pair.lines('fault').filter(({ error }) => error.code === 'ERR_HOTPAIR_STORAGE')
  for (const id of ids) pair.start(id, { env })
  await pair.untilPaired(slowly)
  await eventually(() => highest(pair, 'compactions') > 0, 'a snapshot was built', slowly)
  t.same(storageFaults(), [], 'by the compaction process')

  appendFileSync(inner, '\n// Version 2.\n')
  await eventually(() => storageFaults().length > 0, 'the next one is refused', slowly)
  t.match(storageFaults()[0].error.message, `${inner} has changed`)
  await pair.kill(ids, 'SIGTERM')
  const replay = await hotpair(
    t,
    ['replay', join(pair.diskOf('a'), 'storage'), '--app', pair.module],
    env,
  )
  t.hasStrict(replay, { code: 0, err: '' })
}
