/**
 * A journal in a file, read from its beginning as often as it is wanted, and what it holds.
 *
 * Read by calls that block: whoever replays has nothing else to do.
 */

import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { PairError, reasonOf } from '../api/errors.js'
import type { HistoryId } from '../util/branded.js'
import { type JournalEntry, type JournalHead, journalStart } from '../wire/journal.js'
import { entriesOf, refusalOf } from '../wire/read-journal.js'
import { type Step, stepsOf } from './steps.js'

/** What a journal holds. */
export interface Survey {
  readonly path: string
  readonly head: JournalHead
  /** All frames, and those behind a state that can be had again. */
  readonly frames: number
  readonly playable: number
  /** Of each run of frames of one history, in order. */
  readonly ranges: readonly Range[]
  /** Why nothing more was written, in words: empty if the member was closed. */
  readonly end: string | undefined
  /** Bytes behind the last whole block. */
  readonly tornBytes: number
}

/** Frames in a row. */
export interface Range {
  readonly history: HistoryId
  readonly from: number
  to: number
}

export class JournalFile {
  readonly path: string
  readonly #file: number
  readonly #bytes: number

  /** @throws PairError `ERR_HOTPAIR_JOURNAL` for what cannot be read, or is no journal. */
  constructor(path: string) {
    this.path = path
    try {
      this.#file = openSync(path, 'r')
      this.#bytes = fstatSync(this.#file).size
    } catch (cause) {
      throw refused(path, reasonOf(cause), cause)
    }
    const why = refusalOf(this.#read(0, journalStart.length))
    if (why !== undefined) throw refused(path, why)
  }

  /** From the beginning. Returns how many bytes are left behind the last whole block. */
  *entries(): Generator<JournalEntry, number> {
    return this.#bytes - (yield* entriesOf((at, length) => this.#read(at, length)))
  }

  /** From the beginning. */
  steps(): Generator<Step> {
    return stepsOf(this.entries())
  }

  /** The first entry. Throws as the constructor does. */
  head(): JournalHead {
    const first = this.entries().next().value
    if (typeof first === 'object' && first.type === 'head') return first
    throw refused(this.path, 'it ends before it says whose it is')
  }

  /** Reads all of it once. */
  survey(): Survey {
    const head = this.head()
    const ranges: Range[] = []
    let end: string | undefined
    let tornBytes = 0
    const watched = function* (entries: Generator<JournalEntry, number>) {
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
    for (const step of stepsOf(watched(this.entries()))) {
      if (step.type === 'begin') isPlayable = step.state !== 'unknown'
      if (step.type !== 'frame') continue
      frames += 1
      if (isPlayable) playable += 1
      extend(ranges, step.history, step.frame.frameNo)
    }
    return { path: this.path, head, frames, playable, ranges, end, tornBytes }
  }

  close(): void {
    closeSync(this.#file)
  }

  #read(at: number, length: number): Uint8Array {
    const bytes = new Uint8Array(Math.max(0, Math.min(length, this.#bytes - at)))
    let read = 0
    while (read < bytes.length) {
      const more = readSync(this.#file, bytes, read, bytes.length - read, at + read)
      if (more === 0) break
      read += more
    }
    return bytes.subarray(0, read)
  }
}

function extend(ranges: Range[], history: HistoryId, frameNo: number): void {
  const last = ranges.at(-1)
  if (last?.history === history && last.to + 1 === frameNo) last.to = frameNo
  else ranges.push({ history, from: frameNo, to: frameNo })
}

function refused(path: string, why: string, cause?: unknown): PairError {
  return new PairError('ERR_HOTPAIR_JOURNAL', `${path} cannot be used: ${why}`, { cause })
}
