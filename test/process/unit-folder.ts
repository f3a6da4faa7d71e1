/**
 * Finds a test's unit processes by the socket path in their arguments. The sockets are in a private
 * folder. Linux only, because it reads /proc.
 */

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Test } from 'tap'
import { deadlineMs } from '../member/support.js'
import { Outside } from './driver.js'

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

/** Polls, with a deadline, for a condition that no event reports. */
export async function until(holds: () => boolean, what: string): Promise<void> {
  const end = Date.now() + deadlineMs
  while (!holds()) {
    if (Date.now() > end) throw new Error(`not within ${deadlineMs} ms: ${what}`)
    await sleep(10)
  }
}

/**
 * Long enough that a one-second stall on a busy machine is not taken for a failure. Exits are
 * detected by refused ports or by the unit, and neither waits for the window.
 */
export const windowMs = 1_500

/** The environment of a pair whose units are separate processes. */
export async function openWithUnits(
  t: Test,
  changes: Readonly<Record<string, unknown>> = {},
): Promise<{ outside: Outside; folder: UnitFolder }> {
  const folder = new UnitFolder()
  const times = { heartbeatMs: 20, windowMs, startWindowMs: windowMs }
  const env = { XDG_RUNTIME_DIR: folder.path }
  const outside = await Outside.open(t, { unit: 'process', ...times, ...changes }, env)
  t.teardown(() => folder.end())
  return { outside, folder }
}

export function assertStreamIntact(t: Test, outside: Outside): void {
  t.same(outside.handedOn, outside.expected, 'the stream is that of one uninterrupted process')
  t.same(outside.offences, [], 'no number was given twice')
}
