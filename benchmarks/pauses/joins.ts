/**
 * The first rows of `rejoin`: the longest call that a client of the deployed pair sees while the
 * standby joins. The floor is one `v8.serialize` of the same state on the primary.
 */

import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { Stage } from '../service/stage.js'
import { atMost, type Findings, type Row, type Scale } from '../support/findings.js'
import { median, summarize } from '../support/statistics.js'

const callsPerSecond = 5_000
const restMs = 1_000
const cutOverMs = 60_000

const subjects = {
  undisturbed: 'longest call: no join',
  own: 'longest call: own disk joins',
  empty: 'longest call: empty disk joins',
  version: 'longest call: new version joins',
  cutOver: 'longest call: cut-over to other answers',
  serialize: 'one v8.serialize',
  emptyJoin: 'restart to paired: empty disk',
  versionJoin: 'restart to paired: new version',
} as const

type Samples = Record<keyof typeof subjects, number[]>

async function measure(stage: Stage, entries: number, count: number, signal: AbortSignal) {
  const samples: Samples = {
    ...{ undisturbed: [], own: [], empty: [], version: [], cutOver: [] },
    ...{ serialize: [], emptyJoin: [], versionJoin: [] },
  }
  const { members, client, primary, start, folderOf } = await stage.deployedPair({}, { entries })
  // The other cases would take many minutes with the largest state.
  const isFull = entries <= 1_000_000
  const rest = () => sleep(restMs, undefined, { signal })
  const leader = await primary()
  const joiner = leader === 'a' ? 'b' : 'a'
  const longestCall = async (during: () => Promise<unknown>) => {
    await client.ask('startCalling', callsPerSecond)
    await during()
    await rest()
    return await client.ask<number>('stopCalling')
  }
  const join = async (version: string, isEmpty: boolean, times: number[] = []) => {
    await members[joiner].end()
    if (isEmpty) rmSync(folderOf(joiner), { recursive: true })
    await rest()
    return await longestCall(async () => {
      const began = performance.now()
      await start(joiner, { entries, version })
      await primary()
      times.push(performance.now() - began)
    })
  }
  await longestCall(rest)
  for (let round = 0; round < count; round++) {
    samples.undisturbed.push(await longestCall(rest))
    samples.empty.push(await join('1', true, samples.emptyJoin))
    if (isFull) samples.own.push(await join('1', false))
  }
  for (let round = 0; round < count; round++) {
    samples.version.push(await join(`${round + 2}`, false, samples.versionJoin))
  }
  await members[joiner].end()
  await rest()
  while (samples.serialize.length < count)
    samples.serialize.push(await members[leader].ask('serialize'))
  if (!isFull) return samples
  await client.ask('startCalling', callsPerSecond)
  await start(joiner, { entries, version: 'other', reply: 'done' })
  await members[joiner].ask('differs')
  await client.ask('stopCalling')
  await client.ask('startCalling', callsPerSecond / 10)
  await members[leader].ask('switchover', cutOverMs)
  samples.cutOver.push(await client.ask('stopCalling'))
  return samples
}

export async function measureDeployedJoins(
  scale: Scale,
  signal: AbortSignal,
): Promise<Pick<Findings, 'rows' | 'targets'>> {
  const sizes: readonly (readonly [entries: number, count: number])[] = scale.isQuick
    ? [[20_000, 1]]
    : [
        [1_000_000, scale.n ?? 3],
        [10_000_000, 1],
      ]
  const parts = []
  for (const [entries, count] of sizes) {
    const samples = await Stage.use((stage) => measure(stage, entries, count, signal))
    const name = `deployed, ${entries.toLocaleString('en-US')} entries`
    const rows = Object.entries(subjects).flatMap(([key, subject]): Row[] => {
      const values = samples[key as keyof Samples]
      return values.length === 0 ? [] : [{ case: name, subject, unit: 'ms', ...summarize(values) }]
    })
    const target = (what: string, values: readonly number[]) =>
      atMost(`${name}: ${what} / v8.serialize`, median(values) / median(samples.serialize), 0.1)
    parts.push({
      rows,
      targets: [target('empty disk', samples.empty), target('new version', samples.version)],
    })
  }
  return { rows: parts.flatMap(({ rows }) => rows), targets: parts.flatMap((part) => part.targets) }
}
