/** Helpers for journal tests: a replica that records a journal in memory, and readers for it. */

import type { PairError } from '#lib/api/errors.js'
import type { App } from '#lib/api/options.js'
import { Journal } from '#lib/files/journal.js'
import type { ClockPort } from '#lib/ports/clock.js'
import { Player } from '#lib/replay/player.js'
import { type Step, stepsOf } from '#lib/replay/steps.js'
import { createMachine } from '#lib/server/machine/create.js'
import type { LoggedFrame } from '#lib/server/replica/frame-log.js'
import { Replica } from '#lib/server/replica/replica.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { openReferenceOutbox } from '#lib/sim/outbox.js'
import { type HistoryId, historyId, incarnationOf } from '#lib/util/branded.js'
import { crc32c } from '#lib/wire/crc32c.js'
import type { JournalEntry } from '#lib/wire/journal.js'
import { readJournalEntries } from '#lib/wire/read-journal.js'
import { MemoryDisk } from '../files/memory-disk.js'

export const limits = { outboxBytes: 4_000_000, sources: 4, channels: 4, timers: 4 }

export const history: HistoryId = historyId('1'.padStart(32, '0'))
export const otherHistory: HistoryId = historyId('2'.padStart(32, '0'))

export interface MemoryJournal {
  readonly disk: MemoryDisk
  readonly journal: Journal
  /** The errors that ended the recording. */
  readonly errors: PairError[]
}

export function memoryJournal(
  clock: ClockPort,
  { maxBytes = 1_000_000, files = 8, bounds = limits } = {},
): MemoryJournal {
  const disk = new MemoryDisk()
  const errors: PairError[] = []
  const { node, v8, icu = '', tz = '' } = process.versions
  const versions = { appVersion: '7', node, v8, icu, tz, timeZone: 'Europe/Vienna' }
  const texts = Object.entries(bounds).map(([key, value]) => [key, String(value)])
  const settings = { ...versions, ...Object.fromEntries(texts), state: 'plain' }
  const journal = new Journal({
    disk,
    clock,
    folder: '/journals',
    maxBytes,
    files,
    head: { pair: 'line-4', member: 'a', incarnation: incarnationOf(5n), settings },
    formatTime: (wall) => new Date(wall).toISOString(),
    crc32c,
    onError: (error) => errors.push(error),
  })
  return { disk, journal, errors }
}

export interface Journaled<State> extends MemoryJournal {
  readonly clock: VirtualClock
  readonly replica: Replica<State>
  /** Processes these texts as one batch of inputs, and marks their outputs as sent. */
  feed(...texts: readonly string[]): void
  /** Resolves to all files once buffered entries have been written. */
  written(): Promise<readonly Uint8Array[]>
}

/** A replica as in a newly opened member. */
export function journaled<State>(
  app: App<State>,
  bounds: { readonly maxBytes?: number; readonly files?: number } = {},
): Journaled<State> {
  const clock = new VirtualClock()
  const memory = memoryJournal(clock, bounds)
  const loop = { markFrame: () => {}, announceBlock: () => () => {} }
  const outbox = openReferenceOutbox(limits.outboxBytes)
  const events = { fault: () => {}, skipped: () => {} }
  const replica = new Replica(createMachine(app), outbox, limits, loop, events, memory.journal)
  const feed = (...texts: readonly string[]) => {
    for (const text of texts) replica.apply(frameOf(replica.frameNo + 1, text))
    for (const { owner, number } of replica.ledger.flush()) replica.ledger.markSent(owner, number)
  }
  const written = async () => {
    await clock.run(clock.now() + 20)
    await new Promise<void>((resolve) => setImmediate(resolve))
    return [...memory.disk.files.values()]
  }
  return { ...memory, clock, replica, feed, written }
}

/** Replays all of `file` with `app`. */
export function played<State>(app: App<State>, file: Uint8Array, bounds = limits): Player<State> {
  const steps = stepsIn(file)[Symbol.iterator]()
  const player = new Player({ app, limits: bounds, steps, markFrame: () => {} })
  player.advance(Number.POSITIVE_INFINITY)
  return player
}

export function frameOf(frameNo: number, text: string): LoggedFrame {
  const origin = { kind: 'input', source: 's', seq: frameNo } as const
  return { frameNo, stamp: 1_700_000_000_000 + frameNo, ...origin, data: Buffer.from(text) }
}

/** Every entry that can be read of a file. */
export function entriesIn(file: Uint8Array): readonly JournalEntry[] {
  return [...readJournalEntries((at, length) => Uint8Array.from(file.subarray(at, at + length)))]
}

export function stepsIn(file: Uint8Array): readonly Step[] {
  return [...stepsOf(entriesIn(file))]
}
