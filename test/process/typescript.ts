/** Runs a TypeScript module through the processes that import it. */

import { appendFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { eventually } from '../member/support.js'
import { hotpair } from '../support/processes.js'
import { ids, StoredPair } from './stored-app.js'

/** A busy machine delays a loader's start, and the compaction process with its low priority. */
const patienceMs = 120_000

/** Makes the pair's program import a TypeScript file that ends with `extra`, and returns that file. */
export function useTypeScript(pair: StoredPair, extra = ''): string {
  const inner = join(pair.root, 'inner.mts')
  const source = `export * from ${JSON.stringify(pair.program)}\nexport const fee: number = 1\n`
  writeFileSync(inner, source + extra)
  pair.program = join(pair.root, 'main.mts')
  writeFileSync(pair.program, "export * from './inner.mts'\nexport type Fee = number\n")
  return inner
}

export async function assertRunsTypeScript(
  t: Test,
  env: NodeJS.ProcessEnv = {},
  extra = '',
): Promise<void> {
  const pair = await StoredPair.create(t, 'interval')
  const inner = useTypeScript(pair, extra)
  const storageFaults = () =>
    pair.lines.fault.filter(({ error }) => error.code === 'ERR_HOTPAIR_STORAGE')
  for (const id of ids) pair.start(id, env)
  const isPaired = () => pair.lines.role.some(({ role }) => role === 'standby')
  await eventually(isPaired, 'the members are paired', patienceMs)
  await eventually(() => pair.highest('compactions') > 0, 'a snapshot was built', patienceMs)
  t.same(storageFaults(), [], 'by the compaction process')

  appendFileSync(inner, '\n// Version 2.\n')
  await eventually(() => storageFaults().length > 0, 'the next one is refused', patienceMs)
  t.match(storageFaults()[0].error.message, `${inner} has changed`)
  await pair.stop('SIGTERM')
  const replay = await hotpair(t, ['replay', join(pair.root, 'a'), '--app', pair.program], env)
  t.hasStrict(replay, { code: 0, err: '' })
}
