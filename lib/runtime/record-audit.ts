/**
 * Detects that the arbiter has lost its record while the pair is healthy, for example a witness
 * whose disk was not mounted, or an etcd restored from a snapshot. To a standby, an arbiter other than
 * its primary's looks the same.
 *
 * A claim would reveal the loss only after a member has died, which is too late to repair it. A watch
 * may lag behind a granted claim, so an old record seen there is confirmed by a linearizable read.
 */

import type { ArbiterNotice, ArbiterPort, ArbiterRecord } from '../ports/arbiter.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { millis } from '../util/branded.js'

/** Delay after a read that fails or finds the record lost. */
const retryMs = millis(1_000)

interface RecordAuditOptions {
  readonly arbiter: Pick<ArbiterPort, 'read'>
  readonly clock: ClockPort
  /** `lost` is the newest known record, if `found` is older. May repeat the same result. */
  readonly onResult: (found: ArbiterRecord | undefined, lost: ArbiterRecord | undefined) => void
}

/** Epochs only grow, and within one epoch members are only added. */
function isOlder(one: ArbiterRecord | undefined, other: ArbiterRecord | undefined): boolean {
  if (one === undefined || other === undefined) return other !== undefined
  return (one.epoch - other.epoch || one.inSync.length - other.inSync.length) < 0
}

export class RecordAudit {
  readonly #options: RecordAuditOptions
  #newest: ArbiterRecord | undefined
  /** The only read whose result counts. A later notice may be newer, and so cancels it. */
  #pendingRead: Promise<unknown> | undefined
  #retryTimer: Timer | undefined

  constructor(options: RecordAuditOptions) {
    this.#options = options
  }

  /** Idempotent. */
  close(): void {
    this.#cancelRead()
  }

  onNotice(notice: ArbiterNotice): void {
    if (notice.kind === 'record') return this.onRecord(notice.record)
    this.#cancelRead()
    // A watch misses a record that was written and lost again between two polls.
    if (notice.isReachable && this.#newest) this.#read()
  }

  /** Call with every record that the arbiter has shown or stored. */
  onRecord(record: ArbiterRecord | undefined): void {
    this.#cancelRead()
    if (isOlder(record, this.#newest)) return this.#read()
    this.#newest = record
    this.#options.onResult(record, undefined)
  }

  /** The arbiter must have stored `record`, although this process may not have seen it. Read it next. */
  expect(record: ArbiterRecord): void {
    if (!isOlder(this.#newest, record)) return
    this.#newest = record
    this.#cancelRead()
  }

  #read(): void {
    const { arbiter, clock, onResult } = this.#options
    const read = arbiter.read()
    this.#pendingRead = read
    const retry = () => {
      if (this.#pendingRead === read) this.#retryTimer = clock.setTimer(retryMs, () => this.#read())
    }
    read.then((record) => {
      if (this.#pendingRead !== read) return
      if (!isOlder(record, this.#newest)) return this.onRecord(record)
      retry()
      onResult(record, this.#newest)
    }, retry)
  }

  #cancelRead(): void {
    this.#pendingRead = undefined
    this.#retryTimer?.clear()
  }
}
