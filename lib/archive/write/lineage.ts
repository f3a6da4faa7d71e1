/** Records which other histories a generation's writer has found, and how its term ends (`../runs.ts`). */

import type { TermEnd } from '../../ports/archive.js'
import { listGenerations } from '../catalog.js'
import {
  type ArchivePlace,
  historyOfGeneration,
  type Lineage,
  lineageVersion,
  noteKey,
  writeJson,
} from '../format.js'

export class LineageWriter {
  readonly #place: ArchivePlace
  readonly #id: string
  readonly #seen = new Set<string>()
  #end: TermEnd | undefined
  #noteCount = 0

  constructor(place: ArchivePlace, id: string) {
    this.#place = place
    this.#id = id
  }

  /** For the manifest. */
  async begin(): Promise<Lineage> {
    await this.#look()
    return this.#lineage
  }

  /** Writes a note if there is news. Each note has all that the earlier ones have. */
  async update(end?: TermEnd): Promise<void> {
    const hasNews = await this.#look()
    if (!hasNews && end === undefined) return
    this.#end ??= end
    const key = noteKey(this.#id, this.#noteCount++)
    await writeJson(this.#place, key, { ...this.#lineage, ...this.#end })
  }

  get #lineage(): Lineage {
    return { version: lineageVersion, seen: [...this.#seen] }
  }

  async #look(): Promise<boolean> {
    const histories = (await listGenerations(this.#place.store)).map(historyOfGeneration)
    const { size } = this.#seen
    for (const each of histories) if (each !== historyOfGeneration(this.#id)) this.#seen.add(each)
    return this.#seen.size > size
  }
}
