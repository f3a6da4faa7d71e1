/** The files of one term, as the member last described them, and the means to archive them. */

import type { ObjectStore, StoredFile, TermFiles } from '../../ports/archive.js'
import type { ClockPort } from '../../ports/clock.js'
import type { StorageDisk, StoragePlace } from '../../ports/storage.js'
import type { ArchivePlace } from '../format.js'
import { HeldFiles } from './held-files.js'
import type { ArchiveMemory } from './memory.js'
import { Tasks } from './tasks.js'

const heldLogBytes = 16_777_216
const maxHeldLogs = 64

export interface ArchiverParts extends ArchivePlace, Pick<StoragePlace, 'head'> {
  readonly disk: Pick<StorageDisk, 'open'>
  readonly clock: ClockPort
  readonly keepDays: number
  readonly memory: ArchiveMemory
  /** Returns hexadecimal digits that no other generation has. */
  randomId(): string
}

export class TermSource implements ArchivePlace {
  latest: TermFiles
  /** The last object that was found missing. */
  damage: string | undefined
  /** The reads that are being repeated. */
  readonly unreadable: Set<unknown> = new Set()
  readonly parts: ArchiverParts
  /** It repeats each request until that succeeds. */
  readonly store: ObjectStore
  readonly crc32c: ArchivePlace['crc32c']
  readonly files: HeldFiles
  readonly tasks: Tasks
  readonly changed: () => void
  #snapshot: StoredFile | undefined
  /** While `awaited`, a newer snapshot takes its place once the logs after it are gone. */
  #use: 'none' | 'awaited' | 'uploading' = 'awaited'

  constructor(parts: ArchiverParts, first: TermFiles, onChange: () => void) {
    const tasks = new Tasks(parts.clock, onChange)
    const { store } = parts
    this.latest = first
    this.parts = parts
    this.crc32c = parts.crc32c
    this.files = new HeldFiles(parts.disk)
    this.tasks = tasks
    this.changed = onChange
    this.store = {
      url: store.url,
      put: (key, bytes) => tasks.retry(() => store.put(key, bytes)),
      get: (key) => tasks.retry(() => store.get(key)),
      list: (folder) => tasks.retry(() => store.list(folder)),
      remove: (key) => store.remove(key),
    }
    this.update(first)
  }

  /** The one to upload. At first it is the oldest of the term, which leaves the smallest gap. */
  get snapshot(): StoredFile | undefined {
    return this.#snapshot
  }

  update(files: TermFiles): void {
    this.latest = files
    this.useSnapshot(this.#use)
    this.tasks.wake()
  }

  useSnapshot(use: 'none' | 'awaited' | 'uploading'): void {
    const { snapshot, logs } = this.latest
    const hasLogs = logs.some(({ no }) => no === this.#snapshot?.no)
    if (use === 'none' || (use === 'awaited' && !hasLogs)) this.#snapshot = snapshot
    this.#use = use
    const held = use !== 'none' && this.#snapshot ? [this.#snapshot] : []
    // A member that takes its peer's state removes its logs at once.
    let bytes = 0
    for (const log of logs.slice(-maxHeldLogs).reverse()) {
      if (bytes < heldLogBytes) held.push(log)
      bytes += log.bytes
    }
    this.files.hold(held)
  }

  /** Repeats `run` while the term lasts and the member `hasFile`. Otherwise resolves with undefined. */
  async read<Result>(
    run: () => Promise<Result>,
    hasFile: () => boolean,
  ): Promise<Result | undefined> {
    const isUseful = () => {
      this.unreadable.add(run)
      return !this.latest.isLast && hasFile()
    }
    const result = await this.tasks.retry(run, isUseful).catch(() => undefined)
    this.unreadable.delete(run)
    this.tasks.throwIfCancelled()
    return result
  }

  close(): void {
    this.tasks.cancel()
    this.files.hold([])
  }
}
