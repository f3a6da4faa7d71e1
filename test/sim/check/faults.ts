/**
 * A member reports a fault only after something that can cause it. Any other is a false alarm.
 *
 * Most causes count from their injection until the pair is next sound. Damage to a file counts for the
 * whole run, because a copy of the disk can bring it back.
 */

import type { PairError } from '#lib/api/errors.js'
import { type MemberId, peerOf } from '#lib/util/branded.js'
import { flakyText } from '../tables/service.js'
import type { World } from '../world.js'

export const rememberedEpochs = 64

type Cause =
  | 'pause'
  | 'failing disk'
  | 'broken disk'
  | 'broken folder'
  | 'changed files'
  | 'lost record'
  | 'failing store'
  | 'lost contact'

/** Each of these explains one report. */
type Failure = 'delivery' | 'effect' | 'slow effect'

interface Report {
  readonly world: World
  readonly check: FaultCheck
  readonly id: MemberId
  readonly message: string
  /** Whether the cause has hit the reporting member, or `who`. */
  readonly had: (cause: Cause, who?: MemberId) => boolean
}

const hadEither = ({ had, id }: Report, cause: Cause) => had(cause) || had(cause, peerOf(id))

function namesDamagedFile({ world, message }: Report, id: MemberId): boolean {
  const { disks, pair } = world
  return [disks[id], disks[id].permits, pair.diskOf(id)].some((disk) =>
    [...(disk?.damaged ?? [])].some((path) => message.includes(path.split('/').at(-1))),
  )
}

function runsOtherCode({ world: { settings } }: Report): boolean {
  return settings.deploys && settings.tables !== 'always'
}

/** The member has a backlog, and has used all the time of its close for that. */
function hasUploadedThroughClose({ world, check, id }: Report): boolean {
  const { cause, at } = world.eventsOf('role', id).at(-1) ?? {}
  const now = world.clock.now()
  return cause === 'closed' && now - at >= 5_000 && now - check.uploadedAt[id] < 200
}

const hasHiddenInput = ({ world }: Report) => world.settings.hiddenInput !== undefined

/** By code, without `ERR_HOTPAIR_`. */
export const causes: Readonly<Record<string, (report: Report) => boolean>> = {
  // ERRORS.md: "the archive cannot be read or written, or is behind"
  // ARCHIVE.md: "A clean stop waits up to 5 s for the last upload."
  ARCHIVE: (report) =>
    report.had('failing store') || report.had('failing disk') || hasUploadedThroughClose(report),

  // ERRORS.md: "`deliver` failed and is retried"
  DELIVER: ({ check, id }) => check.takeFailure('delivery', id),

  // ERRORS.md: "outputs, replies or states differ under equal code"
  // WITHOUT-TABLES.md: "After a crash, the primary's disk may have fewer calls"
  DIVERGED: (report) =>
    hasHiddenInput(report) ||
    (/continues although/.test(report.message) && hasDifferedFromPrimary(report)),

  // ERRORS.md: "an effect's `run` failed"
  // EFFECTS.md: "Aborts an attempt, which fails with `ERR_HOTPAIR_TIMEOUT`"
  EFFECT: ({ check, had, message }) =>
    message.includes('did not settle')
      ? had('pause') || check.takeFailure('slow effect')
      : check.takeFailure('effect'),

  // ERRORS.md: "the folder is unusable, or its record is damaged"
  FOLDER: (report) =>
    /has taken more/.test(report.message)
      ? report.had('pause') || report.had('failing disk')
      : report.had('broken folder') || namesDamagedFile(report, report.id),

  // ERRORS.md: "a state transfer failed and is retried"
  LOAD: (report) =>
    hasHiddenInput(report) ||
    (report.world.settings.kind === 'shared' && !/log/.test(report.message)) ||
    hadEither(report, 'broken disk') ||
    hadEither(report, 'changed files') ||
    namesDamagedFile(report, peerOf(report.id)),

  // ERRORS.md: "there is too little memory for a state transfer"
  NO_MEMORY: ({ world, message }) =>
    world.settings.memory !== undefined && /the disk cannot keep/.test(message),

  // WITHOUT-TABLES.md: "An app's `process` throws or returns a promise"
  PROCESS_THREW: ({ message }) => message.includes(flakyText),

  // ERRORS.md: "changed code differs from the primary, or a replay from the stored log"
  RESULTS_DIFFER: (report) => runsOtherCode(report) || hasHiddenInput(report),

  // ERRORS.md: "the standby lost sync at least three times in a row"
  RESYNC: (report) =>
    report.world.eventsOf('resync').length >= 3 &&
    (hasHiddenInput(report) ||
      ['pause', 'failing disk', 'lost contact'].some((cause) => hadEither(report, cause))),

  // STORAGE.md: "If it finds damage, it emits `ERR_HOTPAIR_STORAGE` with the file and offset."
  // STORAGE.md: "If files were deleted, replaced, truncated or added, it emits `ERR_HOTPAIR_STORAGE`"
  // STORAGE.md: "`ERR_HOTPAIR_STORAGE`: the folder is inaccessible"
  STORAGE: (report) =>
    /is damaged|has lost the state/.test(report.message)
      ? report.had('changed files') || namesDamagedFile(report, report.id)
      : report.had('broken disk'),

  // ERRORS.md: "a stored file is missing or corrupt"
  STORAGE_DAMAGED: (report) =>
    /cannot be read/.test(report.message)
      ? report.had('broken disk')
      : report.had('changed files') || namesDamagedFile(report, report.id),

  // STORAGE.md: "does not join if the primary's state comes from another `init()` call"
  STORAGE_FOREIGN: (report) => hadEither(report, 'changed files'),

  // STORAGE.md: "This reports a possible loss, and also follows a crash of an idle pair, a `force()`
  // and a restore."
  STORAGE_LOSS: ({ world }) => world.judge.excuses.isInDoubt,

  // STORAGE.md: "One member has become primary from an old disk, and its peer returns with committed
  // frames that it lacks."
  // ARBITERS.md: "The peer ran alone during a partition."
  STORAGE_NEWER: (report) => hadEither(report, 'changed files') || report.had('lost record'),

  // STORAGE.md: "A primary remembers its last 64 epochs. A member that has been away for longer cannot
  // tell whether the primary has all its calls."
  STORAGE_SET_ASIDE: ({ world, id }) => {
    const leftAt = world
      .eventsOf('role', id)
      .findLast(({ role }) => /primary|standby/.test(role)).at
    const since = world.eventsOf('mode', peerOf(id)).filter(({ at }) => at > leftAt)
    return new Set(since.map(({ epoch }) => epoch)).size >= rememberedEpochs
  },

  // ERRORS.md: "another application version wrote the stored log"
  STORAGE_VERSION: runsOtherCode,
}

