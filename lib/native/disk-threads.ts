/**
 * File calls on the addon's own threads. Node.js has four threads for files, DNS and crypto, so a
 * burst of the application's work there would hold up every write of the log.
 *
 * A call takes an idle thread, or starts one. So a slow call delays no other, until all are busy.
 * Errors have the `code` and wording of those from `node:fs`.
 */

import { constants } from 'node:os'
// A named import would fail on Bun, before a member can be refused there.
import util from 'node:util'
import type { FileStats, Overwrite } from '../ports/storage.js'
import { Deque } from '../util/deque.js'
import type { FileFacts } from './binding.js'
import { callNative } from './failure.js'
import { loadBinding } from './load.js'

/** The system calls, in the order of `Operation` in native/disk/file_call.hpp. */
const fileOperations = [
  ...['open', 'close', 'write', 'read', 'fsync', 'ftruncate'],
  ...['stat', 'rename', 'unlink', 'scandir', 'fadvise', 'overwrite', 'writev'],
] as const

interface CallArguments {
  readonly fd?: number
  readonly number?: number
  readonly path?: string
  readonly target?: string
  readonly parts?: readonly Uint8Array[]
}

/** Threads are a resource of the process, which all its members share. */
const threads = { started: 0, idle: [] as number[], waiting: new Deque<(thread: number) => void>() }

function call<Result>(
  operation: (typeof fileOperations)[number],
  args: CallArguments,
): Promise<Result> {
  const binding = loadBinding()
  const { fd = 0, number = 0, path = '', target = '', parts = [] } = args
  const code = fileOperations.indexOf(operation)
  return new Promise((resolve, reject) => {
    const start = (thread: number) => {
      const done = (errno: number, result: unknown) => {
        release(thread)
        // Each operation has one type of result, which its caller below names.
        if (errno === 0) resolve(result as Result)
        else reject(errorOf(errno, operation, args))
      }
      try {
        callNative(() => binding.callFile(thread, [code, fd, number, path, target, parts], done))
      } catch (error) {
        reject(error)
        release(thread)
      }
    }
    const mayStart = threads.started < binding.facts.diskThreads
    const thread = threads.idle.pop() ?? (mayStart ? threads.started++ : undefined)
    if (thread === undefined) threads.waiting.push(start)
    else start(thread)
  })
}

function release(thread: number): void {
  const next = threads.waiting.shift()
  if (next) next(thread)
  else threads.idle.push(thread)
}

function errorOf(errno: number, syscall: string, { path, target }: CallArguments): Error {
  // Node.js has no text for some errors, such as ESTALE and EDQUOT.
  const name = Object.entries(constants.errno).find(([, value]) => value === errno)?.[0]
  const [code, text] = util.getSystemErrorMap().get(-errno) ?? [name ?? 'UNKNOWN', `error ${errno}`]
  const names = [path, target].flatMap((name) => (name === undefined ? [] : [` '${name}'`]))
  const error = new Error(`${code}: ${text}, ${syscall}${names.join(' ->')}`)
  return Object.assign(error, { code, errno: -errno, syscall })
}

function statsOf([, device, inode, size, birth]: FileFacts): FileStats {
  return { id: `${device}:${inode}`, size, ...(birth > 0n && { birth: String(birth) }) }
}

/** An open file. The stats are as of when it was opened. */
export class ThreadFile implements FileStats {
  readonly id: string
  readonly birth: string | undefined
  readonly size: number
  readonly #fd: number
  readonly #running = new Set<Promise<unknown>>()
  #closed: Promise<void> | undefined

  private constructor(facts: FileFacts) {
    const { id, birth, size } = statsOf(facts)
    this.id = id
    this.birth = birth
    this.size = size
    this.#fd = facts[0]
  }

  /** A new file gets mode 0600. */
  static async open(path: string, flags: number): Promise<ThreadFile> {
    return new ThreadFile(await call('open', { path, number: flags }))
  }

  /** For a synchronous call. It is valid until `close`. */
  get fd(): number {
    return this.#fd
  }

  /** Writes everything, or rejects. Neither `parts` nor their bytes may change meanwhile. */
  append(parts: readonly Uint8Array[], note?: Overwrite): Promise<void> {
    const file = note?.file
    if (note === undefined || !(file instanceof ThreadFile) || file.#closed)
      return this.#call('write', { parts })
    return this.#call('writev', { number: file.#fd, parts: [...parts, note.bytes] }, file)
  }

  /** As `append`, but at the start of the file. */
  overwrite(bytes: Uint8Array): Promise<void> {
    return this.#call('overwrite', { parts: [bytes] })
  }

  /** Reads into `spare` or new memory. The result is shorter than `length` only at the file's end. */
  async read(at: number, length: number, spare?: Uint8Array): Promise<Uint8Array> {
    const bytes = spare?.subarray(0, length) ?? new Uint8Array(length)
    return bytes.subarray(0, await this.#call<number>('read', { number: at, parts: [bytes] }))
  }

  sync(): Promise<void> {
    return this.#call('fsync', {})
  }

  dropCache(): Promise<void> {
    return this.#call('fadvise', {})
  }

  truncate(length: number): Promise<void> {
    return this.#call('ftruncate', { number: length })
  }

  /** Waits for the running calls, because another file may get this descriptor. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= Promise.allSettled(this.#running).then(() => call('close', { fd: this.#fd }))
    return this.#closed
  }

  /** `other` is a second file that the call uses. */
  async #call<Result>(
    operation: (typeof fileOperations)[number],
    args: CallArguments,
    other?: ThreadFile,
  ): Promise<Result> {
    if (this.#closed !== undefined) throw new Error('the file is closed')
    const running = call<Result>(operation, { ...args, fd: this.#fd })
    this.#running.add(running)
    if (other) other.#running.add(running)
    try {
      return await running
    } finally {
      this.#running.delete(running)
      if (other) other.#running.delete(running)
    }
  }
}

export const pathCalls = {
  stat: async (path: string): Promise<FileStats> => statsOf(await call('stat', { path })),
  rename: (path: string, target: string): Promise<void> => call('rename', { path, target }),
  unlink: (path: string): Promise<void> => call('unlink', { path }),
  list: (path: string): Promise<string[]> => call('scandir', { path }),
} as const
