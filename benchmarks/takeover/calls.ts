/**
 * What a client sees when the primary fails: beside Redis with Sentinel in `failover`, and beside
 * the least possible times in `floors`. No process is pinned.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { ServiceOptions } from 'hotpair/service'
import { type ServicePair, Stage } from '../service/stage.js'
import {
  atMost,
  type Benchmark,
  countOf,
  type Findings,
  joined,
  type Part,
  type Row,
  type Scale,
} from '../support/findings.js'
import { isInstalled } from '../support/machine.js'
import { Namespace } from '../support/namespace.js'
import { secret } from '../support/orders.js'
import { summarize } from '../support/statistics.js'

const sentinel = 'Sentinel at 100 ms, ioredis'
const [killed, frozen] = ['longest call at kill -9', 'longest call at SIGSTOP']
const [withTables, withInit] = ['hotpair, tables', 'hotpair, init']
const withoutDisk = 'hotpair, init, no arbiter or disk'
const lost = 'longest call at host loss, 10/30 ms'
const short = { heartbeatMs: 10, windowMs: 30 } satisfies Partial<ServiceOptions>
/** Time for a restarted member's warm-up, and for clients to reconnect to it. */
const settleMs = 1_500

interface Run {
  readonly scale: Scale
  readonly signal: AbortSignal
}

const warmUp = ({ isQuick }: Scale) => ({ count: isQuick ? 100 : 3_000, bytes: 256, depth: 1 })

/** Calls `fail` for the primary, restarts that member, and returns the result. */
async function failOver<Result>(
  pair: ServicePair,
  { scale, signal }: Run,
  fail: (victim: 'a' | 'b') => Promise<Result>,
): Promise<Result> {
  const victim = await pair.primary()
  await sleep(settleMs, undefined, { signal })
  await pair.client.ask('ping', warmUp(scale))
  const result = await fail(victim)
  await pair.members[victim].end()
  await pair.start(victim)
  return result
}

/** The pairs take turns. */
async function signalled(pairs: readonly ServicePair[], fault: string, count: number, run: Run) {
  const pauses = pairs.map((): number[] => [])
  for (let round = 0; round < countOf(run.scale, count, 1); round++) {
    for (const [index, pair] of pairs.entries()) {
      const fail = (victim: 'a' | 'b') =>
        pair.client.ask<number>('pause', { pid: pair.members[victim].pid, fault })
      pauses[index]?.push(await failOver(pair, run, fail))
      await pair.primary()
    }
  }
  return pauses
}

/**
 * The times from each kill to the client's first reply, and to the `exit` event in this process. The
 * pairs take turns.
 */
async function firstReplies(pairs: readonly ServicePair[], run: Run) {
  const kills = pairs.map((pair) => ({ pair, replies: [] as number[], exits: [] as number[] }))
  for (let round = 0; round < countOf(run.scale, 21, 1); round++) {
    for (const { pair, replies, exits } of kills) {
      await failOver(pair, run, async (victim) => {
        const { pid, ended } = pair.members[victim]
        const exitedAt = ended.then(() => process.hrtime.bigint())
        const [killedAt, repliedAt] = await pair.client.ask<[bigint, bigint]>('kill', pid)
        const since = (at: bigint) => Number(at - killedAt) / 1e6
        replies.push(since(repliedAt))
        exits.push(since(await exitedAt))
      })
      await pair.primary()
    }
  }
  return kills
}

/** With tables, and with `init`. */
async function ownPairs(stage: Stage): Promise<ServicePair[]> {
  return [await stage.deployedPair({}, { hasTables: true }), await stage.deployedPair()]
}

/** The primary's packets are dropped, and its process then stands still. */
function hostLosses(run: Run): Promise<number[]> {
  const measure = async (stage: Stage, namespace: Namespace) => {
    const pair = await stage.deployedPair(short)
    const fail = async (victim: 'a' | 'b') => {
      await pair.client.ask('startCalling', 2_000)
      namespace.disconnect(victim)
      pair.members[victim].signal('SIGSTOP')
      await sleep(10 * short.windowMs)
      const pause = await pair.client.ask<number>('stopCalling')
      await pair.members[victim].end()
      namespace.reconnect()
      return pause
    }
    const pauses: number[] = []
    while (pauses.length < countOf(run.scale, 15, 1)) pauses.push(await failOver(pair, run, fail))
    return pauses
  }
  return Namespace.use((namespace) => Stage.use((stage) => measure(stage, namespace), namespace))
}

