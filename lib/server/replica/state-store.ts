/**
 * The ways to store the application's state: a plain JavaScript value, a shared state in a memory
 * region, or the tables of a service.
 *
 * They differ in initialization, digest and snapshot. The snapshot of a plain state contains the
 * state. The others contain only its digest, because their pages travel separately.
 * A snapshot is fully validated before anything changes.
 */

import { serialize } from 'node:v8'
import { PairError, reasonOf } from '../../api/errors.js'
import type { App, PlainApp, SharedApp } from '../../api/options.js'
import {
  type IncomingPages,
  type InitShapes,
  type ProgramClasses,
  programOf,
  type TableProgram,
  tableProgramOf,
} from '../../api/program.js'
import type { IncomingTransfer, RegionPort } from '../../ports/region.js'
import { withGlobals } from '../../runtime/replicated-globals.js'
import { historyId } from '../../util/branded.js'
import { isThenable } from '../../util/thenable.js'
import { checkState } from '../inspect/check-state.js'
import { isObject } from '../inspect/clone-check.js'
import { repair, withoutCauses } from '../inspect/clone-repairs.js'
import { digestOf } from '../inspect/digest.js'
import { ifHeapAllows } from '../inspect/heap-guard.js'
import { findMissingData } from '../inspect/missing-data.js'
import { RoundTripCheck } from '../inspect/round-trip.js'
import { FrameRandom } from './application.js'
import {
  deserializeState,
  packMeta,
  type SnapshotMeta,
  type SnapshotVersion,
  snapshotRejected,
  unpackMeta,
  versionWithInstances,
} from './snapshot.js'
import type { TimerTable } from './timers.js'

/** A mark is a nonzero 48-bit number. If two marks collide, the full digest exposes it. */
const markCount = 2n ** 48n - 1n

/** A digest takes as long as serializing, so only a state that needs a few milliseconds gets one. */
const maxSnapshotSlices = 8

/** A larger snapshot is not checked for lost data, because even measuring its data can take long. */
const maxCheckedSnapshotBytes = 4 * 1_048_576

/** The version of `checks`, which a plain state adds to the metadata. Readers skip any other. */
const checksVersion = 1

/** The pages received for a region or for tables, staged until they are installed. */
export type ReceivedPages<State = unknown> =
  | Pick<IncomingTransfer, 'arrived' | 'install'>
  | IncomingPages<State>

/** The memory of a shared state. */
export type StateMemory = Pick<RegionPort, 'buffer' | 'digest' | 'mark'>

/** What wrote a snapshot, as far as it differs from this member's application. */
export interface OtherProgram {
  readonly version?: string | undefined
  /** The fingerprint of a service. */
  readonly code?: string | undefined
}

/** The validated contents of a snapshot. */
export interface RestoredSnapshot<State> {
  readonly meta: SnapshotMeta
  readonly state: State
}

export interface StateStore<State> {
  /** Whether a snapshot contains the state itself. */
  readonly isInSnapshot: boolean
  /** Whether the last snapshot lacks a digest, so that its receiver cannot verify it. */
  readonly hasOmittedDigest: boolean
  /** Whether the application has its own `snapshot` and `restore`. Those of `classes` lose nothing. */
  readonly isConverted: boolean
  /** What is transferred and compared in place of `state`. Throws `ERR_HOTPAIR_STATE`. */
  dataOf(state: State): unknown
  /**
   * Describes the plain data that `restore(snapshot(state))` loses, if any. Without `checkRestore`,
   * that is what a restored snapshot has lost. Never throws.
   */
  findDataLoss(state: State): string | undefined
  /** Creates the initial state. Throws `ERR_HOTPAIR_STATE` if the application's `init()` fails. */
  init(): State
  /**
   * `restore(snapshot(state))`, which replaces `state`. Call it after another restored state was
   * discarded, because `restore` may have kept references to that one. Throws `ERR_HOTPAIR_STATE`.
   */
  reload(state: State): State
  digest(state: State | undefined, timers: TimerTable): bigint
  /**
   * Marks a point at which both members have the same state, so that a later transfer can skip
   * unchanged pages. Both must pass an equal `point`.
   */
  mark(point: unknown): void
  /** Throws `ERR_HOTPAIR_STATE` if the state cannot be transferred. */
  snapshot(
    meta: Omit<SnapshotMeta, 'digest'>,
    state: State | undefined,
    maxVersion?: SnapshotVersion,
  ): Uint8Array
  /**
   * Restores a snapshot and, for a shared state, its `pages`. `check` may throw to reject it.
   * Throws `ERR_HOTPAIR_LOAD`, `ERR_HOTPAIR_STATE` or `ERR_HOTPAIR_MIGRATE` without changing
   * anything.
   */
  restore(
    snapshot: Uint8Array,
    check: (meta: SnapshotMeta) => void,
    pages: ReceivedPages<State> | undefined,
    from?: OtherProgram,
  ): RestoredSnapshot<State>
}

