/**
 * Tells the archiver which of a member's files hold committed frames, and makes a status of its
 * reports (docs/PROTOCOL.md#archive-format). The member neither reads nor sends any data for it.
 */

import { PairError } from '../api/errors.js'
import type { ProblemMessages } from '../api/problems.js'
import type { ArchiveStatus } from '../api/status.js'
import { waitForDisk } from '../files/timeout.js'
import type {
  ArchiveOptions,
  ArchiverPort,
  ArchiverReport,
  Closing,
  StoredFile,
  Term,
  TermEnd,
  TermFiles,
} from '../ports/archive.js'
import { millis } from '../util/branded.js'
import type { LogPosition } from '../wire/storage-entries.js'
import { ArchiveWatch, type WatchParts } from './archive-watch.js'
import type { StorageFile } from './folder.js'
import type { StoredFiles } from './log-feed.js'

/** Each update of a busy pair costs a request to the store. */
const updateEveryMs = 1_000
const maxLagMs = 30_000
const closeTimeoutMs = millis(5_000)
/** Later updates are merged, which overstates the lag until the archive has caught up. */
const maxBacklog = 3_600

interface FeedParts extends StoredFiles, WatchParts {
  fault(error: PairError): void
  requestSnapshot(): void
  verifyFiles(): void
}

interface EpochStart {
  readonly isPrimary: boolean
  /** The log continues. Otherwise a snapshot replaces it. */
  readonly keepsLog: boolean
  /** The log has been written since it was read. */
  readonly hasLogged: boolean
}

interface OpenTerm {
  readonly no: number
  readonly logGeneration: number
  start: Omit<Term, 'committed'>
  epoch: number
  committed: number
  /** See `TermFiles`. Its frames are committed with the snapshot that replaces them. */
  isBridge?: true
  closing?: Closing
  sent?: TermFiles
}

export class ArchiveFeed {
  readonly #options: ArchiveOptions
  readonly #parts: FeedParts
  readonly #archiver: ArchiverPort
  readonly #watch: ArchiveWatch
  /** Since when it is unknown whether the pair's calls are archived. */
  #unknownSince: number | undefined
  /** The term whose last update has not been sent. Its `no` is `#termNo`. */
  #term: OpenTerm | undefined
  /** Counts the terms of this process. A report's progress in an earlier one is ignored. */
  #termNo = 0
  /** A term lasts beyond this until the disk has all its frames. */
  #isFollowing = true
  /** The last update, and `log.writes` at that time. */
  #sent = { updateNo: 0, at: Number.NEGATIVE_INFINITY, writes: 0 }
  /** The next update is sent as soon as the disk has so many frames. */
  #urgentFrames = Number.POSITIVE_INFINITY
  /** The latest one. Its `doneUpdateNo` is at most that of `#sent`. */
  #report: ArchiverReport = { doneUpdateNo: 0, failure: undefined, progress: undefined }
  /** The committed frames that the archive lacks, oldest first. */
  #backlog: { frames: number; readonly since: number }[] = []
  /** An update covers the last entry of the backlog, so further frames begin a new one. */
  #isBacklogSent = true
  /** The history that has begun with a restored backup, or `true` until it has. */
  #restored: string | boolean = false
  /** The last recovery has given up no frame. */
  #isRecoveredWhole = false
  /** The last argument of `onCommitted`. */
  #committedNo = 0
  /** Set when a primary closes cleanly. */
  #closing: OpenTerm['closing']
  /** Set once `close` waits for the archiver. */
  #onDone: (() => void) | undefined

  constructor(options: ArchiveOptions, parts: FeedParts) {
    this.#options = options
    this.#parts = parts
    this.#archiver = options.open((report) => this.#onReport(report))
    this.#watch = new ArchiveWatch(options.url, parts, this.#archiver)
  }

