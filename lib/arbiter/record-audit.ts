/**
 * Detects that the arbiter has lost its record while the pair is healthy, for example a witness
 * whose disk was not mounted, or an etcd restored from a snapshot.
 *
 * The core notices the loss only when it claims, usually after a member has died, which is too late
 * for an operator. A watch may lag behind a granted claim, so an old record seen there is confirmed
 * by a linearizable read. The audit only reports; no role decision depends on it.
 */

import type { ArbiterNotice, ArbiterPort } from '../ports/arbiter.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'

/** Delay after a failed read. No takeover waits for the audit, so it need not be short. */
const retryMs = millis(1_000)

interface RecordAuditOptions {
  readonly arbiter: Pick<ArbiterPort, 'read' | 'watch'>
  readonly clock: ClockPort
  /** The highest epoch that the arbiter is known to have stored, or 0. */
  readonly knownEpoch: () => number
  /** Reports whether the arbiter's record is older than that. May repeat the same result. */
  readonly onResult: (isLost: boolean) => void
}

export class RecordAudit {
  readonly #options: RecordAuditOptions
  readonly #unwatch: () => void
  /** The only read whose result counts. A later notice may be newer, and so cancels it. */
  #pendingRead: Promise<unknown> | undefined
  #retryTimer: Timer | undefined

  constructor(options: RecordAuditOptions) {
    this.#options = options
    this.#unwatch = options.arbiter.watch((notice) => this.#onNotice(notice))
  }

  /** Idempotent. */
  close(): void {
    this.#unwatch()
    this.#cancelRead()
  }

  #onNotice(notice: ArbiterNotice): void {
    const options = this.#options
    this.#cancelRead()
    if (notice.kind === 'reach') {
      // A watch misses a record that was written and lost again between two polls.
      if (notice.isReachable && options.knownEpoch() > 0) this.#read()
    } else if ((notice.record?.epoch ?? 0) < options.knownEpoch()) this.#read()
    else options.onResult(false)
  }

  #read(): void {
    const options = this.#options
    const minEpoch = options.knownEpoch()
    const read = options.arbiter.read()
    this.#pendingRead = read
    read.then(
      (record) => {
        if (this.#pendingRead === read) options.onResult((record?.epoch ?? 0) < minEpoch)
      },
      () => {
        if (this.#pendingRead !== read) return
        this.#retryTimer = options.clock.setTimer(retryMs, () => this.#read())
      },
    )
  }

  #cancelRead(): void {
    this.#pendingRead = undefined
    this.#retryTimer?.clear()
  }
}
