/** A pair with tables and a Redis with a replica, behind the steps that both are measured by. */

import { readFileSync, rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis as Connection } from 'ioredis'
import type { Stage } from '../service/stage.js'
import type { Child } from '../support/child.js'

export interface Subject {
  readonly client: Child
  /** Takes `ms`, in which both members compact. */
  compactWithin(ms: number): Promise<{ readonly compactions: number; readonly roleChanges: number }>
  /** Of the larger member, since its start. */
  peakMiB(): Promise<number>
  /** Kills both. Returns the milliseconds from their start until a write is possible. */
  restart(): Promise<number>
  /** Kills the standby and empties its disk. Returns a client that can write without it. */
  dropStandby(): Promise<Child>
  /** Resolves once it is in sync. */
  startStandby(): Promise<unknown>
  size(): Promise<number>
}

const ids = ['a', 'b'] as const

export async function timeOf(run: () => Promise<unknown>): Promise<number> {
  const began = performance.now()
  await run()
  return performance.now() - began
}

function peakResidentMiB(pid: number | undefined): number {
  return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1_024
}

export async function openPair(stage: Stage): Promise<Subject> {
  const { members, client, primary, start, folderOf, endpoints } = await stage.deployedPair()
  const counts = () =>
    Promise.all(ids.map((id) => members[id].ask<Record<string, number>>('counts')))
  let standby: 'a' | 'b' = 'b'
  return {
    client,
    async compactWithin(ms) {
      const [before, after] = [await counts(), await sleep(ms).then(counts)]
      const added = (key: string) =>
        after.map((each, at) => (each[key] ?? 0) - (before[at]?.[key] ?? 0))
      return {
        compactions: Math.min(...added('compactions')),
        roleChanges: Math.max(...added('roleChanges')),
      }
    },
    peakMiB: async () => Math.max(...ids.map((id) => peakResidentMiB(members[id].pid))),
    async restart() {
      await Promise.all(ids.map((id) => members[id].end()))
      const ms = await timeOf(async () => {
        await Promise.all(ids.map((id) => start(id)))
        await client.ask('hotpair', endpoints)
        await client.ask('set')
      })
      await primary()
      return ms
    },
    async dropStandby() {
      standby = (await primary()) === 'a' ? 'b' : 'a'
      await members[standby].end()
      rmSync(folderOf(standby), { recursive: true })
      await client.ask('set')
      return client
    },
    startStandby: () => start(standby).then(primary),
    size: () => client.ask('size'),
  }
}

export async function openRedis(stage: Stage): Promise<Subject> {
  const redis = stage.redis()
  const port = await redis.start({ isDurable: true, fsync: 'everysec' })
  const connect = (replicas: number) => stage.child('client.js', ['redis', { port, replicas }])
  const roles = ['primary', 'replica'] as const
  const ask = (role: (typeof roles)[number], command: string) => {
    const connection = new Connection(redis.ports[role], '127.0.0.1')
    return connection.call(command).finally(() => connection.disconnect())
  }
  const info = async (role: (typeof roles)[number], name: string) =>
    Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(String(await ask(role, 'INFO')))?.[1])
  const untilRewritten = async () => {
    for (const role of roles) while (await info(role, 'aof_rewrite_in_progress')) await sleep(100)
  }
  const [client, soloClient] = [await connect(1), await connect(0)]
  return {
    client,
    // By itself, it would wait until its file has doubled.
    async compactWithin(ms) {
      await untilRewritten()
      const before = await info('primary', 'aof_rewrites')
      for (const role of roles.toReversed())
        await sleep(ms / 3).then(() => ask(role, 'BGREWRITEAOF'))
      await sleep(ms / 3).then(untilRewritten)
      return { compactions: (await info('primary', 'aof_rewrites')) - before, roleChanges: 0 }
    },
    async peakMiB() {
      const peaks = roles.map(
        async (role) =>
          peakResidentMiB(redis.pidOf(role)) + (await info(role, 'aof_last_cow_size')) / 2 ** 20,
      )
      return Math.max(...(await Promise.all(peaks)))
    },
    async restart() {
      await Promise.all(roles.map((role) => redis.kill(role)))
      const [ms] = await Promise.all([
        timeOf(() => redis.startAs('primary')),
        redis.startAs('replica'),
      ])
      await untilRewritten()
      return ms
    },
    async dropStandby() {
      await untilRewritten()
      await redis.kill('replica', { losesDisk: true })
      return soloClient
    },
    startStandby: () => redis.startAs('replica'),
    size: () =>
      untilRewritten()
        .then(() => ask('primary', 'DBSIZE'))
        .then(Number),
  }
}
