/** Reads memory limits and their use from Linux's /proc and cgroups. The page cache never counts. */

import { existsSync, readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { join } from 'node:path'
import type { Usage } from '../api/status.js'
import { attempt } from '../util/attempt.js'

/**
 * The limits of this process's cgroup (v1 or v2) and of its ancestors. Each is shared with the other
 * processes of that group. `process.constrainedMemory()` ignores the ancestors, and takes a
 * reservation for a limit.
 */
export function cgroupUsages(
  root: string = '/sys/fs/cgroup',
  membership: string = readText('/proc/self/cgroup'),
): readonly Usage[] {
  const v1Path = /^\d+:[^:]*\bmemory\b[^:]*:(.*)/m.exec(membership)?.[1]
  const v1 = cgroupFolders(join(root, 'memory'), v1Path).map((folder) => {
    const stat = readText(join(folder, 'memory.stat'))
    const own = Number(readText(join(folder, 'memory.limit_in_bytes'))) || Infinity
    const limit = Math.min(own, sumOf(stat, 'hierarchical_memory_limit') || Infinity)
    return { used: sumOf(stat, 'total_rss|total_shmem'), limit }
  })
  const v2 = cgroupFolders(root, /^0::(.*)/m.exec(membership)?.[1]).flatMap((folder) => {
    // Above `memory.high` the kernel throttles the process, which looks like a hang.
    const read = (name: string) => Number(readText(join(folder, name))) || Infinity
    const limit = Math.min(read('memory.max'), read('memory.high'))
    return limit < Infinity
      ? [{ used: sumOf(readText(join(folder, 'memory.stat')), 'anon|shmem'), limit }]
      : []
  })
  const hostBytes = totalmem()
  return [...v1, ...v2].filter(({ limit }) => limit < hostBytes)
}

/** Bytes that this process may use: the lowest limit of a cgroup, or else the host's memory. */
export function memoryLimit(root?: string, membership?: string): number {
  const limits = cgroupUsages(root, membership).map(({ limit }) => limit)
  return Math.min(totalmem(), ...limits)
}

/** The folders of a cgroup and its ancestors, as in native/base/free_memory_linux.cpp. */
function cgroupFolders(mount: string, path: string | undefined): readonly string[] {
  if (path === undefined) return []
  const names = path.split('/').filter(Boolean)
  // A container without a cgroup namespace is shown the host's path, but mounts only a subtree.
  while (names.length > 0 && !existsSync(join(mount, ...names))) names.shift()
  return [mount, ...names.map((_, index) => join(mount, ...names.slice(0, index + 1)))]
}

/** Infinite if unknown. */
export function hostFreeBytes(): number {
  return 1_024 * sumOf(readText('/proc/meminfo'), 'MemAvailable:|SwapFree:') || Infinity
}

/** The resident memory of a process, without mapped files. 0 if unknown. */
export function processBytes(pid: number | 'self'): number {
  return 1_024 * sumOf(readText(`/proc/${pid}/status`), 'RssAnon:|RssShmem:')
}

/** Adds the numbers of the lines that start with one of `names`, which is a pattern. */
function sumOf(text: string, names: string): number {
  const lines = [...text.matchAll(new RegExp(`^(?:${names})\\s+(\\d+)`, 'gm'))]
  return lines.reduce((sum, [, digits]) => sum + Number(digits), 0)
}

/** Empty if the system or a container hides the file. */
export function readText(path: string): string {
  return attempt(() => readFileSync(path, 'utf8')) ?? ''
}
