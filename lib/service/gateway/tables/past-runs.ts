/** Remembers the long queries that have just run on this member, so that it can take their repetitions. */

import { createHash } from 'node:crypto'
import type { EncodedCall } from '../../../calls/messages.js'
import type { ClockPort } from '../../../ports/clock.js'

/** As long as the peer remembers their digests. */
const keptMs = 60_000
const maxRuns = 1_024
/** Of arguments and replies. The newest run is kept at any size. */
const maxChars = 16 * 1_048_576

export interface PastRun {
  readonly ticket: string
  readonly call: EncodedCall
  readonly key: string
  /** Kept only where this member may be unable to compute it again. */
  readonly reply: string | undefined
  /** It was cut short, and has not been repeated yet. */
  isUnanswered: boolean
}

/** Equal for equal calls of one caller. */
export function keyOf({ name, args, caller }: EncodedCall): string {
  return createHash('sha256')
    .update(JSON.stringify([name, caller]))
    .update(args)
    .digest('base64url')
}

export class PastRuns {
  readonly #clock: ClockPort
  /** By ticket, oldest first. */
  readonly #runs = new Map<string, PastRun & { readonly until: number }>()
  #chars = 0

  constructor(clock: ClockPort) {
    this.#clock = clock
  }

  add(run: PastRun): void {
    this.#delete(run.ticket)
    this.#runs.set(run.ticket, { ...run, until: this.#clock.now() + keptMs })
    this.#chars += charsOf(run)
    this.#makeRoom(run.ticket)
  }

  get(ticket: string): PastRun | undefined {
    return this.#runs.get(ticket)
  }

  /** Prefers a run that is unanswered. */
  find(key: string): PastRun | undefined {
    const equal = [...this.#runs.values()].filter((each) => each.key === key)
    return equal.find(({ isUnanswered }) => isUnanswered) ?? equal[0]
  }

  forget(key: string): void {
    for (const run of this.#runs.values()) if (run.key === key) this.#delete(run.ticket)
  }

  /** Call periodically. */
  forgetOld(): void {
    for (const { ticket, until } of this.#runs.values()) {
      if (until > this.#clock.now()) return
      this.#delete(ticket)
    }
  }

  /** An answer is seldom lost, so the answered runs go first. */
  #makeRoom(newest: string): void {
    for (const isUnanswered of [false, true])
      for (const run of this.#runs.values()) {
        if (this.#runs.size <= maxRuns && this.#chars <= maxChars) return
        if (run.isUnanswered === isUnanswered && run.ticket !== newest) this.#delete(run.ticket)
      }
  }

  #delete(ticket: string): void {
    const run = this.#runs.get(ticket)
    if (run && this.#runs.delete(ticket)) this.#chars -= charsOf(run)
  }
}

function charsOf({ call, reply = '' }: PastRun): number {
  return call.args.length + reply.length
}
