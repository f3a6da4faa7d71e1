/**
 * Reads a journal file, any number of times. I/O is synchronous, since a replay has no other work.
 */

import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { PairError, reasonOf } from '../api/errors.js'
import type { HistoryId } from '../util/branded.js'
import { type JournalEntry, type JournalHead, journalStart } from '../wire/journal.js'
import { checkJournalStart, readJournalEntries } from '../wire/read-journal.js'
import { type Step, stepsOf } from './steps.js'

export interface JournalSummary {
  readonly path: string
  readonly head: JournalHead
  readonly frames: number
  /** The frames that can be replayed, because the state before them is known. */
  readonly playable: number
  /** In file order. */
  readonly ranges: readonly FrameRange[]
  /** Why recording ended: empty if the member was closed, undefined if there is no end entry. */
  readonly end: string | undefined
  /** The bytes after the last complete block. */
  readonly tornBytes: number
}

/** Consecutive frames of one history, including `from` and `to`. */
interface FrameRange {
  readonly history: HistoryId
  readonly from: number
  to: number
}

export class JournalFile {
  readonly path: string
  readonly #fd: number
  readonly #size: number

  /** @throws PairError `ERR_HOTPAIR_JOURNAL` if the file is unreadable or not a journal. */
  constructor(path: string) {
    this.path = path
    try {
      this.#fd = openSync(path, 'r')
      const stats = fstatSync(this.#fd)
      if (stats.isDirectory()) throw new Error('it is a directory')
      this.#size = stats.size
    } catch (cause) {
      throw unusable(path, reasonOf(cause), cause)
    }
    const reason = checkJournalStart(this.#read(0, journalStart.length))
    if (reason !== undefined) throw unusable(path, reason)
  }

  /** Yields all entries, and returns the number of bytes after the last complete block. */
  *entries(): Generator<JournalEntry, number> {
    return this.#size - (yield* readJournalEntries((at, length) => this.#read(at, length)))
  }

  steps(): Generator<Step> {
    return stepsOf(this.entries())
  }

  /** Reads the header. Throws `ERR_HOTPAIR_JOURNAL` if it is missing. */
  head(): JournalHead {
    const first = this.entries().next().value
    if (typeof first === 'object' && first.type === 'head') return first
    throw unusable(this.path, 'its header is missing')
  }

  /** Reads the whole file once. */
  summarize(): JournalSummary {
    const head = this.head()
    const ranges: FrameRange[] = []
    let end: string | undefined
    let tornBytes = 0
    const trackEnd = function* (entries: Generator<JournalEntry, number>) {
      for (let next = entries.next(); ; next = entries.next()) {
        if (next.done) {
          tornBytes = next.value
          return
        }
        if (next.value.type === 'end') end = next.value.reason
        yield next.value
      }
    }
    let frames = 0
    let playable = 0
    let isPlayable = false
    for (const step of stepsOf(trackEnd(this.entries()))) {
      if (step.type === 'begin') isPlayable = step.state !== 'unknown'
      if (step.type !== 'frame') continue
      frames += 1
      if (isPlayable) playable += 1
      addToRanges(ranges, step.history, step.frame.frameNo)
    }
    return { path: this.path, head, frames, playable, ranges, end, tornBytes }
  }

  close(): void {
    closeSync(this.#fd)
  }

  #read(at: number, length: number): Uint8Array {
    const bytes = new Uint8Array(Math.max(0, Math.min(length, this.#size - at)))
    let read = 0
    while (read < bytes.length) {
      const more = readSync(this.#fd, bytes, read, bytes.length - read, at + read)
      if (more === 0) break
      read += more
    }
    return bytes.subarray(0, read)
  }
}

function addToRanges(ranges: FrameRange[], history: HistoryId, frameNo: number): void {
  const last = ranges.at(-1)
  if (last?.history === history && last.to + 1 === frameNo) last.to = frameNo
  else ranges.push({ history, from: frameNo, to: frameNo })
}

function unusable(path: string, reason: string, cause?: unknown): PairError {
  return new PairError('ERR_HOTPAIR_JOURNAL', `${path} cannot be used: ${reason}`, { cause })
}
