/**
 * Finds the lines of an import that share a key or the values of a unique index. So that memory does not
 * grow with the file, their notes go to temporary files by a hash, and each file is searched on its own.
 */

import { appendFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import type { CheckAnswer } from '../../api/rows.js'
import { LineError } from './text-file.js'

/** Of the imported file. */
const bytesPerBucket = 2 * 1_048_576
const maxHeldBytes = 4 * 1_048_576
const noteBytes = 128

/**
 * A line has the key or the unique values `id`. With `needs`, it takes the unique values of the stored
 * row `id`, which an earlier line must therefore replace.
 */
type Note = readonly [line: number, id: string, index?: string, needs?: true]

export class Conflicts {
  readonly #buckets: Note[][]
  #heldBytes = 0
  #folder: string | undefined

  constructor(fileBytes: number) {
    this.#buckets = Array.from({ length: 1 + Math.floor(fileBytes / bytesPerBucket) }, () => [])
  }

  /** May throw like `check`. */
  add({ keys, unique }: CheckAnswer, lines: readonly number[]): void {
    for (const [at, key] of keys.entries()) this.#add([lines[at] ?? 0, key])
    for (const [at, index, values, holder] of unique) {
      // No key begins with a quote.
      this.#add([lines[at] ?? 0, JSON.stringify(index) + values, index])
      if (holder !== '') this.#add([lines[at] ?? 0, holder, index, true])
    }
    if (this.#heldBytes < maxHeldBytes) return
    // All notes of one ID go to one file, which must stay small.
    const largest = this.#buckets.reduce((one, other) => (other.length > one.length ? other : one))
    if (findConflict(largest.filter((note) => !note[3]))) this.check()
    this.#folder ??= mkdtempSync(join(tmpdir(), 'hotpair-import-'))
    for (const [at, notes] of this.#buckets.entries())
      appendFileSync(join(this.#folder, `${at}`), itemsOf(notes.splice(0)))
    this.#heldBytes = 0
  }

  /** Throws the conflict on the earliest line. */
  check(): void {
    let first: LineError | undefined
    for (const [at, held] of this.#buckets.entries()) {
      const text =
        this.#folder === undefined ? '' : readFileSync(join(this.#folder, `${at}`), 'utf8')
      const saved: Note[] = JSON.parse(`[${text.slice(0, -1)}]`)
      const found = findConflict(saved.concat(held).sort((one, other) => one[0] - other[0]))
      if (found && found.line < (first?.line ?? Infinity)) first = found
    }
    if (first) throw first
  }

  close(): void {
    if (this.#folder !== undefined) rmSync(this.#folder, { recursive: true, force: true })
  }

  #add(note: Note): void {
    this.#buckets[crc32(note[1]) % this.#buckets.length]?.push(note)
    this.#heldBytes += noteBytes + note[1].length
  }
}

/** As JSON, each followed by a comma. */
function itemsOf(notes: readonly Note[]): string {
  return notes.length === 0 ? '' : `${JSON.stringify(notes).slice(1, -1)},`
}

function findConflict(notes: readonly Note[]): LineError | undefined {
  const seen = new Map<string, number>()
  for (const [line, id, index, needs = false] of notes) {
    const earlier = seen.get(id)
    if (needs === (earlier === undefined)) {
      const what =
        index === undefined ? 'key' : `values in the unique index ${JSON.stringify(index)}`
      return new LineError(
        line,
        `it has the same ${what} as ${needs ? 'a stored row' : `line ${earlier}`}`,
        'ERR_HOTPAIR_DUPLICATE',
      )
    }
    if (!needs) seen.set(id, line)
  }
  return undefined
}
