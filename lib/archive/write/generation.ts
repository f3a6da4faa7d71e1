/**
 * Writes one generation. Its log never waits for the other task, which uploads snapshots, checks that
 * the archive still leads to its end, and removes what has expired.
 */

import { reasonOf } from '../../api/errors.js'
import type { StoredFile, TermProgress } from '../../ports/archive.js'
import { DataTime } from '../../storage/data-time.js'
import { readSnapshotFile } from '../../storage/read-blocks.js'
import { hasTables } from '../../wire/settings.js'
import { findBreaks } from '../breaks.js'
import { type Catalog, listPieces, readCatalog } from '../catalog.js'
import {
  archiveVersion,
  Damage,
  generationId,
  groupOf,
  isFraming,
  type Manifest,
  manifestKey,
  objectBytes,
  type Point,
  padded,
  partsFolder,
  pieceKey,
  type Snapshot,
  snapshotKey,
  writeJson,
  writeObject,
} from '../format.js'
import { bytesOf, planOf } from '../plan.js'
import { timelinesOf } from '../timelines.js'
import { LineageWriter } from './lineage.js'
import { LogCursor } from './log-cursor.js'
import { dayMs, removeExpired } from './retention.js'
import type { TermSource } from './source.js'

/** A restore reads about this many times the snapshot's size in pieces, or those of a day. */
const maxLogGrowth = 2
const inspectEveryMs = 3_600_000
const inspectAgainMs = 60_000
/** A busy pair notices this soon that the archive was emptied or unmounted, or has another writer. */
const probeEveryMs = 30_000

export class GenerationWriter {
  /** It has ended because the archive lacks an object, and not because of the member's files. */
  isLost = false
  readonly #source: TermSource
  readonly #cursor: LogCursor
  #manifest: Manifest
  readonly #id: string
  readonly #lineage: LineageWriter
  /** The folders that retention has found empty. */
  readonly #emptied = new Set<string>()
  /** What the store has confirmed. */
  #end: Point
  #logBytes = 0
  #copiedUpdateNo = 0
  /** The newest snapshot that leads to `#end`, and `#logBytes` as of then. */
  #base: (Pick<Snapshot, 'at' | 'frames'> & { readonly logBytes: number }) | undefined
  /** That of the last snapshot whose upload has begun. */
  #snapshotSeq = -1
  #summary: Pick<TermProgress, 'oldestAt' | 'gaps'> = {}
  #inspectAt = Number.NEGATIVE_INFINITY
  #probed: { readonly at: number; readonly failureCount: number; readonly nextSeq: number }
  #outcome: 'complete' | 'broken' | undefined

