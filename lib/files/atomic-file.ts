/**
 * Replaces a small file atomically and durably. After a crash it has the old or the new content,
 * never a mixture, and the new content once `save` has resolved.
 *
 *     write FILE.new ─► sync it ─► rename over FILE ─► sync the folder ─► saved
 *
 * Without the folder sync, a power loss could undo the rename. `load` also syncs, because it may
 * read the result of an interrupted save, and content that a caller has acted on must not
 * disappear.
 */

import { open, readFile, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { reasonOf } from '../api/errors.js'
import { createFile, syncFile } from './own-folder.js'

/** A file that is open for writing. */
export interface FileWriter {
  write(bytes: Uint8Array): Promise<void>
  sync(): Promise<void>
  close(): Promise<void>
}

/** File system operations. Tests and the simulator inject a failure or a crash at any of them. */
export interface Files {
  /** Resolves with undefined if the file does not exist. */
  read(path: string): Promise<Uint8Array | undefined>
  /** Creates or truncates the file. */
  create(path: string): Promise<FileWriter>
  rename(from: string, to: string): Promise<void>
  /** Calls fsync on an existing file or folder. */
  sync(path: string): Promise<void>
}

export const systemFiles: Files = {
  async read(path) {
    try {
      return await readFile(path)
    } catch (error) {
      if (isMissing(error)) return undefined
      throw error
    }
  },
  async create(path) {
    const file = await createFile(path)
    return {
      write: (bytes) => file.writeFile(bytes),
      sync: () => syncFile(file),
      close: () => file.close(),
    }
  },
  rename,
  async sync(path) {
    const file = await open(path, 'r')
    try {
      await syncFile(file)
    } finally {
      await file.close()
    }
  },
}

function isMissing(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'ENOENT'
}

export class SaveError extends Error {
  /** The file certainly has its old content. If false, it may have either. */
  readonly isUnchanged: boolean

  constructor(isUnchanged: boolean, cause: unknown) {
    super(reasonOf(cause), { cause })
    this.isUnchanged = isUnchanged
  }
}

/** Calls must not overlap. */
export class AtomicFile {
  readonly path: string
  readonly #files: Files
  readonly #folder: string
  #isAbandoned = false

  /** `folder` must exist. */
  constructor(files: Files, folder: string, name: string) {
    this.#files = files
    this.#folder = folder
    this.path = join(folder, name)
  }

  /** Reads the content and makes it durable. Resolves with undefined if there is no file. */
  async load(): Promise<Uint8Array | undefined> {
    const bytes = await this.#files.read(this.path)
    if (bytes !== undefined) await this.#files.sync(this.path)
    await this.#files.sync(this.#folder)
    return bytes
  }

  /** Reads the current content, which may not be durable yet. */
  peek(): Promise<Uint8Array | undefined> {
    return this.#files.read(this.path)
  }

  /** Replaces the content. Rejects with a `SaveError`. */
  async save(bytes: Uint8Array): Promise<void> {
    const tempPath = `${this.path}.new`
    try {
      await this.#write(tempPath, bytes)
      this.#throwIfAbandoned()
    } catch (error) {
      throw new SaveError(true, error)
    }
    try {
      await this.#files.rename(tempPath, this.path)
      await this.#files.sync(this.#folder)
    } catch (error) {
      throw new SaveError(false, error)
    }
  }

  /** Empties the file in place, which also works on a full disk and in a folder that takes no new file. */
  async truncate(): Promise<void> {
    this.#throwIfAbandoned()
    await this.#write(this.path, new Uint8Array(0))
  }

  /** Makes running and later saves fail. A rename that has already started may still complete. */
  abandon(): void {
    this.#isAbandoned = true
  }

  #throwIfAbandoned(): void {
    if (this.#isAbandoned) throw new Error('the write was cancelled')
  }

  async #write(path: string, bytes: Uint8Array): Promise<void> {
    const file = await this.#files.create(path)
    try {
      this.#throwIfAbandoned()
      if (bytes.length > 0) await file.write(bytes)
      await file.sync()
    } finally {
      await file.close()
    }
  }
}
