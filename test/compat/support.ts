import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePort } from '../free-port.js'

export const release = fileURLToPath(new URL('../../../test/kept/0.1.0/', import.meta.url))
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

export function writeJson(name, value) {
  writeFileSync(name, JSON.stringify(value))
  return name
}

/** The complete JSON lines of a command's output so far. */
export const jsonLines = (text) => (text.match(/^\{.*\n/gm) ?? []).map((line) => JSON.parse(line))
