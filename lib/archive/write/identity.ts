/**
 * Checks that a member may write to the archive, and that this is the one it has used before. A mount
 * point without its volume, or an emptied bucket, would otherwise pass for a new archive.
 */

import type { ArchiveCheck, ArchiveFindings } from '../../ports/archive.js'
import { listGenerations, readCatalog } from '../catalog.js'
import { claimArchive, historyOfGeneration, idKey, ownerKey, readArchiveId } from '../format.js'
import type { ArchiverParts } from './source.js'

/** The newest ones of a history have its last frame. */
const maxGenerationsRead = 8

export class ArchiveIdentity {
  findings: ArchiveFindings | undefined
  /** What the next attempts check. */
  request: ArchiveCheck = { peerId: '', expected: undefined }
  readonly #parts: ArchiverParts
  readonly #onChange: (isOther: boolean) => void
  /** One attempt at a time, so that no earlier result replaces a later one. */
  #running: Promise<unknown> = Promise.resolve()

  /** `isOther`: the URL leads to another archive than at the last check. */
  constructor(parts: ArchiverParts, onChange: (isOther: boolean) => void) {
    this.#parts = parts
    this.#onChange = onChange
  }

  /**
   * One attempt. Only a `primary` gives the archive an ID, since not every store can refuse a second
   * one. `write` also proves the permission for that.
   */
  check(purpose: 'read' | 'write' | 'primary'): Promise<void> {
    const result = this.#running.then(() => this.#check(purpose))
    this.#running = result.catch(() => {})
    return result
  }

  async #check(purpose: 'read' | 'write' | 'primary'): Promise<void> {
    const { store, head, randomId, memory } = this.#parts
    const { peerId, expected } = this.request
    const owner = await claimArchive(store, head.pair)
    if (purpose === 'write') await store.put(ownerKey, owner)
    let id = await readArchiveId(store)
    if (id === '' && purpose === 'primary') {
      await store.put(idKey, Buffer.from(`${JSON.stringify({ version: 1, id: randomId() })}\n`))
      id = await readArchiveId(store)
    }
    const known = await memory.read()
    if (known === undefined && id !== '') await memory.write(id)
    const lacksFrames = expected !== undefined && !(await this.#has(expected))
    const before = this.findings?.id || id
    this.findings = { id, isReplaced: known !== undefined && known !== id, peerId, lacksFrames }
    this.#onChange(before !== id)
  }

  async #has({ history, frames }: NonNullable<ArchiveCheck['expected']>): Promise<boolean> {
    const all = await listGenerations(this.#parts.store)
    const ids = all.filter((id) => historyOfGeneration(id) === history).slice(-maxGenerationsRead)
    for (const id of ids.reverse()) {
      const { end } = (await readCatalog(this.#parts, [id])).generations.get(id) ?? {}
      if (end && end.frames >= frames) return true
    }
    return false
  }
}