async function sentinelPauses(fault: string, { scale, signal }: Run) {
  const pauses: number[] = []
  while (pauses.length < (scale.isQuick ? 1 : 5)) {
    signal.throwIfAborted()
    await Stage.use(async (stage) => {
      const redis = stage.redis()
      const ports = await redis.startSentinels(await redis.start())
      const client = await stage.child('client.js', ['sentinel', ports])
      await client.ask('ping', warmUp(scale))
      pauses.push(await client.ask<number>('pause', { pid: redis.pidOf('primary'), fault }))
    })
  }
  return pauses
}

function rowOf(name: string, subject: string, times: readonly number[]): Row {
  return { subject, case: name, unit: 'ms', ...summarize(times) }
}

async function longestCalls(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const run = { scale, signal }
  const rows: Row[] = []
  const add = (name: string, subject: string, pauses: readonly number[] = []) => {
    const row = rowOf(name, subject, pauses)
    rows.push(row)
    return row.p50
  }
  const hasRedis = isInstalled('redis-server')
  const kills = await Stage.use(async (stage) =>
    signalled([...(await ownPairs(stage)), await stage.pair({ secret })], 'SIGKILL', 15, run),
  )
  const tables = add(killed, withTables, kills[0])
  const [init, bare] = [add(killed, withInit, kills[1]), add(killed, withoutDisk, kills[2])]
  const targets = [atMost(`${killed}: deployed / no arbiter or disk`, init / bare, 1.3)]
  if (hasRedis) {
    const peer = add(killed, sentinel, await sentinelPauses('SIGKILL', run))
    targets.push(
      atMost(`${killed}, tables: % of Sentinel's`, (100 * tables) / peer, 0.4),
      atMost(`${killed}, init: % of Sentinel's`, (100 * init) / peer, 0.4),
    )
  }
  if (!scale.isQuick) {
    const stops = await Stage.use(async (stage) =>
      signalled(await ownPairs(stage), 'SIGSTOP', 5, run),
    )
    add(frozen, withTables, stops[0])
    add(frozen, withInit, stops[1])
    if (hasRedis) add(frozen, sentinel, await sentinelPauses('SIGSTOP', run))
  }
  const skipped = hasRedis ? [] : [{ subject: sentinel, reason: 'redis-server is not installed' }]
  return { rows, targets, skipped, notes: [] }
}

export const failover: Benchmark = {
  name: 'failover',
  what: 'the longest call when the primary is killed or frozen, beside Redis Sentinel',
  run: longestCalls,
}

type Kills = Awaited<ReturnType<typeof firstReplies>>[number]

function replyPart(subject: string, kills: Kills | undefined): Part {
  const reply = rowOf('first reply after kill -9', subject, kills?.replies ?? [])
  const exit = rowOf(reply.case, 'the parent seeing its exit', kills?.exits ?? [])
  return {
    rows: [reply, exit],
    targets: [atMost(`first reply: ${subject} / its exit`, reply.p50 / exit.p50, 2.5)],
  }
}

export const floors: Benchmark = {
  name: 'floors',
  what: 'a failover after kill -9 and after the loss of a host, beside the least possible times',
  async run(scale, signal) {
    const run = { scale, signal }
    const kills = await Stage.use(async (stage) => firstReplies(await ownPairs(stage), run))
    const { rows, targets } = joined(
      [withTables, withInit].map((subject, at) => replyPart(subject, kills[at])),
    )
    const reason = scale.isQuick ? 'a quick run has no timeouts' : Namespace.obstacle
    if (reason) return { rows, targets, skipped: [{ subject: lost, reason }], notes: [] }
    const loss = rowOf(lost, withInit, await hostLosses(run))
    const target = atMost('loss of a host at 10/30 ms / windowMs', loss.p50 / short.windowMs, 1.4)
    return { rows: [...rows, loss], targets: [...targets, target], skipped: [], notes: [] }
  },
}
