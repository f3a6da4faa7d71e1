/**
 * Detects CPU overload from the kernel's pressure stall information.
 *
 * A member whose event loop gets no CPU for `hangAfterMs` is reported as hung. A test must exclude
 * this cause before it blames a network fault.
 */

import { readFileSync } from 'node:fs'

/** The machine is overloaded if some process waited for a CPU for more than this share of time. */
const overloadShare = 0.5

/** Total microseconds in which some process waited for a CPU, if the kernel reports it. */
function waited(): number | undefined {
  try {
    return Number(/^some .*total=(\d+)/m.exec(readFileSync('/proc/pressure/cpu', 'utf8'))?.[1])
  } catch {
    return undefined
  }
}

/** Starts an interval. The returned function reports whether the machine was overloaded in it. */
export function watchMachine(): () => boolean {
  const before = waited()
  const beganAt = performance.now()
  return () => {
    const after = waited()
    if (before === undefined || after === undefined) return false
    return (after - before) / 1000 > overloadShare * (performance.now() - beganAt)
  }
}
