/** Downloads the objects of a plan, and yields their blocks as a storage folder would. */

import { bodyOf } from '../../files/log-file.js'
import type { FileBlock } from '../../storage/read-blocks.js'
import { decodeResults, encodeResults, type StorageEntry } from '../../wire/storage-entries.js'
import { decodeLoggedSlice } from '../../wire/verification.js'
import { type ArchivePlace, bodyOfAll, Damage, decodeObject, isResults } from '../format.js'
import type { Plan } from '../plan.js'
import { prefetch } from '../prefetch.js'

/** Rejects with `Damage`. */
export async function* readObjects(
  place: ArchivePlace,
  objects: readonly { readonly key: string }[],
): AsyncGenerator<readonly FileBlock[]> {
  const load = async ({ key }: { readonly key: string }) => ({
    key,
    bytes: await place.store.get(key),
  })
  for await (const { key, bytes } of prefetch(objects, load)) yield decodeObject(place, key, bytes)
}

/** Rejects with `Damage`. */
export async function* readPlan(place: ArchivePlace, plan: Plan): AsyncGenerator<FileBlock> {
  const { snapshot } = plan
  try {
    for await (const blocks of readObjects(place, [snapshot, ...plan.parts])) yield* blocks
  } catch (error) {
    throw error instanceof Damage ? new Damage(snapshot.key, error.message) : error
  }
  const link = { ...snapshot, type: 'link', previousBytes: 0 } as const
  yield { path: snapshot.key, offset: 0, entries: [link], body: bodyOf(link) }
  let position = snapshot.frames
  for (const { pieces, frames } of plan.sections) {
    const filter = new SectionFilter(position, { frames, at: plan.at })
    let index = 0
    for await (const blocks of readObjects(place, pieces)) {
      const key = pieces[index++]?.key ?? ''
      for (const block of blocks) {
        const kept = filter.pass(block, key)
        if (kept) yield kept
      }
    }
    position = filter.position
  }
}

/** Ends the log of one generation at a moment, or at the frame after which the next continues. */
class SectionFilter {
  position: number
  readonly #end: { readonly frames: number; readonly at: number }
  #hasEnded = false
  /** The slices of a state digest must not continue a pass of another member. */
  #hasPass = false
  #head: Uint8Array = new Uint8Array()

  constructor(position: number, end: { readonly frames: number; readonly at: number }) {
    this.position = position
    this.#end = end
  }

  pass(block: FileBlock, key: string): FileBlock | undefined {
    if (block.entries[0]?.type === 'head') {
      if (Buffer.compare(block.body, this.#head) === 0) return undefined
      this.#head = block.body
    }
    const entries: StorageEntry[] = []
    for (const entry of block.entries) {
      if (entry.type === 'input' && !this.#hasEnded && entry.position !== this.position + 1) {
        throw new Damage(key, `${block.path} does not continue frame ${this.position}`)
      }
      const kept = this.#keep(entry)
      if (kept) entries.push(kept)
    }
    if (!this.#hasEnded && entries.length === block.entries.length) return block
    return entries.length === 0 ? undefined : { ...block, entries, body: bodyOfAll(entries) }
  }

  #keep(entry: StorageEntry): StorageEntry | undefined {
    this.#hasEnded ||= this.position >= this.#end.frames
    this.#hasEnded ||= entry.type === 'input' && Math.floor(entry.stamp) > this.#end.at
    if (this.#hasEnded) return isResults(entry) ? this.#resultsIn(entry.bytes) : undefined
    if (entry.type === 'input') this.position = entry.position
    const logged = entry.type === 'part' && !this.#hasPass && decodeLoggedSlice(entry.bytes)
    if (!logged) return entry
    this.#hasPass = logged.slice.index === 0
    return this.#hasPass ? entry : undefined
  }

  /** Results are logged after later frames, and a recovery checks the last calls against them. */
  #resultsIn(bytes: Uint8Array): StorageEntry | undefined {
    const { first, frames } = decodeResults(bytes)
    if (first > this.position || frames.length === 0) return undefined
    return { type: 'part', bytes: encodeResults(first, frames.slice(0, this.position - first + 1)) }
  }
}
