/** Two `hotpair run` processes and a witness on loopback. They and their folder end with this process. */

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { MemberId } from 'hotpair'
import { freePorts } from '../demo/ports.js'
import { until } from '../demo/until.js'

export type Release = 'first' | 'second'
export type Roles = readonly [primary: MemberId, standby: MemberId]

const cli = fileURLToPath(new URL('cli/main.js', import.meta.resolve('hotpair')))
const folder = mkdtempSync(join(tmpdir(), 'hotpair-flights-'))
const port = await freePorts(9, [])
const witness = `127.0.0.1:${port + 8}`
const addresses = (at: number) => ({ a: `127.0.0.1:${at}`, b: `127.0.0.1:${at + 4}` })
const [members, listen, operator] = [addresses(port), addresses(port + 2), addresses(port + 3)]
/** With a secret, the members use TLS. */
const secret = randomBytes(32).toString('hex')
const running = new Map<string, ChildProcess>()

export const endpoints = [listen.a, listen.b]

process.on('exit', () => {
  for (const child of running.values()) child.kill('SIGKILL')
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

function hotpair(name: string, args: readonly string[], settings: object): void {
  writeFileSync(join(folder, `${name}.json`), JSON.stringify(settings), { mode: 0o600 })
  const child = spawn(process.execPath, [cli, ...args, '--config', `${name}.json`], {
    cwd: folder,
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  running.set(name, child)
  child.on('exit', (code, signal) => {
    if (code || !child.killed) throw new Error(`${name} has ended with ${code ?? signal}`)
  })
}

export function startWitness(): void {
  const pairs = { flights: { secret } }
  hotpair('witness', ['witness'], { listen: witness, folder: join(folder, 'witness'), pairs })
}

/** Resolves when the member is ready. */
export function start(member: MemberId, release: Release): Promise<void> {
  const module = fileURLToPath(new URL(`${release}.js`, import.meta.url))
  hotpair(member, ['run', module, '--quiet'], {
    pair: 'flights',
    member,
    members,
    secret,
    arbiter: { witness: { address: witness } },
    folder: `record-${member}`,
    // With 'interval', a kill of both members could undo answered calls.
    storage: { folder: `data-${member}`, sync: 'always' },
    service: { listen: listen[member] },
    operator: { listen: operator[member], rows: 'write' },
    // All processes share one machine. A kill is still noticed at once.
    windowMs: 3_000,
    hangAfterMs: 5_000,
    warmup: false,
  })
  return until(() => probe(member, 'readyz'), `${member} to be ready`)
}

export async function stop(member: MemberId, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
  const child = running.get(member)
  if (child?.kill(signal)) await once(child, 'exit')
}

/** Resolves with what `hotpair import` has printed. */
export async function importCsv(table: string, lines: readonly string[]): Promise<string> {
  const path = join(folder, `${table}.csv`)
  writeFileSync(path, lines.join('\n'))
  const args = [cli, 'import', table, path, '--key', 'id', '--url', operator.a, '--url', operator.b]
  return (await promisify(execFile)(process.execPath, args)).stdout.trim()
}

export async function roles(): Promise<Roles> {
  return (await probe('a', 'primary')) ? ['a', 'b'] : ['b', 'a']
}

function probe(member: MemberId, path: string): Promise<boolean> {
  return fetch(`http://${operator[member]}/${path}`).then(
    (response) => response.text().then(() => response.ok),
    () => false,
  )
}
