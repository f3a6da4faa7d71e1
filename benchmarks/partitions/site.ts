/**
 * A partitioned deployment on one machine, for benchmarks and tests. Each host is a `hotpair run`
 * with a loopback address, a working directory and a copy of the partitions file of its own.
 */

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../examples/demo/ports.js'

const cli = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))
const timeoutMs = 90_000

/** The process groups of all hosts, which no signal to this process reaches. */
const groups = new Set<number>()
process.on('exit', () => {
  for (const pid of groups) killGroup(pid)
})

function killGroup(pid: number): void {
  groups.delete(pid)
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // Its last process has ended.
  }
}

export interface Host {
  readonly child: ChildProcess
  /** Resolves with the exit code. */
  readonly ended: Promise<unknown>
  /** The end of its standard output and error. */
  log: string
}

/** The part of `hotpair status --json` that is used here. */
export interface SiteStatus {
  readonly state: string
  readonly partitions: readonly {
    readonly state: string
    readonly outlook?: { readonly ruler?: string }
  }[]
}

export class Site {
  readonly hosts: Map<string, Host> = new Map()
  readonly folder: string = mkdtempSync(join(tmpdir(), 'hotpair-site-'))
  /** What `start` and `reload` write to a host's file. */
  file: Readonly<Record<string, unknown>>
  readonly #module: string

  /** The hosts are h1 to h3, and h4 is spare. */
  static async create(
    module: URL,
    settings: Readonly<Record<string, unknown>> & { readonly partitions: number },
  ): Promise<Site> {
    return new Site(fileURLToPath(module), {
      name: 'site',
      hosts: { h1: '127.0.0.11', h2: '127.0.0.12', h3: '127.0.0.13' },
      spareHosts: { h4: '127.0.0.14' },
      port: await freePorts(4 * settings.partitions, []),
      arbiter: 'none',
      processes: 1,
      ...settings,
    })
  }

  private constructor(module: string, file: Site['file']) {
    this.#module = module
    this.file = file
  }

  start(...names: readonly string[]): void {
    for (const name of names) {
      const args = [cli, 'run', this.#module, '--config', this.#write(name), '--host', name]
      const child = spawn(process.execPath, args, { cwd: join(this.folder, name), detached: true })
      const host: Host = { child, ended: once(child, 'close').then(([code]) => code), log: '' }
      for (const stream of [child.stdout, child.stderr]) {
        stream.on('data', (text) => {
          host.log = `${host.log}${text}`.slice(-100_000)
        })
      }
      if (child.pid !== undefined) groups.add(child.pid)
      this.hosts.set(name, host)
    }
  }

  reload(...names: readonly string[]): void {
    for (const name of names) {
      this.#write(name)
      this.hosts.get(name)?.child.kill('SIGHUP')
    }
  }

  /** Ends all processes of these hosts at once. */
  async kill(...names: readonly string[]): Promise<void> {
    const hosts = names.flatMap((name) => this.hosts.get(name) ?? [])
    for (const { child } of hosts) if (child.pid && groups.has(child.pid)) killGroup(child.pid)
    await Promise.all(hosts.map(({ ended }) => ended))
  }

  /** The supervisor of a host, then its workers. */
  pids(name: string): readonly number[] {
    const pid = this.hosts.get(name)?.child.pid ?? 0
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')
    return [pid, ...children.split(' ').filter(Boolean).map(Number)]
  }

  /** Runs a command on an operator's machine. */
  command(...args: readonly string[]): Promise<{ code: unknown; out: string; err: string }> {
    const all = [cli, ...args, '--config', this.#write('operator')]
    return new Promise((resolve) => {
      execFile(process.execPath, all, { maxBuffer: 2 ** 28 }, (error, out, err) =>
        resolve({ code: error?.code ?? 0, out, err }),
      )
    })
  }

  /** Follows `hotpair status --watch` until `holds`. */
  async until(what: string, holds: (status: SiteStatus) => boolean): Promise<SiteStatus> {
    const args = [cli, 'status', '--watch', '--json', '--config', this.#write('operator')]
    const watch = spawn(process.execPath, args, { timeout: timeoutMs })
    try {
      for await (const line of createInterface(watch.stdout)) {
        const status: SiteStatus = JSON.parse(line)
        if (holds(status)) return status
      }
    } finally {
      watch.kill()
    }
    const logs = Array.from(this.hosts, ([name, { log }]) => `${name}:\n${log.slice(-3_000)}`)
    const { out, err } = await this.command('status')
    throw new Error([`timeout until ${what}`, out, err, ...logs].join('\n'))
  }

  /** Resolves when every partition can fail over, and its member `a` is primary. */
  untilBalanced(): Promise<SiteStatus> {
    return this.until(
      'all partitions are paired with a as primary',
      ({ state, partitions }) =>
        state === 'ok' && partitions.every(({ outlook }) => outlook?.ruler === 'a'),
    )
  }

  async close(): Promise<void> {
    await this.kill(...this.hosts.keys())
    await rm(this.folder, { recursive: true, force: true, maxRetries: 5 })
  }

  #write(name: string): string {
    const path = join(this.folder, name, 'partitions.json')
    mkdirSync(join(this.folder, name), { recursive: true })
    writeFileSync(path, JSON.stringify(this.file))
    return path
  }
}
