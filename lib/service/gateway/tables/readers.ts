/**
 * Lends snapshots of the tables to long queries and to operators (docs/PROTOCOL.md#long-queries). A snapshot
 * has every call that was answered before, and only frames that the pair has accepted.
 */

import { PairError } from '../../../api/errors.js'
import type { ClockPort } from '../../../ports/clock.js'
import type { RowSnapshot } from '../../../ports/rows.js'
import { TableSnapshot } from '../../../tables/snapshot.js'
import type { Background } from '../load/background.js'
import type { ServiceMember, Submissions } from '../submissions.js'
import { type SliceParts, Slices } from './slices.js'

interface ReaderParts {
  readonly member: ServiceMember
  readonly clock: ClockPort
  readonly background: Background
  readonly submissions: Submissions
}

export interface Reading {
  readonly database: TableSnapshot
  /** The pair time of the snapshot. */
  readonly now: number
  readonly pace: Slices
}

interface Reader {
  readonly controller: AbortController
  database: TableSnapshot | undefined
  now: number
}

/** Whoever gets this error may simply try again. */
export function lostSnapshotError(): PairError {
  const text = 'the snapshot was lost in a failover, a stop or a reconnection; try again'
  return new PairError('ERR_HOTPAIR_EVICTED', text)
}

export class Readers {
  readonly #parts: ReaderParts
  readonly #open = new Set<Reader>()
  /** What ended readers have kept. Freeing it at once would stall the calls. */
  readonly #garbage = new Set<RowSnapshot>()
  #isClosed = false

  constructor(parts: ReaderParts) {
    this.#parts = parts
  }

  /**
   * Does not wait for `work` once `signal` has aborted, or the snapshot is lost or too large. It then
   * rejects with the cause.
   */
  read<Result>(
    { signal, ...rest }: Pick<SliceParts, 'signal' | 'call' | 'afterSlice'>,
    work: (reading: Reading) => Promise<Result>,
  ): Promise<Result> {
    const { member, clock, background } = this.#parts
    const reader: Reader = { controller: new AbortController(), database: undefined, now: 0 }
    const own = reader.controller.signal
    const abort = () => this.#end(reader, signal.reason)
    const pace = new Slices({
      clock,
      background,
      ...rest,
      signal: own,
      guard: member.server.suspects,
    })
    return new Promise<Result>((resolve, reject) => {
      signal.throwIfAborted()
      if (this.#isClosed) throw lostSnapshotError()
      signal.addEventListener('abort', abort)
      own.addEventListener('abort', () => reject(own.reason))
      this.#open.add(reader)
      // In a turn of its own, neither a frame nor another reader's slice adds to the first slice.
      this.#confirm(reader, () =>
        background.after(0, () => {
          this.check()
          const { database, now } = reader
          if (database) work({ database, now, pace }).then(resolve, reject)
          else reject(lostSnapshotError())
        }),
      )
    }).finally(() => {
      signal.removeEventListener('abort', abort)
      this.#end(reader, 'done')
    })
  }

  /** Call after each change of the role or the rows. It may be called in a frame, between handlers. */
  check(): void {
    if (this.#open.size === 0) return
    const current = this.#parts.member.current?.state.rows?.database
    for (const reader of this.#open) {
      const { database } = reader
      if (database && database.source !== current) this.#end(reader, lostSnapshotError())
      else if (database?.isTooLarge) {
        const text =
          'the snapshot keeps replaced rows in memory that the tables need; read less, choose a time with fewer writes, or raise the memory limit'
        this.#end(reader, new PairError('ERR_HOTPAIR_LONG_QUERY', text))
      }
    }
  }

  close(): void {
    this.#isClosed = true
    for (const reader of this.#open) this.#end(reader, lostSnapshotError())
    for (const rows of this.#garbage) rows.close()
    this.#garbage.clear()
  }

  /** Takes the snapshot as a read or, where reads must go through the log, between two barriers. */
  #confirm(reader: Reader, onAnswer: () => void): void {
    const { member, submissions } = this.#parts
    const onLost = () => this.#end(reader, lostSnapshotError())
    const takeAndConfirm = () => {
      this.#take(reader)
      submissions.barrier({ onAnswer, onLost })
    }
    member.server.reads?.add({
      run: () => this.#take(reader),
      onAnswer,
      onRefused: () => submissions.barrier({ onAnswer: takeAndConfirm, onLost }),
    })
  }

  /** Returns the snapshot's last frame. */
  #take(reader: Reader): number {
    const { member, clock } = this.#parts
    const { current, server } = member
    this.#release(reader)
    if (current?.state.rows === undefined || !this.#open.has(reader)) return 0
    reader.database = new TableSnapshot(current.state.rows.database)
    reader.database.guard = server.suspects?.handlers
    reader.now = server.reads?.pairTime(clock.now()) ?? 0
    return current.frameNo
  }

  #end(reader: Reader, reason: unknown): void {
    this.#open.delete(reader)
    reader.controller.abort(reason)
    this.#release(reader)
  }

  #release(reader: Reader): void {
    const { database } = reader
    if (database === undefined) return
    reader.database = undefined
    const rows = database.store.snapshot()
    database.close()
    this.#garbage.add(rows)
    this.#discard(rows)
  }

  #discard(rows: RowSnapshot): void {
    if (this.#garbage.has(rows) && rows.discard())
      return this.#parts.clock.nextTurn(() => this.#discard(rows))
    this.#garbage.delete(rows)
    rows.close()
  }
}
