/**
 * Detects that the network path of the data link has failed while another path still works.
 *
 * TCP takes minutes to notice a cut path, so heartbeats serve as the probe. The link's path is dead
 * if it carried none for a whole window while another path carried several. Silence on all paths is
 * left to the failure detector, because either member may be stalled.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'

/** Heartbeats that prove a path alive. A window spans at least three intervals. */
const minHeartbeats = 3

// A window may be as short as 3 ms, but 200 ms is soon enough to switch paths.
const minCheckIntervalMs = 200

/** Heartbeat statistics per network path. */
export interface Paths {
  readonly windowMs: number
  /** Heartbeats received so far on each path, in the order of the addresses. */
  readonly heartbeatCounts: () => readonly number[]
}

export interface DataPathOptions extends Paths {
  readonly clock: ClockPort
  /** `path` is silent although the peer is alive. Monitoring stops with this call. */
  readonly onDead: (path: number) => void
}

/** Monitors the path of the current link. */
export class DataPath {
  readonly #options: DataPathOptions
  readonly #checkIntervalMs: Millis
  #timer: Timer | undefined

  constructor(options: DataPathOptions) {
    this.#options = options
    this.#checkIntervalMs = millis(Math.max(options.windowMs, minCheckIntervalMs))
  }

  /** Starts monitoring the path with this index. */
  watch(path: number): void {
    this.stop()
    this.#scheduleCheck(path, this.#options.heartbeatCounts())
  }

  stop(): void {
    this.#timer?.clear()
    this.#timer = undefined
  }

  #scheduleCheck(path: number, before: readonly number[]): void {
    this.#timer = this.#options.clock.setTimer(this.#checkIntervalMs, () => {
      const now = this.#options.heartbeatCounts()
      const received = now.map((count, index) => count - (before[index] ?? count))
      if (received[path] === 0 && received.some((count) => count >= minHeartbeats))
        this.#options.onDead(path)
      else this.#scheduleCheck(path, now)
    })
  }
}