  /** Call on the primary when it has committed its history up to `frameNo`. */
  onCommitted(frameNo: number): void {
    const { replica, clock } = this.#parts
    const term = this.#currentTerm()
    this.#committedNo = frameNo
    if (term.epoch !== replica.epoch) {
      term.epoch = replica.epoch
      term.start = { ...term.start, epochs: replica.epochHistory.epochs }
    }
    const frames = replica.formerFrames + frameNo
    if (frames <= term.committed) return
    term.committed = frames
    const last = this.#backlog.at(-1)
    if (last && (!this.#isBacklogSent || this.#backlog.length >= maxBacklog)) last.frames = frames
    else this.#backlog.push({ frames, since: clock.now() })
    this.#isBacklogSent = false
  }

  #currentTerm(): OpenTerm {
    const { replica, log } = this.#parts
    const open = this.#term
    const continues = open?.logGeneration === log.generation && !this.#isFollowing
    if (continues && open.start.history === replica.history) return open
    if (open?.isBridge && !this.#isFollowing) open.committed = open.start.startFrames
    return this.#beginTerm()
  }

  #beginTerm(): OpenTerm {
    const { replica, log } = this.#parts
    this.#endTerm()
    const { history, origin, formerFrames, frames: startFrames } = replica
    if (this.#restored === true) this.#restored = history
    const start = {
      ...{ startedAt: this.#pairTime, startFrames, history, origin, formerFrames, epochs: [] },
      ...(this.#restored === history && { isRestored: true as const }),
    }
    this.#backlog = this.#backlog.slice(0, 1).map(({ since }) => ({ frames: startFrames, since }))
    this.#termNo += 1
    this.#isFollowing = false
    this.#term = {
      no: this.#termNo,
      logGeneration: log.generation,
      start,
      epoch: -1,
      committed: -1,
    }
    return this.#term
  }

  get #pairTime(): number {
    const { replica, clock } = this.#parts
    const wall = clock.wall()
    const pairTime = Math.floor(wall + replica.clock.offsetFrom(clock.now(), wall))
    return Math.max(pairTime, replica.clock.last)
  }

  /** Call after each recovery. It `isWhole` if it has given up no frame. */
  onRecovered(isWhole: boolean): void {
    this.#isRecoveredWhole = isWhole
    if (this.#parts.folder.isRestored) this.#restored = true
  }

  /** Call before the log begins an epoch, or is replaced for it. */
  onEpoch({ isPrimary, keepsLog, hasLogged }: EpochStart): void {
    const { replica, log } = this.#parts
    if (!isPrimary) this.onFollowing()
    if (keepsLog) return
    const isRecovered = !hasLogged && log.frames === replica.frames
    if (isPrimary && isRecovered && this.#isRecoveredWhole) this.#bridgeRecoveredLog()
    else this.#endTerm()
  }

  /** A new primary is about to replace the log that it has recovered, whose end the archive may lack. */
  #bridgeRecoveredLog(): void {
    const { replica, log } = this.#parts
    const term = this.#beginTerm()
    const epochs = replica.epochHistory.epochs.filter(({ epoch }) => epoch <= log.epoch)
    this.#send(Object.assign(term, { isBridge: true, start: { ...term.start, epochs } }), false)
  }

  /** Call when a peer gets the state. After a failover, it could not supply the earlier frames. */
  onPeerJoining(): void {
    this.#urgentFrames = this.#parts.log.frames
  }

  /** Call when the member begins to follow a primary. */
  onFollowing(): void {
    this.#isFollowing = true
    if (this.#restored === true) this.#restored = false
    this.#trimBacklog()
  }

  /** Call when the member closes, after its last frame. */
  onClosing(isSolo: boolean): void {
    if (!this.#isFollowing) this.#closing = { at: this.#pairTime, isSolo }
  }

  /** Call when the close has written its last file. If it has replaced the log, that needs a term. */
  onClosed(): void {
    const closing = this.#closing
    if (closing && this.#parts.log.hasWritten) this.onCommitted(this.#committedNo)
    if (closing && this.#term) this.#term.closing = closing
    this.#endTerm()
  }

  /** Call before the log is replaced by the primary's state. */
  onInstalled(): void {
    this.onFollowing()
    this.#endTerm()
  }

  /** Call before the log is replaced or stopped, and when its files are lost. */
  onLogEnding(): void {
    this.#endTerm()
  }

  #endTerm(): void {
    if (this.#term) this.#send(this.#term, true)
    this.#term = undefined
    this.#trimBacklog()
  }

  /** Call after each write, and at the interval of the writes. */
  update(): void {
    const { log } = this.#parts
    const term = this.#term?.isBridge && !this.#isFollowing ? undefined : this.#term
    const isWritten = term && this.#isFollowing && log.durable.frames >= term.committed
    if (term && (isWritten || term.logGeneration !== log.generation)) this.#endTerm()
    else if (term && this.#isDue(term)) this.#send(term, false)
    if (log.failure !== undefined) this.#archiver.releaseFiles()
    this.#watch.update(this.#isFollowing)
    this.#unknownSince = this.#isUnknown
      ? (this.#unknownSince ?? this.#parts.clock.now())
      : undefined
  }

  #isDue({ sent, committed }: OpenTerm): boolean {
    const { log, clock, folder } = this.#parts
    if (sent === undefined || log.durable.frames >= this.#urgentFrames) return true
    if (clock.now() - this.#sent.at < updateEveryMs) return false
    const hasSnapshot = folder.snapshot?.no !== sent.snapshot?.no
    return hasSnapshot || log.writes !== this.#sent.writes || committed !== sent.term.committed
  }

  #send(term: OpenTerm, isLast: boolean): void {
    const { log, clock } = this.#parts
    const isOnDisk = term.logGeneration === log.generation && (log.hasWritten || term.isBridge)
    const files = isOnDisk ? filesOf(this.#parts) : term.sent
    if (files === undefined) return
    const updateNo = this.#sent.updateNo + 1
    const { no: termNo, start, committed, isBridge = false } = term
    const ending = { isLast, isBridge, end: isLast ? this.#endOf(term) : undefined }
    term.sent = { ...files, updateNo, termNo, term: { ...start, committed }, ...ending }
    this.#sent = { updateNo, at: clock.now(), writes: log.writes }
    if (log.durable.frames >= this.#urgentFrames) this.#urgentFrames = Number.POSITIVE_INFINITY
    this.#isBacklogSent = true
    const last = this.#backlog.at(-1)
    // The frames that are not on the disk yet are far younger than the rest of this update.
    if (last && isOnDisk && log.failure === undefined && last.frames > log.durable.frames) {
      last.frames = log.durable.frames
      if (this.#backlog.length >= maxBacklog) this.#backlog.pop()
      this.#backlog.push({ frames: committed, since: clock.now() })
      this.#isBacklogSent = false
    }
    this.#archiver.update(term.sent)
  }

  #endOf({ closing, isBridge }: OpenTerm): TermEnd | undefined {
    if (closing) return { closing }
    return this.#isFollowing && !isBridge ? { hasYielded: true } : undefined
  }

  #onReport(report: ArchiverReport): void {
    const before = this.#report.progress
    this.#report = report
    this.#watch.findings = report.findings ?? this.#watch.findings
    const progress = this.#progress
    // The archive has lost frames that it had.
    if (
      progress &&
      before?.termNo === progress.termNo &&
      (before.frames ?? -1) > (progress.frames ?? -1)
    )
      this.#backlog.unshift({
        frames: before.frames ?? 0,
        since: this.#backlog[0]?.since ?? this.#parts.clock.now(),
      })
    this.#trimBacklog()
    if (progress?.wantsSnapshot && this.#term) this.#parts.requestSnapshot()
    if (progress?.suspectsDamage && !before?.suspectsDamage) this.#parts.verifyFiles()
    const damage = report.progress?.damage
    if (damage !== undefined && damage !== before?.damage) {
      const text = `${damage}, so the archive continues from a new snapshot; hotpair archive lists the moments that are lost`
      this.#parts.fault(new PairError('ERR_HOTPAIR_ARCHIVE', text))
    }
    if (this.#isDone) this.#onDone?.()
  }

  get #progress(): ArchiverReport['progress'] {
    const { progress } = this.#report
    return progress?.termNo === this.#termNo ? progress : undefined
  }

  get #isDone(): boolean {
    return this.#report.doneUpdateNo === this.#sent.updateNo
  }

  get #isActive(): boolean {
    return !this.#isFollowing || this.#term !== undefined || !this.#isDone
  }

  #trimBacklog(): void {
    const archived = this.#progress?.frames ?? -1
    this.#backlog = this.#isActive ? this.#backlog.filter(({ frames }) => frames > archived) : []
  }

  get #isUnknown(): boolean {
    const isBlind = this.#isFollowing && this.#report.failure !== undefined
    return isBlind || this.#watch.doubtOf(this.#isFollowing)?.isLatent === false
  }

  get status(): ArchiveStatus {
    const now = this.#parts.clock.now()
    const isUnknown = this.#isUnknown
    // 0 says that nothing is missing, so a shorter lag must not be rounded to it.
    const ageOf = (since: number | undefined) =>
      since === undefined ? 0 : Math.max(1, now - since)
    const unknownMs = isUnknown ? ageOf(this.#unknownSince ?? now) : 0
    const lagMs = Math.round(Math.max(unknownMs, ageOf(this.#backlog[0]?.since)))
    const isActive = this.#isActive
    const { newestAt, oldestAt, gaps } = (isActive && this.#progress) || {}
    const working = lagMs > maxLagMs ? 'behind' : isActive ? 'ok' : 'standby'
    const state = this.#report.failure === undefined && !isUnknown ? working : 'failing'
    return { url: this.#options.url, state, lagMs, oldestAt, newestAt, gaps }
  }

  get problems(): ProblemMessages {
    const { url, state } = this.status
    const failure = this.#report.failure ?? this.#watch.doubtOf(this.#isFollowing)?.text
    const text = `the archive ${url} lacks frames that are more than ${maxLagMs / 1_000} s old`
    return {
      ...(failure !== undefined && { 'archive-failing': failure }),
      ...(state === 'behind' && { 'archive-behind': text }),
    }
  }

  /** Gives the archiver a few seconds for the rest. The next primary can also archive it. */
  async close(): Promise<void> {
    if (!this.#isDone) {
      const done = new Promise<void>((resolve) => {
        this.#onDone = resolve
      })
      await waitForDisk(done, this.#parts.clock, closeTimeoutMs)
    }
    this.#archiver.close()
    if (this.#backlog.length === 0) return
    const text = `this member closes before the archive ${this.#options.url} has its last frames; keep its files until a primary has caught up`
    this.#parts.fault(new PairError('ERR_HOTPAIR_ARCHIVE', text))
  }
}

/** The intact logs that lead to the end without a break, and the snapshot if it is among them. */
function filesOf({ folder, log }: StoredFiles): Pick<TermFiles, 'snapshot' | 'logs'> {
  const fileOf = ({ no, path, id, bytes }: StorageFile, at: LogPosition): StoredFile => {
    const { epoch, frameEpoch, frames } = at
    return { no, path, id, bytes, position: { epoch, frameEpoch, frames } }
  }
  const { snapshot, chain, segments } = folder
  const logs: StoredFile[] = []
  for (const segment of chain.length === 0 ? [] : segments.toReversed()) {
    const { no, link, isDamaged } = segment
    if (!link || isDamaged || no + 1 !== (logs[0]?.no ?? no + 1)) break
    logs.unshift(fileOf(segment, link))
    if (link.previousBytes === 0) break
  }
  const at = chain.length === 0 ? log.durable : logs.find(({ no }) => no === snapshot?.no)?.position
  return {
    snapshot: snapshot && at && !snapshot.isDamaged ? fileOf(snapshot, at) : undefined,
    logs,
  }
}
