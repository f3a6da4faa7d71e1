/** Archives one term: it continues an earlier generation if it can, or else begins with a snapshot. */

import type { TermProgress } from '../../ports/archive.js'
import { hasTables } from '../../wire/settings.js'
import { type Generation, listGenerations, readCatalog } from '../catalog.js'
import { epochOfGeneration } from '../format.js'
import { precedes } from '../timelines.js'
import { GenerationWriter } from './generation.js'
import type { ArchiveIdentity } from './identity.js'
import { LogCursor } from './log-cursor.js'
import type { TermSource } from './source.js'

/** The generations that are read at a failover. */
const maxCandidates = 8

export class TermWriter {
  readonly source: TermSource
  readonly #identity: ArchiveIdentity
  #generation: GenerationWriter | undefined
  #mayContinue = true

  constructor(source: TermSource, identity: ArchiveIdentity) {
    this.source = source
    this.#identity = identity
  }

  get isDone(): boolean {
    return this.#generation?.isDone === true
  }

  get progress(): TermProgress {
    const { latest, unreadable, tasks, damage } = this.source
    const suspectsDamage = unreadable.size > 0 && tasks.failure !== undefined
    return {
      termNo: latest.termNo,
      wantsSnapshot: false,
      suspectsDamage,
      damage,
      ...this.#generation?.progress,
    }
  }

  inspectSoon(): void {
    this.#generation?.inspectSoon()
  }

  /** Rejects only if it is cancelled. */
  async run(): Promise<void> {
    const { source } = this
    while (!(await source.tasks.retry(() => this.#writeGeneration()))) source.changed()
  }

  /** Resolves with whether the term needs no other. */
  async #writeGeneration(): Promise<boolean> {
    const { source } = this
    await source.tasks.retry(() => this.#identity.check('primary'))
    const { isBridge } = source.latest
    while (isBridge && !source.latest.isLast) await source.tasks.untilWoken()
    const continued = this.#mayContinue ? await this.#continue() : undefined
    this.#mayContinue = false
    const generation = continued ?? (isBridge ? undefined : await this.#begin())
    if (generation === undefined) return true
    this.#generation = generation
    const files = source.latest
    if ((await generation.run()) === 'complete') return true
    if (continued || generation.isLost) return false
    // The same files would fail in the same way.
    while (source.latest === files && !files.isLast) await source.tasks.untilWoken()
    return files.isLast
  }

  async #continue(): Promise<GenerationWriter | undefined> {
    const { source } = this
    const parent = await source.tasks.retry(() => this.#findParent())
    if (parent === undefined) return undefined
    const { end } = parent
    const { isBridge, term } = source.latest
    // Where handlers are replayed, another process's log is continued only to avoid a gap.
    const leavesNoGap = (source.snapshot?.position.frames ?? Number.NaN) <= end.frames
    const prefersSnapshot = leavesNoGap && !hasTables(source.parts.head.settings)
    if (isBridge ? end.frames >= term.committed : prefersSnapshot) return undefined
    const cursor = await LogCursor.after(source, source.latest.logs, end).catch(() => undefined)
    return cursor && new GenerationWriter(source, cursor, parent.id)
  }

  /** The generation that has the most of this member's frames, and that has added the last one. */
  async #findParent(): Promise<Generation | undefined> {
    const { source } = this
    const { term } = source.latest
    const epoch = term.epochs.at(-1)?.epoch ?? 0
    const all = await listGenerations(source.store)
    const ids = all.filter((id) => (epochOfGeneration(id) ?? 0) <= epoch).slice(-maxCandidates)
    const { generations } = await readCatalog(source, ids)
    return [...generations.values()]
      .filter(({ parent, snapshots }) => parent !== undefined || snapshots.length > 0)
      .filter((each) => each.end.frames > each.base.frames && precedes(each, term))
      .sort((one, other) => one.end.frames - other.end.frames)
      .at(-1)
  }

  /** Waits for a snapshot that has only committed frames. */
  async #begin(): Promise<GenerationWriter | undefined> {
    const { source } = this
    for (source.useSnapshot('awaited'); ; await source.tasks.untilWoken()) {
      const { snapshot, latest } = source
      if (snapshot && snapshot.position.frames <= latest.term.committed) {
        source.useSnapshot('uploading')
        return new GenerationWriter(source, new LogCursor(source, snapshot), undefined)
      }
      if (latest.isLast) return undefined
    }
  }
}
