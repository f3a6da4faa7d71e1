/**
 * The processes that `commit` and `throughput` measure side by side: pairs, and plain programs on
 * the same processors.
 *
 * The near end of each runs on one processor, its far end on the other: both sides of a ratio then
 * pay for the same wake-ups.
 */

import { Child } from '../support/child.js'
import { twoProcessors } from '../support/machine.js'
import { controlPorts, onePort } from '../support/ports.js'
import { median } from '../support/statistics.js'
import { optionsOfMember } from '../support/storage.js'
import { Redis } from './redis.js'

const memberProgram = new URL('./member.js', import.meta.url)
const serverProgram = new URL('./plain-server.js', import.meta.url)
const clientProgram = new URL('./plain-client.js', import.meta.url)
const redisClientProgram = new URL('./redis-client.js', import.meta.url)

/** Runs of blocks end here: whatever happens, every process of them is ended. */
export class Subjects {
  readonly #children: Child[] = []
  #redis: Redis | undefined

  /** A pair, paired; resolves with its primary. */
  async pair(options: Readonly<Record<string, unknown>>): Promise<Child> {
    const [near, far] = twoProcessors()
    const { a, b } = await controlPorts()
    const members = { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}` }
    const common = { pair: 'bench', members, arbiter: 'none', ...options }
    const start = (member: string, processor: number) => {
      return this.#start(memberProgram, processor, [
        JSON.stringify(optionsOfMember(common, member)),
      ])
    }
    const primary = await start('a', near)
    await primary.ask('untilPrimary')
    const standby = await start('b', far)
    await standby.ask('paired')
    await primary.ask('paired')
    return primary
  }

  /** A plain client, connected to its server for each kind of work. */
  async plain({ isTls }: { readonly isTls: boolean }): Promise<Child> {
    const [near, far] = twoProcessors()
    const server = await this.#start(serverProgram, far, [])
    const client = await this.#start(clientProgram, near, [])
    for (const kind of ['echo', 'answer']) {
      const endpoint = { port: await onePort(), isTls }
      await server.ask(kind, endpoint)
      await client.ask(kind, endpoint)
    }
    return client
  }

  /** A client of a replicated Redis. The three processes may use both CPUs. */
  async redis(options?: Parameters<Redis['start']>[0]): Promise<Child> {
    this.#redis = new Redis()
    const port = await this.#redis.start(options)
    const client = await this.#start(redisClientProgram, undefined, [])
    await client.ask('connect', port)
    return client
  }

  async end(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.end()))
    await this.#redis?.end()
  }

  async #start(
    program: URL,
    processor: number | undefined,
    args: readonly string[],
  ): Promise<Child> {
    const child = await Child.start(program, { processor, args })
    this.#children.push(child)
    return child
  }
}

/** Calls `measure`, and ends every process that it has started. */
export async function withSubjects<Result>(
  measure: (subjects: Subjects) => Promise<Result>,
): Promise<Result> {
  const subjects = new Subjects()
  try {
    return await measure(subjects)
  } finally {
    await subjects.end()
  }
}

/** The median ratio of two subjects' results, compared block by block. */
export function pairedRatio(own: readonly number[], peer: readonly number[]): number {
  return median(own.map((value, block) => value / (peer[block] ?? Number.NaN)))
}
