/** Requests per second from many connections, with the subjects alternating in blocks. */

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { pairedRatio } from '../data/subjects.js'
import { isOwn, type Subject } from '../deployed/subjects.js'
import { totalCpuMs } from '../support/cpu.js'
import {
  atLeast,
  type CpuRow,
  countOf,
  type Part,
  type Row,
  type Scale,
} from '../support/findings.js'
import { defaultEntries } from '../support/orders.js'
import { summarize } from '../support/statistics.js'
import { figure } from '../support/table.js'

const warmUpSeconds = [2, 2, 4]
const roles = ['client', 'primary', 'standby'] as const

export interface Loaded {
  readonly name: string
  readonly pids: Partial<Subject['pids']>
  /** Connections that stay open would take time from the other subjects. */
  setConnected?(isConnected: boolean): Promise<unknown>
  /** Returns the rate. */
  run(seconds: number): Promise<number>
}

interface Comparison {
  readonly what: string
  readonly services: readonly Loaded[]
  /** Each with the least ratio to it that meets the target. */
  readonly peers: readonly (Loaded & { readonly bound: number })[]
}

export interface Rates extends Part {
  readonly cpu: CpuRow[]
}

async function inBlock({ setConnected }: Loaded, run: () => Promise<unknown>): Promise<void> {
  await setConnected?.(true)
  await run()
  await setConnected?.(false)
}

export async function compareRates(
  { what, services, peers }: Comparison,
  scale: Scale,
  signal: AbortSignal,
): Promise<Rates> {
  const all = services.concat(peers).map((subject) => {
    return { ...subject, rates: [] as number[], cpuMs: roles.map(() => 0) }
  })
  for (const each of scale.isQuick ? [] : all) {
    // V8 discards optimized code when the first connections close.
    for (const seconds of warmUpSeconds) await inBlock(each, () => each.run(seconds))
  }
  const seconds = scale.isQuick ? 1 : 2
  const order = [...all]
  for (let round = 0; round < countOf(scale, 5, 1); round++) {
    for (const each of order.reverse()) {
      signal.throwIfAborted()
      const addCpu = (sign: number) => {
        each.cpuMs = roles.map((role, at) => {
          const pid = each.pids?.[role]
          return (each.cpuMs[at] ?? 0) + (pid ? sign * totalCpuMs(pid) : 0)
        })
      }
      await inBlock(each, async () => {
        if (each.setConnected) await each.run(0.5)
        addCpu(-1)
        each.rates.push(await each.run(seconds))
        addCpu(1)
      })
    }
  }
  const ratesOf = (wanted: string) => all.find(({ name }) => name === wanted)?.rates ?? []
  return {
    rows: all.map(
      ({ name, rates }): Row => ({ subject: name, case: what, unit: '/s', ...summarize(rates) }),
    ),
    targets: all
      .filter(({ name }) => isOwn(name))
      .flatMap(({ name, rates }) =>
        peers.map((peer) =>
          atLeast(
            `${what}: ${name} / ${peer.name}`,
            pairedRatio(rates, ratesOf(peer.name)),
            peer.bound,
          ),
        ),
      ),
    cpu: all.map(({ name, rates, cpuMs }) => {
      const calls = seconds * rates.reduce((sum, rate) => sum + rate)
      const times = cpuMs.map((ms) => (ms ? figure((1_000 * ms) / calls) : ''))
      return { case: what, subject: name, times }
    }),
  }
}

const anyNumber = `math.random(${defaultEntries})`
const requests = {
  commands: `wrk.format('POST', '/commands/pay', { ['Content-Type'] = 'application/json' },
    string.format('{"from":"account:%d","to":"account:%d","amount":250}', ${anyNumber}, ${anyNumber}))`,
  queries: `wrk.format('GET', '/queries/get?args=%22order:' .. ${anyNumber} .. '%22')`,
}

/** Writes a script into `folder`. The result loads an address from 64 connections. */
export function wrkOf(
  kind: keyof typeof requests,
  folder: string,
): (address: string) => Loaded['run'] {
  const script = join(folder, `${kind}.lua`)
  writeFileSync(script, `function request() return ${requests[kind]} end`)
  return (address) => async (seconds) => {
    const flags = ['-t1', '-c64', `-d${seconds}`, '-s', script, `http://${address}`]
    const { stdout } = await promisify(execFile)('wrk', flags)
    if (/Non-2xx|Socket errors/.test(stdout)) throw new Error(`requests have failed:\n${stdout}`)
    return Number(/Requests\/sec:\s*(\S+)/.exec(stdout)?.[1])
  }
}
