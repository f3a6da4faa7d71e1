import {
  chmodSync,
  cpSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { freePort } from '../free-port.js'
import { hotpair } from '../support/processes.js'

/** The path of a folder in test/kept, with a trailing slash. */
export const keptFolder = (name) =>
  fileURLToPath(new URL(`../../../test/kept/${name}/`, import.meta.url))
export const ledger = fileURLToPath(new URL('./ledger.js', import.meta.url))
export const secret = 'fake-secret-for-tests-only'

export const freeAddress = async () => `127.0.0.1:${await freePort()}`
export const freeMembers = async () => ({ a: await freeAddress(), b: await freeAddress() })

/** Makes a temporary folder the working directory of this test file and its children. */
export function enterScratchFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'hp-compat-'))
  process.chdir(folder)
  process.env['XDG_RUNTIME_DIR'] = folder
  process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }))
}

/** Copies a folder and sets the private modes that hotpair requires, which git does not keep. */
export function copyPrivate(from, to) {
  cpSync(from, to, { recursive: true })
  for (const name of ['.', ...readdirSync(to, { recursive: true })]) {
    const path = join(to, name)
    chmodSync(path, statSync(path).isDirectory() ? 0o700 : 0o600)
  }
}

/** Runs a command that must succeed, and returns its output. */
export async function outputOf(t, ...args) {
  const { code, out, err } = await hotpair(t, args)
  t.equal(code, 0, `hotpair ${args[0]}`, { err })
  return out
}

export function writeJson(name, value) {
  writeFileSync(name, JSON.stringify(value))
  return name
}

/** The complete JSON lines of a command's output so far. */
export const jsonLines = (text) => (text.match(/^\{.*\n/gm) ?? []).map((line) => JSON.parse(line))

/** The JSON lines of this type that these processes have printed so far. */
export const linesOf = (runs, type) =>
  runs.flatMap(({ out }) => jsonLines(out)).filter((line) => line.type === type)

/** An ISO time after each call that has been answered, and before any later call. */
export async function nextMoment(): Promise<string> {
  // A member's clock has its own origin, and may differ from this one by a few milliseconds.
  await sleep(100)
  const at = new Date().toISOString()
  await sleep(100)
  return at
}
