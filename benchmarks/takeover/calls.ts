/**
 * The first rows of `takeover`: the longest call that a client sees when the primary fails, beside
 * Redis with Sentinel. No process is pinned.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { ServiceOptions } from 'hotpair/service'
import { deployed, type ServicePair, Stage, withoutDisk } from '../service/stage.js'
import { atMost, countOf, type Findings, type Row, type Scale } from '../support/findings.js'
import { isInstalled } from '../support/machine.js'
import { Namespace } from '../support/namespace.js'
import { secret } from '../support/orders.js'
import { summarize } from '../support/statistics.js'

const sentinel = 'Sentinel at 100 ms, ioredis'
const [killed, frozen] = ['longest call at kill -9', 'longest call at SIGSTOP']
const lost = 'longest call at host loss, 10/30 ms'
const short = { heartbeatMs: 10, windowMs: 30 } satisfies Partial<ServiceOptions>
/** Time for a restarted member's warm-up, and for clients to reconnect to it. */
const settleMs = 1_500

interface Run {
  readonly scale: Scale
  readonly signal: AbortSignal
}

const warmUp = ({ isQuick }: Scale) => ({ count: isQuick ? 100 : 3_000, bytes: 256, depth: 1 })

/** Calls `fail` for the primary, restarts that member, and returns the longest call. */
async function failOver(
  pair: ServicePair,
  { scale, signal }: Run,
  fail: (victim: 'a' | 'b') => Promise<number>,
): Promise<number> {
  const victim = await pair.primary()
  await sleep(settleMs, undefined, { signal })
  await pair.client.ask('ping', warmUp(scale))
  const pause = await fail(victim)
  await pair.members[victim].end()
  await pair.start(victim)
  return pause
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

export async function measureCalls(scale: Scale, signal: AbortSignal): Promise<Findings> {
  const run = { scale, signal }
  const rows: Row[] = []
  const add = (name: string, subject: string, pauses: readonly number[] = []) => {
    const row: Row = { subject, case: name, unit: 'ms', ...summarize(pauses) }
    rows.push(row)
    return row.p50
  }
  const hasRedis = isInstalled('redis-server')
  const obstacle = scale.isQuick ? 'a quick run has no timeouts' : Namespace.obstacle
  const kills = await Stage.use(async (stage) =>
    signalled([await stage.deployedPair(), await stage.pair({ secret })], 'SIGKILL', 15, run),
  )
  const [own, bare] = [add(killed, deployed, kills[0]), add(killed, withoutDisk, kills[1])]
  const targets = [atMost(`${killed}: deployed / no arbiter or disk`, own / bare, 1.3)]
  if (hasRedis) {
    const peer = add(killed, sentinel, await sentinelPauses('SIGKILL', run))
    targets.push(atMost(`${killed}, deployed: % of Sentinel's`, (100 * own) / peer, 0.4))
  }
  if (obstacle === undefined) {
    targets.push(atMost(`${lost}: p50, ms`, add(lost, deployed, await hostLosses(run)), 40))
  }
  if (!scale.isQuick) {
    const [stops] = await Stage.use(async (stage) =>
      signalled([await stage.deployedPair()], 'SIGSTOP', 5, run),
    )
    add(frozen, deployed, stops)
    if (hasRedis) add(frozen, sentinel, await sentinelPauses('SIGSTOP', run))
  }
  const skipped = [
    ...(hasRedis ? [] : [{ subject: sentinel, reason: 'redis-server is not installed' }]),
    ...(obstacle === undefined ? [] : [{ subject: lost, reason: obstacle }]),
  ]
  return { rows, targets, skipped, notes: [] }
}
