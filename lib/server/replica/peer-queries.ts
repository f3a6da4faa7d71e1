/**
 * Suspects the peer's long queries of a failure that its mark cannot explain (docs/PROTOCOL.md#long-queries).
 * A full heap ends whichever code allocates next, and a query's listener may be called by other code.
 */

import type { NamedCall } from '../../api/program.js'
import { digestOf } from '../../wire/call-mark.js'
import type { LongQueriesMessage } from '../../wire/long-queries.js'
import { patienceMs, Quarantine, type QuarantineEntry } from './quarantine.js'

/** Most of these queries are innocent, so it only has to outlast a client's automatic repetition. */
const refusedMs = 60_000

type Running = Omit<LongQueriesMessage, 'type'>

const noLongQueries: Running = {
  isAtRisk: false,
  digests: [],
  forgotten: [],
}

export class PeerQueries {
  /** The heartbeats show that the peer could not report the end of a run. */
  isSilent = false
  readonly #now: () => number
  readonly #isPeerStalled: () => boolean
  readonly #quarantine: Quarantine
  /** Refuses nothing, and only remembers the runs that have just ended. */
  readonly #recent: Quarantine
  /** Outlasts the link, because a hang may be reported after that has gone down. */
  #running: Running = noLongQueries
  /** False from the end of a link until the next. */
  #isLinked = false
  /** By digest, for the queries that wait. One ended run is enough, or a busy peer would starve them. */
  readonly #endedRuns = new Map<number, { count: number }>()
  readonly #awaited = new WeakMap<NamedCall, { ended: { count: number }; count: number }>()
  /** Those that the peer's current hang has caused. */
  #ofHang: readonly QuarantineEntry[] | undefined

  constructor(now: () => number, isPeerStalled: () => boolean) {
    this.#now = now
    this.#isPeerStalled = isPeerStalled
    this.#quarantine = new Quarantine(now)
    this.#recent = new Quarantine(now)
  }

  /** Undefined if this member may start `call`. */
  judge(call: NamedCall): 'postponed' | 'refused' | undefined {
    const entry = this.#quarantine.find(call)
    if (entry) return entry.isProvisional?.() ? 'postponed' : 'refused'
    const digest = digestOf(call)
    const { isAtRisk, digests } = this.#running
    if (!allOf(this.#running).includes(digest)) return undefined
    if (isAtRisk && this.isSilent) return 'refused'
    if (isAtRisk || this.#isPeerStalled()) return 'postponed'
    if (!digests.includes(digest) && !this.#awaited.has(call)) return undefined
    // A client may move here while its first run goes on there. That run must not have a twin.
    const ended = this.#endedRuns.get(digest) ?? { count: 0 }
    this.#endedRuns.set(digest, ended)
    const awaited = this.#awaited.get(call) ?? { ended, count: ended.count }
    this.#awaited.set(call, awaited)
    const isHeard = this.#isLinked && !this.isSilent
    return isHeard && awaited.ended.count === awaited.count ? 'postponed' : undefined
  }

  hasRun(call: NamedCall): boolean {
    return allOf(this.#running).includes(digestOf(call)) || this.#recent.find(call) !== undefined
  }

  onRunning(running: Running): void {
    const listed = new Set(allOf(running))
    for (const digest of allOf(this.#running))
      if (!listed.has(digest)) this.#recent.add({ digest }, refusedMs)
    for (const [digest, ended] of this.#endedRuns) {
      const countIn = (runs: Running) => allOf(runs).filter((each) => each === digest).length
      if (countIn(running) < countIn(this.#running)) ended.count += 1
      if (countIn(running) === 0) this.#endedRuns.delete(digest)
    }
    this.#running = running
    this.#isLinked = true
  }

  onLinkUp(): void {
    this.onRunning(noLongQueries)
    this.#ofHang = undefined
  }

  /** A crash between calls need not be reported, so the end of the link stands for it. */
  onLinkDown(): void {
    this.#isLinked = false
    if (!this.#running.isAtRisk) return
    for (const digest of allOf(this.#running)) this.#quarantine.add({ digest }, refusedMs)
    this.#running = noLongQueries
  }

  /** `isExplained` unless the peer hangs outside any call. */
  onPeerHung(isExplained: boolean): void {
    this.isSilent = true
    if (isExplained && !this.#running.isAtRisk) return
    const waitsUntil = this.#now() + patienceMs
    const isProvisional = () => this.#now() < waitsUntil
    this.#ofHang ??= allOf(this.#running).map((digest) =>
      this.#quarantine.add({ digest, isProvisional }, refusedMs),
    )
  }

  onPeerResumed(): void {
    this.isSilent = false
    for (const entry of this.#ofHang ?? []) entry.until = this.#now()
    this.#ofHang = undefined
  }
}

function allOf({ digests, forgotten }: Running): readonly number[] {
  return [...digests, ...forgotten]
}
