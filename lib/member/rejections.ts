/**
 * Reports unauthenticated traffic that the heartbeat thread and the data link have rejected.
 *
 * A flood must be noticed without causing a flood of events. The counters are polled every second,
 * and their increase is summarized in one `refused` event, at most once a minute.
 */

import type { RefusedCounts } from '../api/member.js'
import type { HeartbeatView } from '../native/heartbeat.js'
import type { Peer } from '../peer/peer.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import type { UntimedEvent } from '../ports/runtime.js'
import { type Instant, instant, millis } from '../util/branded.js'

const pollMs = millis(1_000)
const minReportIntervalMs = 60_000

/**
 * This many failed connections cause no event, because a peer that restarts while it is being
 * dialled leaves some. They are counted, and included in the next report.
 */
const toleratedConnections = 2

interface RejectionReporterOptions {
  readonly clock: ClockPort
  readonly peer: Pick<Peer, 'counters' | 'lastUnauthenticated'>
  /** Returns undefined until the heartbeat thread runs. */
  readonly heartbeat: () => HeartbeatView | undefined
  readonly emit: (event: UntimedEvent) => void
}

/** Counters by their label in the message. Only labels of connections contain "connections". */
type Counts = Readonly<Record<string, number>>

export class RejectionReporter {
  readonly #options: RejectionReporterOptions
  #timer: Timer | undefined
  /** The counters at the last report. */
  #reported: Counts = {}
  #quietUntil: Instant = instant(0)

  constructor(options: RejectionReporterOptions) {
    this.#options = options
  }

  get status(): RefusedCounts {
    const { refusals, unauthenticated, evicted, protocolFaults } = this.#options.peer.counters()
    const view = this.#options.heartbeat()
    return {
      beats: (view?.refused ?? 0) + (view?.sameMember ?? 0),
      connections: refusals + unauthenticated + evicted + (view?.unauthenticatedConnections ?? 0),
      links: protocolFaults,
    }
  }

  start(): void {
    this.#timer = this.#options.clock.setTimer(
      pollMs,
      () => {
        this.start()
        this.#poll()
      },
      'periodic',
    )
  }

  close(): void {
    this.#timer?.clear()
  }

  #poll(): void {
    const { clock, peer, heartbeat, emit } = this.#options
    const now = clock.now()
    if (now < this.#quietUntil) return
    const view = heartbeat()
    const controlPort: Counts = {
      'packets with a wrong key': view?.badMac ?? 0,
      'malformed packets': view?.malformed ?? 0,
      'heartbeats of another pair': view?.otherPair ?? 0,
      'stale or replayed heartbeats': view?.replayed ?? 0,
      'unauthenticated heartbeat connections': view?.unauthenticatedConnections ?? 0,
    }
    const { unauthenticated, evicted } = peer.counters()
    const counts = { ...controlPort, 'unauthenticated data connections': unauthenticated + evicted }
    const increases = Object.entries(counts)
      .map(([label, count]) => ({ label, count: count - (this.#reported[label] ?? 0) }))
      .filter(({ count }) => count > 0)
    const isSignificant = increases.some(
      ({ label, count }) => !label.includes('connections') || count > toleratedConnections,
    )
    if (!isSignificant) return
    const isOnControlPort = increases.some(({ label }) => label in controlPort)
    const from = isOnControlPort ? view?.lastRejectedFrom : peer.lastUnauthenticated
    const summary = increases.map(({ label, count }) => `${count} ${label}`).join(', ')
    this.#reported = counts
    this.#quietUntil = instant(now + minReportIntervalMs)
    emit({
      type: 'refused',
      code: 'ERR_HOTPAIR_STRANGERS',
      message: `rejected ${summary}; the last from ${from ?? 'an unknown address'}`,
      address: from ?? 'unknown',
    })
  }
}