interface PlainOptions {
  /** Replaces the function by which states are compared. */
  readonly digestOf?: typeof digestOf | undefined
  /** If set, the snapshot of a state of more than `maxSnapshotSlices` such slices has no digest. */
  readonly digestSliceWork?: number | undefined
  /** See `MemberOptions`. */
  readonly checkRestore?: boolean | undefined
  readonly checkShape?: boolean | undefined
  /** The caller passes the restored state to a `migrate` of its own. */
  readonly isMigrated?: boolean
  /** Reports the plain data that a snapshot loses, each path once. */
  readonly onDataLoss?: (error: PairError) => void
}

export function createStateStore<State>(
  app: App<State>,
  region: StateMemory | undefined,
  options: PlainOptions = {},
): StateStore<State> {
  const tables = tableProgramOf<State>(app)
  if (app.state === undefined && tables) return new TableStateStore(app, tables)
  if (app.state === undefined) return new PlainStateStore(app, options)
  if (region !== undefined) return new SharedStateStore(app, region)
  throw new PairError('ERR_HOTPAIR_INVARIANT', 'a shared state has no region')
}

class PlainStateStore<State> implements StateStore<State> {
  readonly isInSnapshot = true
  readonly isConverted: boolean
  hasOmittedDigest = false
  readonly #app: PlainApp<State>
  readonly #digestOf: typeof digestOf
  readonly #maxDigestedValues: number
  readonly #roundTrip: RoundTripCheck
  readonly #options: PlainOptions
  readonly #shapes: InitShapes | undefined
  readonly #classes: ProgramClasses | undefined
  readonly #hasHooks: boolean
  #restoredLoss: string | undefined

