/**
 * Finds the process that has locked a storage folder, through /proc. Trying the lock instead would
 * make a member fail that starts at that moment.
 */

import { readdirSync, readFileSync, readlinkSync, realpathSync, statSync } from 'node:fs'
import { uptime } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { attempt } from '../../util/attempt.js'

export interface FolderHolder {
  readonly pid: number
  /** By a signal or a debugger. */
  readonly isSuspended: boolean
  /** It has written to the folder since it started, and has not given up its log after a failure. */
  readonly isWriting: boolean
}

const fileName = /^\d{10}\.(snapshot|log)$/
const lockLine = /^\d+: FLOCK +\w+ +WRITE +(\d+) +(\w+):(\w+):(\d+) /gm
/** The unit of times in /proc, which is the same on every supported architecture. */
const tickMs = 10

/**
 * Undefined if no process holds the lock, or only one that /proc does not show: in another container,
 * or on another host.
 */
export function folderHolder(folder: string): FolderHolder | undefined {
  const pid = attempt(() => lockingProcess(folder))
  if (pid === undefined) return undefined
  // The fields from the third on. The second is the command, which may contain anything.
  const fields = attempt(() => readFileSync(`/proc/${pid}/stat`, 'latin1').replace(/^.*\) /s, ''))
  if (fields === undefined) return undefined
  const [state, ...others] = fields.split(' ')
  const startedAt = Date.now() - 1_000 * uptime() + tickMs * Number(others[18])
  const paths = openPaths(pid)
  const real = realpathSync(folder)
  // An idle member has no log yet after a snapshot that replaced its state.
  const names = storageFiles(folder)
  const hasLog = names.includes(`${names.at(-1)?.slice(0, 10)}.log`)
  const isWriting =
    paths?.includes(real) && hasLog
      ? paths.some((path) => dirname(path) === real && /^\d{10}\.log$/.test(basename(path)))
      : (lastWrittenAt(folder) ?? 0) >= startedAt
  return { pid, isSuspended: state === 'T' || state === 't', isWriting }
}

/** When a snapshot or log of the folder was last modified, in Unix milliseconds. */
export function lastWrittenAt(folder: string): number | undefined {
  const times = storageFiles(folder).flatMap(
    (name) => attempt(() => statSync(join(folder, name)).mtimeMs) ?? [],
  )
  return times.length === 0 ? undefined : Math.floor(Math.max(...times))
}

function storageFiles(folder: string): readonly string[] {
  return (attempt(() => readdirSync(folder)) ?? []).filter((name) => fileName.test(name)).sort()
}

function lockingProcess(folder: string): number | undefined {
  const { dev, ino } = statSync(folder, { bigint: true })
  const isFolder = (path: string) => {
    const stats = attempt(() => statSync(path, { bigint: true }))
    return stats?.dev === dev && stats.ino === ino
  }
  const locks = readFileSync('/proc/locks', 'latin1').matchAll(lockLine)
  for (const [, pid, major, minor, inode] of locks) {
    if (inode !== String(ino)) continue
    const [high, low] = [BigInt(`0x${major}`), BigInt(`0x${minor}`)]
    const isSameDevice = dev === ((high << 8n) | (low & 0xffn) | ((low >> 8n) << 20n))
    // On btrfs and overlayfs, stat reports another device than the lock has.
    if (isSameDevice || descriptors(Number(pid))?.some(isFolder)) return Number(pid)
  }
  return undefined
}

/** Undefined if this user may not list them. */
function descriptors(pid: number): readonly string[] | undefined {
  return attempt(() => readdirSync(`/proc/${pid}/fd`).map((fd) => `/proc/${pid}/fd/${fd}`))
}

function openPaths(pid: number): readonly string[] | undefined {
  return descriptors(pid)?.flatMap((link) => attempt(() => readlinkSync(link)) ?? [])
}
