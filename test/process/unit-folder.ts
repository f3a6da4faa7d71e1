/**
 * Finds a test's unit processes by the socket path in their arguments. The sockets are in a private
 * folder. Linux only, because it reads /proc.
 */

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import { shortTiming } from '../support/timing.js'
import { Driver } from './driver.js'

interface Found {
  readonly pid: number
  readonly socket: string
}

/** A folder for sockets, short enough for their paths, and what is in it. */
export class UnitFolder {
  readonly path: string = mkdtempSync(join(tmpdir(), 'hp-unit-'))

  /** Units that live now, of either member. */
  get units(): Found[] {
    const found: Found[] = []
    for (const entry of readdirSync('/proc')) {
      const socket = /^\d+$/.test(entry) ? this.#socketOf(entry) : undefined
      if (socket !== undefined) found.push({ pid: Number(entry), socket })
    }
    return found
  }

  unitOf(member: 'a' | 'b'): number | undefined {
    return this.units.find(({ socket }) => socket.endsWith(`-${member}.sock`))?.pid
  }

  get sockets(): string[] {
    return readdirSync(join(this.path, 'hotpair')).filter((name) => name.endsWith('.sock'))
  }

  end(): void {
    for (const { pid } of this.units) process.kill(pid, 'SIGKILL')
    rmSync(this.path, { recursive: true, force: true })
  }

  #socketOf(pid: string): string | undefined {
    try {
      const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
      // A zombie process has no arguments.
      return words.find((word) => word.startsWith(this.path) && word.endsWith('.sock'))
    } catch {
      return undefined
    }
  }
}

/** These tests wait for hangs to be detected. */
export const { windowMs } = shortTiming

/** The environment of a pair whose units are separate processes. */
export async function openWithUnits(
  t: Test,
  changes: Readonly<Record<string, unknown>> = {},
): Promise<{ driver: Driver; folder: UnitFolder }> {
  const folder = new UnitFolder()
  // After the servers have ended, which would replace their units.
  t.teardown(() => folder.end())
  const env = { XDG_RUNTIME_DIR: folder.path }
  const driver = await Driver.open(t, { unit: 'process', ...shortTiming, ...changes }, env)
  return { driver, folder }
}
