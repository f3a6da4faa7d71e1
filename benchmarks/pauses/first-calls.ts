/** A steady load from its first call on: a deployed service with tables, beside deployed Redis. */

import { setTimeout as sleep } from 'node:timers/promises'
import { missingForRedis, names } from '../deployed/subjects.js'
import type { Stage } from '../service/stage.js'
import type { Child } from '../support/child.js'
import { atMost, type Findings, type Row, type Scale } from '../support/findings.js'
import { percentile, summarize } from '../support/statistics.js'
import { perSecond } from '../switchover/calls.js'
import { onStage } from '../tables/plan.js'

async function openRedis(stage: Stage): Promise<Child> {
  const port = await stage.redis().start({ isDurable: true, fsync: 'everysec', hasTls: true })
  return await stage.child('client.js', ['redis', { port, replicas: 1 }])
}

async function openPair(stage: Stage): Promise<Child> {
  return (await stage.deployedPair({}, { hasIndex: true })).client
}

export async function firstCalls(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const [rows, idleSeconds, seconds] = scale.isQuick ? [1_000, 0, 0.5] : [100_000, 3, 90]
  const wait = (length: number) => sleep(1_000 * length, undefined, { signal })
  const measure = (subject: string, open: (stage: Stage) => Promise<Child>) =>
    onStage(async (stage): Promise<Row & { readonly p999: number }> => {
      const client = await open(stage)
      await client.ask('fill', rows)
      await wait(idleSeconds)
      await client.ask('start', { rows, perSecond, isFromDue: true })
      await wait(scale.seconds ?? seconds)
      const times = (await client.ask<Float64Array>('stop')).sort()
      const p999 = percentile(times, 0.999)
      return { subject, case: 'from the first call', unit: 'ms', ...summarize(times), p999 }
    })
  const own = await measure(names.tables, openPair)
  const reason = missingForRedis()
  if (reason)
    return { rows: [own], targets: [], skipped: [{ subject: 'Redis', reason }], notes: [] }
  const peer = await measure(names.deployedRedis, openRedis)
  const target = atMost(
    `${own.case}, p99.9: ${own.subject} / ${peer.subject}`,
    own.p999 / peer.p999,
    1,
  )
  return { rows: [own, peer], targets: [target], skipped: [], notes: [] }
}
