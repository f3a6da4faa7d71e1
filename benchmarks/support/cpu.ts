/** The CPU time of other processes, from `/proc`. */

import { readdirSync, readFileSync } from 'node:fs'

const tickMs = 10

/** Of the threads that exist now. It is exact, and so suits idle processes. */
export function threadsCpuMs(pids: readonly number[]): number {
  const threads = pids.flatMap((pid) =>
    readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}/schedstat`),
  )
  return (
    threads.reduce((sum, path) => sum + Number.parseInt(readFileSync(path, 'utf8'), 10), 0) / 1e6
  )
}

/** Includes all threads and child processes, also those that have ended, but counts in steps of 10 ms. */
export function totalCpuMs(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
  const afterName = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  // utime, stime, cutime and cstime in proc(5).
  const own = afterName.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks) * tickMs, 0)
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []
  return children.reduce((sum, child) => sum + unlessEnded(Number(child)), own)
}

function unlessEnded(pid: number): number {
  try {
    return totalCpuMs(pid)
  } catch {
    return 0
  }
}