  constructor(app: PlainApp<State>, options: PlainOptions) {
    this.#app = app
    this.#classes = programOf(app)?.classes
    this.#hasHooks = typeof app.snapshot === 'function' && typeof app.restore === 'function'
    this.isConverted = this.#hasHooks && !this.#classes?.instances
    this.#digestOf = options.digestOf ?? digestOf
    this.#maxDigestedValues =
      maxSnapshotSlices * (options.digestSliceWork ?? Number.POSITIVE_INFINITY)
    this.#roundTrip = new RoundTripCheck({
      restore: (data) => this.#convert('restore', () => app.restore?.(data)),
      isService: programOf(app) !== undefined,
    })
    this.#options = options
    this.#shapes = programOf(app)?.shapes
  }

  init(): State {
    return this.#create(() => this.#callInit())
  }

  /**
   * A library's object may write another image after a load than after its creation, as SQLite does.
   * Every other copy of this state will be a restored one, so this one starts as such too.
   */
  #create(create: () => State): State {
    const state = create()
    let isImage = false
    let data: unknown
    const dataOf = () => (data ??= this.dataOf(state))
    try {
      this.#shapes?.record(dataOf())
      isImage = this.isConverted && this.#roundTrip.isImage(state, dataOf)
      if (!isImage) return state
      const digest = digestOf(data)
      const copy = this.reload(state)
      const isWhole = findMissingData(state, copy).length === 0
      if (isWhole && digestOf(this.dataOf(copy)) === digest) return copy
    } catch {
      // A transfer reports a `snapshot` or `restore` that fails.
    }
    // The hook that ran last must be the one whose result is used.
    return isImage ? create() : state
  }

  reload(state: State): State {
    if (!this.isConverted) return state
    const data = this.dataOf(state)
    const { problem, repairs } = checkState(data)
    if (problem !== undefined) throw notTransferable(problem)
    const { dictionaries, causes, locked } = repairs
    const parts = [{ dictionaries, causes, locked }, data]
    const [clonedRepairs, clone] = partsOf(withoutCauses(repairs, () => serialize(parts)))
    repair(clonedRepairs)
    this.#shapes?.load(clone, this.#shapes.save(data))
    return this.#convert('restore', () => this.#app.restore?.(clone))
  }

  #callInit(): State {
    const state = callInit(() => this.#app.init())
    if (!isThenable(state)) return state
    throw new PairError('ERR_HOTPAIR_STATE', 'init() returned a promise; it must be synchronous')
  }

  dataOf(state: State | undefined): unknown {
    if (!this.#hasHooks || state === undefined) return state
    return this.#convert('snapshot', () => this.#app.snapshot?.(state))
  }

  findDataLoss(state: State): string | undefined {
    if (!this.isConverted || !this.#options.checkRestore) return this.#restoredLoss
    return this.#roundTrip.findLoss(state, () => this.dataOf(state))
  }

  /** Calls `app.snapshot` or `app.restore`. They run outside a frame, so time stands at 0. */
  #convert<Result>(name: string, convert: () => Result | undefined): Result {
    let result: Result | undefined
    try {
      result = this.#app.replicateGlobals === true ? withGlobals(fixedValues(), convert) : convert()
    } catch (cause) {
      if (!this.isConverted && cause instanceof PairError) throw cause
      throw new PairError('ERR_HOTPAIR_STATE', `${name}() threw: ${reasonOf(cause)}`, { cause })
    }
    if (result !== undefined && !isThenable(result)) return result
    // An unhandled rejection would end the process.
    if (isThenable(result)) result.then(undefined, () => {})
    throw new PairError('ERR_HOTPAIR_STATE', `${name}() must return its result synchronously`)
  }

  digest(state: State | undefined, timers: TimerTable): bigint {
    return this.#digestOf([this.dataOf(state), timers])
  }

  mark(): void {}

  snapshot(
    meta: Omit<SnapshotMeta, 'digest'>,
    live: State | undefined,
    maxVersion: SnapshotVersion = 6,
  ): Uint8Array {
    const data = this.dataOf(live)
    const { checkRestore, onDataLoss } = this.#options
    const shape = data === undefined ? undefined : this.#shapes?.save(data)
    const sample = this.isConverted ? this.#roundTrip.sampleOf(live) : undefined
    const checks = (shape ?? sample) !== undefined && {
      checks: { version: checksVersion, shape, sample },
    }
    const snapshot = this.#serialize({ ...meta, ...checks }, data, maxVersion)
    if (checkRestore && this.isConverted && snapshot.length <= maxCheckedSnapshotBytes) {
      const loss = this.#roundTrip.findNewLoss(live, data)
      if (loss) onDataLoss?.(loss)
    }
    return snapshot
  }

  #serialize(
    meta: Omit<SnapshotMeta, 'digest'>,
    state: unknown,
    maxVersion: SnapshotVersion,
  ): Uint8Array {
    const { problem, repairs: found, values } = checkState(state, meta.timers)
    if (problem !== undefined) throw notTransferable(problem)
    const digestState = () => digestOf([state, meta.timers])
    const isSmall = values <= this.#maxDigestedValues
    // Without a digest, the checksums of the chunks still protect the transfer.
    const digest =
      maxVersion === 5 ? digestState() : isSmall ? ifHeapAllows(digestState) : undefined
    this.hasOmittedDigest = digest === undefined
    const repairs = {
      dictionaries: found.dictionaries,
      causes: maxVersion === 5 ? [] : found.causes,
      locked: found.locked,
    }
    const packed = packMeta({ ...meta, digest, repairs }, maxVersion)
    if (isObject(state) && this.#classes?.hasInstances(state, meta.timers.entries))
      Object.assign(packed, { version: versionWithInstances })
    try {
      return withoutCauses(repairs, () => serialize([packed, state]))
    } catch (error) {
      throw new PairError(
        'ERR_HOTPAIR_STATE',
        `the state cannot be cloned for a snapshot: ${reasonOf(error)}. Keep functions and sockets out of it.`,
        { cause: error },
      )
    }
  }

  restore(
    snapshot: Uint8Array,
    check: (meta: SnapshotMeta) => void,
    _pages: ReceivedPages | undefined,
    from: OtherProgram = {},
  ): RestoredSnapshot<State> {
    const { meta, state, sample } = this.#unpack(snapshot)
    check(meta)
    if (meta.digest !== undefined) {
      const digest = ifHeapAllows(() => digestOf([state, meta.timers]))
      if (digest !== undefined && digest !== meta.digest) throw digestMismatch(meta)
    }
    const { version, code } = from
    if (isObject(state))
      this.#classes?.checkKnown(
        state,
        meta.timers.entries,
        version !== undefined || this.#options.isMigrated === true,
      )
    if (version !== undefined) {
      // `migrate` may change its argument, so a second call needs a new one.
      const unused = [state]
      const migrate = () => this.#migrate(unused.pop() ?? this.#unpack(snapshot).state, version)
      return { meta, state: this.#create(migrate) }
    }
    if (code !== undefined && this.#options.checkShape !== false) this.#checkFit(state, code)
    if (!this.#hasHooks) return { meta, state }
    const restored: State = this.#convert('restore', () => this.#app.restore?.(state))
    // Other code may build another state from the same data.
    const loss = code === undefined && this.#roundTrip.findRestoredLoss(sample, restored)
    if (loss) {
      this.#restoredLoss = loss.message
      this.#options.onDataLoss?.(loss)
    }
    return { meta, state: restored }
  }

  #unpack(snapshot: Uint8Array) {
    const [packed, state] = partsOf(snapshot)
    const meta = unpackMeta(packed)
    if (meta.repairs) repair(meta.repairs)
    const { shape, sample } = checksOf(packed)
    if (shape !== undefined) this.#shapes?.load(state, shape)
    return { meta, state, sample }
  }

  #checkFit(data: unknown, fromCode: string): void {
    const misfit = this.#shapes?.findMisfit(data, fromCode)
    if (misfit === undefined) return
    const text =
      `the code has changed but its version has not, and the state does not fit it: ${misfit}; ` +
      'give the service a new version and a migrate function, start the former code, ' +
      'or set the option checkShape to false if the code handles both shapes'
    throw new PairError('ERR_HOTPAIR_MIGRATE', text)
  }

  #migrate(state: unknown, fromVersion: string): State {
    const from = `the state of version ${JSON.stringify(fromVersion)}`
    if (this.#app.migrate === undefined) {
      throw new PairError('ERR_HOTPAIR_MIGRATE', `${from} cannot be used: define migrate`)
    }
    let migrated: State
    try {
      migrated = this.#app.migrate(state, fromVersion)
    } catch (cause) {
      const text = `app.migrate failed for ${from}: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_MIGRATE', text, { cause })
    }
    // Check now. Otherwise the problem would appear only when this member is primary and has to
    // send a snapshot.
    const isMissing = migrated === undefined && state !== undefined
    const problem = isMissing ? 'undefined' : transferProblem(this.dataOf(migrated))
    if (problem === undefined) return migrated
    const text = `app.migrate returned an unusable result for ${from}: it is or contains ${problem}`
    throw new PairError('ERR_HOTPAIR_MIGRATE', text)
  }
}

class SharedStateStore<State> implements StateStore<State> {
  readonly isInSnapshot = false
  readonly isConverted = false
  readonly hasOmittedDigest = false
  readonly #app: SharedApp<State>
  readonly #region: StateMemory
  readonly #state: State
  readonly #canonicalise: () => void
  #isZeroed = true

  constructor(app: SharedApp<State>, region: StateMemory) {
    const { state, canonicalise } = app.state.open(region.buffer)
    this.#app = app
    this.#region = region
    this.#state = state
    this.#canonicalise = canonicalise
  }

  init(): State {
    if (!this.#isZeroed) new Uint8Array(this.#region.buffer).fill(0)
    this.#isZeroed = false
    const returned: unknown = callInit(() => this.#app.init?.(this.#state))
    if (returned === undefined) return this.#state
    throw new PairError(
      'ERR_HOTPAIR_STATE',
      'init() of a shared state must return nothing; fill in the state that is passed to it',
    )
  }

  dataOf(state: State): unknown {
    return state
  }

  findDataLoss(): undefined {}

  reload(state: State): State {
    return state
  }

  digest(_state: State | undefined, timers: TimerTable): bigint {
    this.#canonicalise()
    return digestOf([this.#region.digest(), timers])
  }

  mark(point: unknown): void {
    this.#region.mark(Number(digestOf(point) % markCount) + 1)
  }

  snapshot(
    meta: Omit<SnapshotMeta, 'digest'>,
    _state: unknown,
    maxVersion?: SnapshotVersion,
  ): Uint8Array {
    return serialize(packMeta({ ...meta, digest: digestOf([meta.timers]) }, maxVersion))
  }

  restore(
    snapshot: Uint8Array,
    check: (meta: SnapshotMeta) => void,
    received: ReceivedPages | undefined,
  ): RestoredSnapshot<State> {
    const pages = received && 'arrived' in received ? received : undefined
    const [packed, digest] = partsOf(snapshot)
    if (!(packed instanceof Uint8Array) || typeof digest !== 'bigint') throw formatError()
    const meta = unpackMeta(deserializeSnapshot(packed))
    check(meta)
    if (digestOf([meta.timers]) !== meta.digest) throw digestMismatch(meta)
    if (pages?.arrived !== digest) {
      const what = pages?.arrived === undefined ? 'have not arrived' : 'do not match its digest'
      throw snapshotRejected(`its pages ${what}`)
    }
    pages.install()
    this.#isZeroed = false
    return { meta, state: this.#state }
  }
}

class TableStateStore<State> implements StateStore<State> {
  readonly isInSnapshot = false
  readonly isConverted = false
  readonly hasOmittedDigest = false
  readonly #app: PlainApp<State>
  readonly #tables: TableProgram<State>

  constructor(app: PlainApp<State>, tables: TableProgram<State>) {
    this.#app = app
    this.#tables = tables
  }

  init(): State {
    return this.#app.init()
  }

  dataOf(state: State): unknown {
    return this.#tables.summary(state)
  }

  findDataLoss(): undefined {}

  reload(state: State): State {
    return state
  }

  digest(state: State | undefined, timers: TimerTable): bigint {
    return digestOf([state && this.dataOf(state), timers.settings, timers.entries.length])
  }

  mark(): void {}

  snapshot(meta: Omit<SnapshotMeta, 'digest'>, state: State | undefined): Uint8Array {
    return serialize(packMeta({ ...meta, digest: this.digest(state, meta.timers) }))
  }

  /** A `version` means that the snapshot is that of a service with `init`. */
  restore(
    snapshot: Uint8Array,
    check: (meta: SnapshotMeta) => void,
    pages: ReceivedPages<State> | undefined,
    { version }: OtherProgram = {},
  ): RestoredSnapshot<State> {
    if (version !== undefined) {
      const former = new PlainStateStore(this.#app, { isMigrated: true })
      const { meta, state } = former.restore(snapshot, check, undefined)
      return { meta, state: this.#tables.migrate(state, version) }
    }
    const meta = unpackMeta(deserializeSnapshot(snapshot))
    check(meta)
    if (!pages || !('take' in pages)) throw snapshotRejected('its pages have not arrived')
    const verify = (state: State) => {
      if (this.digest(state, meta.timers) !== meta.digest) throw digestMismatch(meta)
    }
    return { meta, state: pages.take(verify) }
  }
}

/** The same values in every call, on both members. */
function fixedValues() {
  const generator = new FrameRandom(historyId('0'.repeat(32)), 0)
  return { now: 0, random: () => generator.random(), uuid: () => generator.uuid() }
}

/** Calls the application's `init()`, and names it in any error. */
function callInit<Value>(init: () => Value): Value {
  try {
    return init()
  } catch (cause) {
    throw new PairError('ERR_HOTPAIR_STATE', `init() threw: ${reasonOf(cause)}`, { cause })
  }
}

/** Describes what would keep `state` from being transferred, if anything. */
function transferProblem(state: unknown): string | undefined {
  return isThenable(state) ? 'a promise' : checkState(state).problem
}

/** Completes the snapshot of a shared state with the digest of the pages that were sent. */
export function sealSnapshot(snapshot: Uint8Array, digest: bigint): Uint8Array {
  return serialize([snapshot, digest])
}

/** A snapshot is an array of two values. The caller validates them. */
function partsOf(snapshot: Uint8Array) {
  const parts = deserializeSnapshot(snapshot)
  if (!Array.isArray(parts) || parts.length !== 2) throw formatError()
  return parts
}

function deserializeSnapshot(snapshot: Uint8Array): unknown {
  try {
    return deserializeState(snapshot)
  } catch (cause) {
    const text = `the snapshot cannot be deserialized: ${reasonOf(cause)}`
    throw new PairError('ERR_HOTPAIR_STATE', text, { cause })
  }
}

function checksOf(packed: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const { checks } = packed
  return isObject(checks) && checks['version'] === checksVersion ? checks : {}
}

function notTransferable(problem: string): PairError {
  const text = `cannot send a snapshot: the state holds ${problem}; store plain data, add the class to a service's classes, or add snapshot() and restore()`
  return new PairError('ERR_HOTPAIR_STATE', text)
}

function formatError(): PairError {
  return new PairError('ERR_HOTPAIR_STATE', 'the snapshot has an unexpected format')
}

function digestMismatch({ frameNo }: SnapshotMeta): PairError {
  return snapshotRejected(`state digest mismatch at frame ${frameNo}`)
}
