/**
 * Reads a member's files slowly in the background, so that damage is found while the state is still in
 * memory (docs/STORAGE.md#damaged-files). It has no timer, and keeps no file open between two ticks.
 */

import { type PairError, reasonOf } from '../api/errors.js'
import { FileCheck, PieceBuffer } from './file-check.js'
import type { StorageFile, StorageFolder } from './folder.js'
import { damageError } from './read-blocks.js'

/** With two ticks a second: 0.5 MiB/s, and 8 MiB/s if there is a reason to hurry. */
const bytesPerTick = 262_144
const hurriedBytesPerTick = 16 * bytesPerTick
/** Opening a file counts as reading this much, which bounds the calls for many small logs. */
const openBytes = 16_384
/**
 * Between two passes. It doubles while each finds damage, or a disk that corrupts every write would
 * soon be full of files that were set aside.
 */
const minRestTicks = 10
const maxRestTicks = 7_200
/** A wrong checksum is read once more. A read error may be brief, so it must last for two seconds. */
const attemptsAfterMismatch = 2
const attemptsAfterError = 5
/** These say nothing about the file. */
const shortages: readonly unknown[] = ['EMFILE', 'ENFILE', 'ENOMEM']

interface Job {
  readonly file: StorageFile
  check?: FileCheck
  /** The attempts in a row that have failed at the check's offset. */
  failures: number
}

interface ScrubberOwner {
  /** Whether the files are meant to hold the state now, and the disk works. */
  mayRead(): boolean
  onDamage(file: StorageFile, error: PairError): void
}

export class Scrubber {
  readonly #folder: StorageFolder
  readonly #owner: ScrubberOwner
  readonly #buffer = new PieceBuffer()
  #pass: Job[] = []
  /** These come first. */
  #hurried: Job[] = []
  #hurry: 'logs' | 'all' | undefined
  /** The bytes that may be read before the next tick. A long piece leaves a debt. */
  #credit = 0
  #restTicks = minRestTicks
  #restedTicks = 0
  #hasFoundDamage = false
  #isReading = false

  constructor(folder: StorageFolder, owner: ScrubberOwner) {
    this.#folder = folder
    this.#owner = owner
  }

  /** Verifies these files from the next tick on, at a higher rate. */
  hurry(files: 'logs' | 'all'): void {
    if (this.#hurry !== 'all') this.#hurry = files
  }

  /** Call twice a second. */
  tick(): void {
    if (this.#isReading || !this.#owner.mayRead()) return
    this.#plan()
    const jobs = this.#hurried.length > 0 ? this.#hurried : this.#pass
    if (jobs.length === 0) return
    const bytes = jobs === this.#hurried ? hurriedBytesPerTick : bytesPerTick
    this.#credit = Math.min(0, this.#credit) + bytes
    this.#isReading = true
    void this.#run(jobs).finally(() => {
      this.#isReading = false
    })
  }

  #plan(): void {
    if (this.#hurry !== undefined) {
      // A long snapshot keeps its progress, or repeated joins could keep it from ever being verified.
      const begun = this.#hurried.filter(({ file }) => file === this.#folder.snapshot)
      this.#hurried = [...this.#jobs(this.#hurry === 'all' && begun.length === 0), ...begun]
      this.#hurry = undefined
    }
    if (this.#pass.length > 0 || ++this.#restedTicks < this.#restTicks) return
    const longer = Math.min(maxRestTicks, 2 * this.#restTicks)
    this.#restTicks = this.#hasFoundDamage ? longer : minRestTicks
    this.#hasFoundDamage = false
    this.#restedTicks = 0
    this.#pass = this.#jobs(true)
  }

  #jobs(hasSnapshot: boolean): Job[] {
    const { snapshot, segments } = this.#folder
    const files = [...segments.toReversed(), ...(hasSnapshot && snapshot ? [snapshot] : [])]
    return files.map((file) => ({ file, failures: 0 }))
  }

  async #run(jobs: Job[]): Promise<void> {
    for (let job = jobs[0]; job && this.#credit > 0 && this.#owner.mayRead(); job = jobs[0]) {
      const bytes = this.#folder.verifiableBytes(job.file)
      if (bytes > 0) {
        job.check ??= new FileCheck(bytes, this.#folder.place.crc32c)
        if (!(await this.#continue(job, job.check))) return
      }
      jobs.shift()
    }
  }

  /** Resolves with whether the job has ended. */
  async #continue(job: Job, check: FileCheck): Promise<boolean> {
    let [what, attempts] = ['a block is missing or fails its checksum', attemptsAfterMismatch]
    try {
      if (await this.#read(job, check)) return check.isDone
    } catch (error) {
      if (error instanceof Error && 'code' in error && shortages.includes(error.code)) return false
      what = `it cannot be read (${reasonOf(error)})`
      attempts = attemptsAfterError
    }
    job.failures = (await this.#isFileAtFault(job.file)) ? job.failures + 1 : 0
    if (job.failures < attempts) return false
    this.#hasFoundDamage = true
    this.#owner.onDamage(job.file, damageError(job.file.path, check.offset, what))
    return true
  }

  /** Reads as far as the credit allows. Resolves with false at a damaged block. */
  async #read(job: Job, check: FileCheck): Promise<boolean> {
    this.#credit -= openBytes
    const reader = await this.#folder.place.disk.open(job.file.path)
    try {
      // The page cache would hide what the disk has.
      if (check.offset === 0 || job.failures > 0) await reader.dropCache?.()
      do {
        const { offset } = check
        this.#credit -= check.stepBytes
        const isIntact = await check.step(reader, this.#buffer)
        if (check.offset > offset) job.failures = 0
        if (!isIntact) return false
      } while (!check.isDone && this.#credit > 0 && this.#owner.mayRead())
      return true
    } finally {
      await reader.close().catch(() => {})
    }
  }

  /** Not if the whole disk fails, or the file was compacted, deleted, truncated or replaced. */
  async #isFileAtFault(file: StorageFile): Promise<boolean> {
    try {
      await this.#folder.check('all')
      return this.#owner.mayRead() && this.#folder.verifiableBytes(file) > 0
    } catch {
      return false
    }
  }
}