function hasDifferedFromPrimary({ world, id }: Report): boolean {
  const isDifference = ({ code, message }: PairError) =>
    code === 'ERR_HOTPAIR_RESULTS_DIFFER' && /from the primary's/.test(message)
  return world.faults.some((fault) => fault.id === id && isDifference(fault.error))
}

export class FaultCheck {
  /** When each member last stored an object in the archive. */
  readonly uploadedAt = { a: Number.NEGATIVE_INFINITY, b: Number.NEGATIVE_INFINITY }
  readonly #world: World
  /** Until when each cause has lasted, by `${cause} ${id}`. */
  readonly #until = new Map<string, number>()
  readonly #failures = new Map<string, number>()
  #soundAt = 0

  constructor(world: World) {
    this.#world = world
  }

  /** Called by a driver that announces every fault. Without that, nothing is checked. */
  start(): void {
    this.#world.on('fault', ({ id }, error) => this.#onFault(id, error))
    this.#world.on('event', ({ id }, { type, error }) => {
      if (type === 'fault') this.#onFault(id, error)
    })
  }

  /** Without `id`, it hits both members. */
  onCause(cause: Cause, id?: MemberId, ms = 0): void {
    for (const key of (id ? [id] : ['a', 'b']).map((each) => `${cause} ${each}`))
      this.#until.set(key, Math.max(this.#until.get(key) ?? 0, this.#world.clock.now() + ms))
  }

  onFailure(what: Failure, id?: MemberId): void {
    const key = `${what} ${id}`
    this.#failures.set(key, (this.#failures.get(key) ?? 0) + 1)
  }

  takeFailure(what: Failure, id?: MemberId): boolean {
    const key = `${what} ${id}`
    const count = this.#failures.get(key) ?? 0
    if (count > 0) this.#failures.set(key, count - 1)
    return count > 0
  }

  onSound(): void {
    this.#soundAt = this.#world.clock.now()
  }

  #onFault(id: MemberId, error: PairError): void {
    const world = this.#world
    const had = (cause: Cause, who = id) => this.#until.get(`${cause} ${who}`) >= this.#soundAt
    const isCaused = causes[error.code.replace('ERR_HOTPAIR_', '')]
    if (isCaused?.({ world, check: this, id, message: error.message, had })) return
    world.findings.reportFault(id, error, isCaused && 'false alarm')
  }
}
