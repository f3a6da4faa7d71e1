/** A JavaScript value: the state of an `app`, or of a service with `init`. One snapshot holds all of it. */

import { serialize } from 'node:v8'
import { PairError, reasonOf } from '../../api/errors.js'
import type { PlainApp } from '../../api/options.js'
import { type InitShapes, type ProgramClasses, programOf } from '../../api/program.js'
import { withGlobals } from '../../globals/replicated-globals.js'
import { historyId } from '../../util/branded.js'
import { isThenable } from '../../util/thenable.js'
import { checkState } from '../inspect/check-state.js'
import { isObject } from '../inspect/clone-check.js'
import { repair, withoutCauses } from '../inspect/clone-repairs.js'
import { digestOf } from '../inspect/digest.js'
import { ifHeapAllows } from '../inspect/heap-guard.js'
import { findMissingData } from '../inspect/missing-data.js'
import { RoundTripCheck } from '../inspect/round-trip.js'
import { FrameRandom } from '../replica/application.js'
import {
  digestMismatch,
  packMeta,
  partsOf,
  type SnapshotMeta,
  type SnapshotVersion,
  unpackMeta,
  versionWithInstances,
} from '../replica/snapshot.js'
import type { TimerTable } from '../replica/timers.js'
import type { ReceivedPages, SenderParts, TransferMethod } from '../transfer/method.js'
import { SnapshotSender } from '../transfer/snapshot.js'
import {
  callInit,
  type OtherProgram,
  type RestoredSnapshot,
  StateMachine,
  type Traits,
} from './state-machine.js'

const appTraits: Traits = {
  replicates: 'inputs',
  changesInput: true,
  userKey: undefined,
  isInSnapshot: true,
  hasIncrementalDigest: false,
  logsResults: false,
  storesBy: 'copy',
}

const serviceTraits: Traits = {
  ...appTraits,
  changesInput: false,
  userKey: 'state',
  logsResults: true,
}

/** A digest takes as long as serializing, so only a state that needs a few milliseconds gets one. */
const maxSnapshotSlices = 8

/** A larger snapshot is not checked for lost data, because even measuring its data can take long. */
const maxCheckedSnapshotBytes = 4 * 1_048_576

/** The version of `checks`, which a plain state adds to the metadata. Readers skip any other. */
const checksVersion = 1

export interface HeapOptions {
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

export class HeapMachine<State> extends StateMachine<State> {
  override readonly isConverted: boolean
  readonly #app: PlainApp<State>
  readonly #digestOf: typeof digestOf
  readonly #maxDigestedValues: number
  readonly #roundTrip: RoundTripCheck
  readonly #options: HeapOptions
  readonly #shapes: InitShapes | undefined
  readonly #classes: ProgramClasses | undefined
  readonly #hasHooks: boolean
  #restoredLoss: string | undefined

  constructor(app: PlainApp<State>, options: HeapOptions) {
    super(app, programOf(app) ? serviceTraits : appTraits)
    this.#app = app
    this.#classes = programOf(app)?.classes
    this.#hasHooks = typeof app.snapshot === 'function' && typeof app.restore === 'function'
    this.isConverted = this.#hasHooks && !this.#classes?.instances
    this.#digestOf = options.digestOf ?? digestOf
    this.#maxDigestedValues =
      maxSnapshotSlices * (options.digestSliceWork ?? Number.POSITIVE_INFINITY)
    this.#roundTrip = new RoundTripCheck({
      restore: (data) => this.#convert('restore', () => app.restore?.(data)),
      userKey: this.traits.userKey,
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

  override reload(state: State): State {
    if (!this.isConverted) return state
    const data = this.dataOf(state)
    const { problem, repairs } = checkState(data, this.traits)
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

  override dataOf(state: State | undefined): unknown {
    if (!this.#hasHooks || state === undefined) return state
    return this.#convert('snapshot', () => this.#app.snapshot?.(state))
  }

  override findDataLoss(state: State): string | undefined {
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

  createSender({ snapshots, clock }: SenderParts<State>): TransferMethod {
    return new SnapshotSender(snapshots, clock)
  }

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
    const {
      problem,
      repairs: found,
      values,
    } = checkState(state, { ...this.traits, timers: meta.timers })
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
      packed.version = Math.max(packed.version, versionWithInstances)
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

  #transferProblem(data: unknown): string | undefined {
    return isThenable(data) ? 'a promise' : checkState(data, this.traits).problem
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
    const problem = isMissing ? 'undefined' : this.#transferProblem(this.dataOf(migrated))
    if (problem === undefined) return migrated
    const text = `app.migrate returned an unusable result for ${from}: it is or contains ${problem}`
    throw new PairError('ERR_HOTPAIR_MIGRATE', text)
  }
}

/** The same values in every call, on both members. */
function fixedValues() {
  const generator = new FrameRandom(historyId('0'.repeat(32)), 0)
  return { now: 0, random: () => generator.random(), uuid: () => generator.uuid() }
}

function checksOf(packed: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const { checks } = packed
  return isObject(checks) && checks['version'] === checksVersion ? checks : {}
}

function notTransferable(problem: string): PairError {
  const text = `cannot send a snapshot: the state holds ${problem}; store plain data, add the class to a service's classes, or add snapshot() and restore()`
  return new PairError('ERR_HOTPAIR_STATE', text)
}