  constructor(source: TermSource, cursor: LogCursor, parent: string | undefined) {
    const { head, keepDays, clock } = source.parts
    const { term } = source.latest
    const { pair, member } = head
    this.#source = source
    this.#cursor = cursor
    this.#end = cursor.end
    this.#manifest = {
      version: archiveVersion,
      pair,
      member,
      keepDays,
      ...term,
      base: cursor.end,
      parent,
      ...(source.damage && { followsDamage: true }),
    }
    this.#id = generationId(term, source.parts.randomId())
    this.#lineage = new LineageWriter(source, this.#id)
    this.#probed = { at: clock.now(), failureCount: source.tasks.failureCount, nextSeq: 0 }
  }

  get isDone(): boolean {
    return this.#base !== undefined && this.#copiedUpdateNo === this.#source.latest.updateNo
  }

  get progress(): Omit<TermProgress, 'termNo' | 'suspectsDamage' | 'damage'> {
    const [base, { frames, at }] = [this.#base, this.#end]
    if (base === undefined) return { wantsSnapshot: false }
    const hasNewer = (this.#source.latest.snapshot?.position.frames ?? frames) > base.frames
    const wantsSnapshot = this.#isBaseOld && !hasNewer
    return { ...this.#summary, frames, newestAt: Math.max(base.at, at), wantsSnapshot }
  }

  /** Resolves with `'broken'` if the term needs another generation. */
  async run(): Promise<'complete' | 'broken'> {
    this.#manifest = { ...this.#manifest, lineage: await this.#lineage.begin() }
    await writeJson(this.#source, manifestKey(this.#id), this.#manifest)
    const tasks = [this.#copyLog(), this.#maintain()].map((task) =>
      task.catch((error: unknown) => {
        this.#finish('broken')
        throw error
      }),
    )
    // A snapshot is finished even if the log has broken off, or a slow store might never get one.
    await Promise.allSettled(tasks)
    await Promise.all(tasks)
    return this.#outcome ?? 'broken'
  }

  #finish(outcome: 'complete' | 'broken'): void {
    if (this.#outcome !== 'broken') this.#outcome = outcome
    this.#source.tasks.wake()
  }

  async #copyLog(): Promise<void> {
    const source = this.#source
    while (this.#outcome === undefined) {
      const { updateNo, isLast, end, term } = source.latest
      const piece = await source.read(
        () => this.#cursor.next(source.latest),
        () => this.#outcome === undefined,
      )
      if (piece === undefined || piece === 'ended') return this.#finish('broken')
      if (piece === 'idle') {
        // A clean stop counts only with all its frames.
        if (end?.hasYielded || (end && this.#end.frames >= term.committed))
          await this.#lineage.update(end)
        this.#copiedUpdateNo = updateNo
      } else {
        await writeObject(source, pieceKey(this.#id, piece), piece.bodies)
        this.#end = this.#cursor.end
        for (const { length } of piece.bodies) this.#logBytes += length
        await this.#probe(piece.seq)
      }
      source.changed()
      source.tasks.wake()
      if (piece === 'idle' && isLast) this.#finish('complete')
      while (!this.#outcome && this.#copiedUpdateNo === source.latest.updateNo)
        await source.tasks.untilWoken()
    }
  }

  /** Checks that the archive still leads to this generation's end. */
  inspectSoon(): void {
    this.#inspectAt = Number.NEGATIVE_INFINITY
    this.#source.tasks.wake()
  }

  /** A volume that was away for a moment lacks the pieces of that time, up to `seq`. */
  async #probe(seq: number): Promise<void> {
    const { store, tasks, parts } = this.#source
    const { at, failureCount, nextSeq } = this.#probed
    if (parts.clock.now() - at < probeEveryMs && failureCount === tasks.failureCount) return
    const first = groupOf(nextSeq)
    const groups = Array.from({ length: groupOf(seq) - first + 1 }, (_, index) => first + index)
    let found = 0
    for await (const _ of listPieces(store, { id: this.#id, groups, pieceCount: seq + 1 }, nextSeq))
      found += 1
    const isWhole = nextSeq + found > seq && (await store.get(manifestKey(this.#id))) !== undefined
    if (isWhole) await this.#lineage.update()
    else this.inspectSoon()
    this.#probed = { at: parts.clock.now(), failureCount: tasks.failureCount, nextSeq: seq + 1 }
  }

  async #maintain(): Promise<void> {
    const source = this.#source
    if (this.#manifest.parent === undefined) await this.#uploadSnapshot()
    else await this.#inspect()
    if (this.#base === undefined) this.#finish('broken')
    while (this.#outcome === undefined && !source.latest.isBridge) {
      const isPastStart = this.#copiedUpdateNo > 0 && !this.#needsOwnSnapshot
      if (isPastStart) source.useSnapshot('none')
      if (source.parts.clock.now() >= this.#inspectAt) await this.#inspect()
      else if (this.#isSnapshotDue) await this.#uploadSnapshot()
      else await source.tasks.untilWoken()
    }
  }

  /** Handlers may depend on files or settings that have changed with this process. */
  get #needsOwnSnapshot(): boolean {
    return this.#snapshotSeq < 0 && !hasTables(this.#source.parts.head.settings)
  }

  get #isBaseOld(): boolean {
    const [base, end] = [this.#base, this.#end]
    return base !== undefined && end.frames > base.frames && end.at - base.at >= dayMs
  }

  get #isSnapshotDue(): boolean {
    const [base, { snapshot }] = [this.#base, this.#source]
    const seq = snapshot && this.#cursor.firstPieces.get(snapshot.no)
    if (!base || !snapshot || seq === undefined || seq <= this.#snapshotSeq) return false
    if (this.#needsOwnSnapshot) return true
    const isLogLong = this.#logBytes - base.logBytes >= maxLogGrowth * snapshot.bytes
    return snapshot.position.frames > base.frames && (isLogLong || this.#isBaseOld)
  }

  async #uploadSnapshot(): Promise<void> {
    const [source, logBytes] = [this.#source, this.#logBytes]
    const file = source.snapshot
    if (file === undefined) return
    const seq = this.#cursor.firstPieces.get(file.no) ?? 0
    this.#snapshotSeq = seq
    source.useSnapshot('uploading')
    const snapshot = await source.read(
      () => this.#copySnapshot(file, seq),
      () => source.latest.snapshot?.no === file.no,
    )
    source.useSnapshot('none')
    if (snapshot) this.#base = { ...snapshot, logBytes }
    source.changed()
  }

  /** Each part is an object, since a killed multipart upload would stay in a bucket unseen. */
  async #copySnapshot(file: StoredFile, seq: number): Promise<Snapshot> {
    const source = this.#source
    const latestAt = await this.#latestTimeOf(file)
    const time = new DataTime()
    const bodies: Uint8Array[] = []
    let [parts, bytes] = [0, 0]
    const place = { disk: source.files.diskOf(file), crc32c: source.crc32c }
    for await (const { entries, body } of readSnapshotFile(place, file)) {
      for (const entry of entries) time.note(entry)
      if (!isFraming(entries[0])) bodies.push(body)
      bytes += body.length
      if (bytes < objectBytes && entries[0]?.type !== 'end') continue
      await writeObject(source, partsFolder(this.#id, seq) + padded(parts++), bodies.splice(0))
      bytes = 0
    }
    const snapshot = { ...file.position, seq, at: Math.min(time.at, latestAt), parts }
    await writeObject(source, snapshotKey(this.#id, snapshot), [])
    return snapshot
  }

  /** A state without frames has only the time of a wall clock, which may be ahead of pair time. */
  async #latestTimeOf(file: StoredFile): Promise<number> {
    const { startFrames, startedAt } = this.#manifest
    const { frames } = file.position
    if (frames > startFrames) return Number.POSITIVE_INFINITY
    if (frames > 0 || startFrames === 0) return startedAt
    const cursor = new LogCursor(this.#source, file)
    for (;;) {
      const piece = await cursor.next(this.#source.latest).catch(() => undefined)
      if (typeof piece !== 'object') return startedAt
      if (piece.frames > 0) return piece.firstAt
    }
  }

  async #inspect(): Promise<void> {
    const source = this.#source
    const { clock, keepDays } = source.parts
    this.#inspectAt = clock.now() + inspectEveryMs
    const { frames } = this.#end
    const catalog = await source.tasks.retry(() => readCatalog(source))
    if (!(await this.#findBase(catalog, frames))) {
      this.#base = undefined
      this.isLost = true
      source.changed()
      this.#finish('broken')
      // Pieces without a manifest would count as damage, and never expire.
      return writeJson(source, manifestKey(this.#id), this.#manifest)
    }
    await this.#lineage.update()
    await this.#summarize(catalog)
    try {
      if (await removeExpired(catalog, { keepDays, wall: clock.wall(), emptied: this.#emptied }))
        await this.#summarize(await readCatalog(source))
      source.tasks.setFailure(removeExpired, undefined)
    } catch (error) {
      source.tasks.setFailure(removeExpired, `expired objects remain: ${reasonOf(error)}`)
      this.#inspectAt = clock.now() + inspectAgainMs
    }
  }

  /** Whether the archive has every object that the first `frames` frames need. */
  async #findBase(catalog: Catalog, frames: number): Promise<boolean> {
    const own = catalog.generations.get(this.#id)
    if (own === undefined || own.end.frames < frames) return false
    try {
      const { snapshot, sections } = await planOf(catalog, own, { at: Number.POSITIVE_INFINITY })
      const logBytes = this.#logBytes - bytesOf(sections.flatMap(({ pieces }) => pieces))
      this.#base ??= { ...snapshot, logBytes }
      return true
    } catch (error) {
      if (!(error instanceof Damage)) throw error
      this.#source.damage = error.message
      return false
    }
  }

  async #summarize(catalog: Catalog): Promise<void> {
    const timeline = timelinesOf(catalog).find(({ generations }) =>
      generations.some(({ id }) => id === this.#id),
    )
    // Listing every piece is too costly without a reason.
    const isDamaged = timeline?.generations.some(({ followsDamage }) => followsDamage)
    const { spans = [] } =
      (timeline && isDamaged ? await findBreaks(catalog, timeline) : timeline) ?? {}
    const gaps = Math.max(0, spans.length - 1)
    // The former primary may still be filling a new gap.
    if (gaps > (this.#summary.gaps ?? 0))
      this.#inspectAt = this.#source.parts.clock.now() + inspectAgainMs
    this.#summary = { oldestAt: spans[0]?.from, gaps }
    this.#source.changed()
  }
}
