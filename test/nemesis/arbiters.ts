/**
 * Runs a real arbiter, `hotpair witness` or etcd, for one test run, with its own data folder. The
 * run can kill and restart it.
 */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { MemberOptions } from 'hotpair'

export type ArbiterKind = 'witness' | 'etcd'

export interface ArbiterPlace {
  readonly kind: ArbiterKind
  readonly pair: string
  readonly secret: string
  /** Where it listens, and where the members reach it. */
  readonly host: string
  readonly port: number
  /** A command prefix, for example to enter a network namespace. */
  readonly launch: readonly string[]
  /** Has its data, and loses its power with each kill. */
  readonly volume?: { readonly path: string; cutPower(): Promise<void> } | undefined
}

const program = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))
/** Generous, for a busy machine. */
const startTimeoutMs = 20_000
const children = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL')
})

/** Why this kind of arbiter is unavailable, or undefined if it is available. */
export function whyNoArbiter(kind: ArbiterKind): string | undefined {
  if (kind === 'witness') return undefined
  const { error } = spawnSync('etcd', ['--version'], { stdio: 'ignore' })
  return error === undefined ? undefined : 'etcd is not installed (Debian: etcd-server)'
}

export class RealArbiter {
  readonly #place: ArbiterPlace
  readonly #folder = mkdtempSync(join(tmpdir(), 'hp-arbiter-'))
  #child: ChildProcess | undefined

  private constructor(place: ArbiterPlace) {
    this.#place = place
  }

  static async open(place: ArbiterPlace): Promise<RealArbiter> {
    const arbiter = new RealArbiter(place)
    try {
      await arbiter.start()
      return arbiter
    } catch (error) {
      await arbiter.close()
      throw error
    }
  }

  /** The members' `arbiter` option. */
  get option(): MemberOptions<unknown>['arbiter'] {
    const { kind, host, port } = this.#place
    const address = `${host}:${port}`
    return kind === 'witness'
      ? { witness: { address } }
      : { etcd: { endpoints: `http://${address}` } }
  }

  /** Starts the arbiter with its stored data, and resolves when it listens. */
  async start(): Promise<void> {
    const { launch, kind } = this.#place
    const commandLine = kind === 'witness' ? this.#witness() : this.#etcd()
    const [command = '', ...args] = [...launch, ...commandLine]
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    this.#child = child
    children.add(child)
    child.once('exit', () => children.delete(child))
    let output = ''
    await new Promise<void>((resolve, reject) => {
      const guard = setTimeout(
        () => reject(new Error(`${kind} did not start: ${output}`)),
        startTimeoutMs,
      )
      const listen = (chunk: Buffer) => {
        output = `${output}${chunk}`.slice(-20_000)
        if (
          /"listening"|serving (insecure )?client (requests|traffic)|client requests on/i.test(
            output,
          )
        )
          resolve()
      }
      child.stdout.on('data', listen)
      child.stderr.on('data', listen)
      child.once('exit', () => reject(new Error(`${kind} has exited: ${output.slice(-2_000)}`)))
      child.once('error', reject)
      child.once('exit', () => clearTimeout(guard))
    })
  }

  /** Sends SIGKILL and waits for the exit. */
  async kill(): Promise<void> {
    const child = this.#child
    this.#child = undefined
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    child.kill('SIGKILL')
    await once(child, 'exit')
    await this.#place.volume?.cutPower()
  }

  /** Kills the arbiter and deletes its data. */
  async close(): Promise<void> {
    await this.kill()
    rmSync(this.#folder, { recursive: true, force: true })
  }

  get #dataFolder(): string {
    return this.#place.volume?.path ?? this.#folder
  }

  #witness(): readonly string[] {
    const { pair, secret, host, port } = this.#place
    const config = join(this.#folder, 'witness.json')
    const folder = join(this.#dataFolder, 'records')
    const listen = `${host}:${port}`
    writeFileSync(config, JSON.stringify({ listen, folder, pairs: { [pair]: { secret } } }))
    return [process.execPath, program, 'witness', '--config', config]
  }

  #etcd(): readonly string[] {
    const { host, port } = this.#place
    const url = `http://${host}:${port}`
    const peer = `http://127.0.0.1:${port + 1}`
    return [
      'etcd',
      `--data-dir=${this.#dataFolder}/data`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=default=${peer}`,
      '--logger=zap',
      '--log-outputs=stderr',
    ]
  }
}
