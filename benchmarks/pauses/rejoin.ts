/**
 * `rejoin`: the deployed pair (`joins.ts`), and then one without storage: the longest gap between its
 * outputs while a restarted standby joins, at 1,000 inputs per second. The floor is one `v8.serialize` of the same state in the same process.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import {
  atMost,
  type Benchmark,
  countOf,
  type Findings,
  type Row,
  type Scale,
} from '../support/findings.js'
import { entriesFor } from '../support/orders.js'
import { median, summarize } from '../support/statistics.js'
import { withPair } from '../takeover/stage.js'
import { monotonicMs } from '../takeover/world.js'
import { measureDeployedJoins } from './joins.js'

const restMs = 500

interface Joins {
  readonly megabytes: number
  readonly gapMs: number[]
  readonly serializeMs: number[]
  readonly joinMs: number[]
  /** `hung` verdicts, and takeovers, on either member. */
  falseAlarms: number
}

function measureJoins(
  megabytes: number,
  count: number,
  signal: AbortSignal,
): Promise<Joins & { readonly rows: readonly Row[] }> {
  return withPair({ rate: 1_000, entries: entriesFor(megabytes) }, async (pair, world) => {
    const joins: Joins = { megabytes, gapMs: [], serializeMs: [], joinMs: [], falseAlarms: 0 }
    const alarms = () => (pair.verdicts.get('hung') ?? 0) + pair.takeovers
    while (joins.gapMs.length < count) {
      const { primary, standby } = pair
      joins.falseAlarms += standby.report.verdicts['hung'] ?? 0
      await standby.child.end()
      await sleep(restMs, undefined, { signal })
      joins.serializeMs.push((await primary.child.ask<{ tookMs: number }>('serialize')).tookMs)
      await sleep(restMs, undefined, { signal })
      world.takeLongestSilence()
      const began = monotonicMs()
      await pair.restart(standby)
      await pair.untilPaired()
      joins.joinMs.push(monotonicMs() - began)
      await sleep(restMs, undefined, { signal })
      joins.gapMs.push(world.takeLongestSilence())
    }
    joins.falseAlarms += alarms()
    return { ...joins, rows: rowsOf(joins) }
  })
}

function rowsOf({ megabytes, gapMs, serializeMs, joinMs }: Joins): Row[] {
  return Object.entries({
    'hotpair: longest output gap': gapMs,
    'one v8.serialize': serializeMs,
    'hotpair: restart to paired': joinMs,
  }).map(([subject, values]) => {
    return { case: `${megabytes} MB`, subject, unit: 'ms', ...summarize(values) }
  })
}

async function run(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const deployed = await measureDeployedJoins(scale, signal)
  const joins = await measureJoins(scale.isQuick ? 1 : 37, countOf(scale, 3, 1), signal)
  const name = `no storage, ${joins.megabytes} MB`
  const ratio = median(joins.gapMs) / median(joins.serializeMs)
  const targets = [
    ...deployed.targets,
    atMost(`${name}: output gap / v8.serialize`, ratio, 1.2),
    atMost(`${name}: false hung verdicts and takeovers`, joins.falseAlarms, 0),
  ]
  const rows = [...deployed.rows, ...joins.rows.map((row) => ({ ...row, case: name }))]
  return { rows, targets, skipped: [], notes: [] }
}

export const rejoin: Benchmark = {
  name: 'rejoin',
  what: "the primary's pause while a standby receives a large plain state",
  run,
}
