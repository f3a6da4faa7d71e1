/**
 * What the program's state is kept in: a plain JavaScript value, or fields in a region.
 *
 * The two differ in how a history begins, in what is digested, and in what the image of a load
 * holds: a plain state travels in it whole; of a shared one it has the digest only, because its
 * bytes come by the side connection. What an image says is checked before anything is changed.
 */

import { serialize } from 'node:v8'
import { PairError, reasonOf } from '../../api/errors.js'
import type { App, PlainApp, SharedApp } from '../../api/options.js'
import type { RegionArrival, RegionPort } from '../../ports/region.js'
import { isThenable } from '../../util/thenable.js'
import { type Repairs, repair, withoutCauses } from './clone-repairs.js'
import { digestOf, digestToSend } from './digest.js'
import { ifHeapAllows } from './heap-guard.js'
import {
  deserializeState,
  packMeta,
  type SnapshotMeta,
  type SnapshotVersion,
  unpackMeta,
} from './snapshot.js'
import { StateScan } from './state-scan.js'
import type { TimerTable } from './timers.js'

/** Marks are numbers of 48 bits but 0: what two moments have in common by chance is found out. */
const markCount = 2n ** 48n - 1n

/** What has come of a region, beside the one in use. */
export type Pages = Pick<RegionArrival, 'arrived' | 'install'>

/** Where a shared state lies: what is needed of a region here. */
export type StateMemory = Pick<RegionPort, 'buffer' | 'digest' | 'mark'>

/** What came out of an image, found to be right. */
export interface Restored<State> {
  readonly meta: SnapshotMeta
  readonly state: State
}

export interface StateStore<State> {
  /** An image holds the state itself. */
  readonly isInSnapshot: boolean
  /** The state with which a history begins. What the program throws is the caller's. */
  begin(): State
  /** Of the state and the timers. */
  digest(state: State | undefined, timers: TimerTable): bigint
  /** Both members are equal at this moment, which is named by `moment` on both. */
  mark(moment: unknown): void
  /** For a load. Throws ERR_HOTPAIR_STATE when the state cannot be sent. */
  image(
    meta: Omit<SnapshotMeta, 'digest'>,
    state: State | undefined,
    maxVersion?: SnapshotVersion,
  ): Uint8Array
  /**
   * Takes all out of an image that `check` does not refuse, with the `pages` that came beside it;
   * `fromVersion`: of the application that has made the state, where that is another one. Throws
   * ERR_HOTPAIR_LOAD, ERR_HOTPAIR_STATE or ERR_HOTPAIR_MIGRATE, and nothing has changed.
   */
  restore(
    image: Uint8Array,
    check: (meta: SnapshotMeta) => void,
    pages: Pages | undefined,
    fromVersion?: string,
  ): Restored<State>
}

/** `ofState`: what plain states are compared by. */
export function createStateStore<State>(
  app: App<State>,
  region: StateMemory | undefined,
  ofState?: typeof digestOf,
): StateStore<State> {
  if (app.state === undefined) return new PlainStateStore(app, ofState)
  if (region !== undefined) return new SharedStateStore(app, region)
  throw new PairError('ERR_HOTPAIR_INVARIANT', 'a shared state has no region')
}

class PlainStateStore<State> implements StateStore<State> {
  readonly isInSnapshot = true
  readonly #app: PlainApp<State>
  readonly #digestOf: typeof digestOf

  constructor(app: PlainApp<State>, ofState: typeof digestOf = digestOf) {
    this.#app = app
    this.#digestOf = ofState
  }

  begin(): State {
    const state = initially(() => this.#app.init())
    if (!isThenable(state)) return state
    throw new PairError(
      'ERR_HOTPAIR_STATE',
      'init() has returned a promise; it must be synchronous',
    )
  }

  digest(state: State | undefined, timers: TimerTable): bigint {
    return this.#digestOf([state, timers])
  }

  mark(): void {}

  image(
    meta: Omit<SnapshotMeta, 'digest'>,
    state: State | undefined,
    maxVersion: SnapshotVersion = 6,
  ): Uint8Array {
    const walk = () => digestToSend([state, meta.timers])
    // Without a digest, the checksums of the chunks still protect the transfer.
    const walked = maxVersion === 5 ? walk() : ifHeapAllows(walk)
    const { objection, repairs: found } = walked ?? scanned(state)
    if (objection !== undefined) {
      throw new PairError('ERR_HOTPAIR_STATE', `the state holds ${objection}; no load is sent`)
    }
    const repairs = {
      dictionaries: found.dictionaries,
      causes: maxVersion === 5 ? [] : found.causes,
      locked: found.locked,
    }
    const packed = packMeta({ ...meta, digest: walked?.digest, repairs }, maxVersion)
    try {
      return withoutCauses(repairs, () => serialize([packed, state]))
    } catch (error) {
      throw new PairError(
        'ERR_HOTPAIR_STATE',
        `the state cannot be cloned for a load: ${reasonOf(error)}. Keep functions, sockets and class instances out of it.`,
        { cause: error },
      )
    }
  }

  restore(
    image: Uint8Array,
    check: (meta: SnapshotMeta) => void,
    _pages: Pages | undefined,
    fromVersion?: string,
  ): Restored<State> {
    const [packed, state] = partsOf(image)
    const meta = unpackMeta(packed)
    check(meta)
    if (meta.repairs) repair(meta.repairs)
    if (meta.digest !== undefined) {
      const digest = ifHeapAllows(() => digestOf([state, meta.timers]))
      if (digest !== undefined && digest !== meta.digest) throw otherwise(meta)
    }
    return { meta, state: fromVersion === undefined ? state : this.#migrate(state, fromVersion) }
  }

  #migrate(state: unknown, fromVersion: string): State {
    const from = `the state of version ${JSON.stringify(fromVersion)}`
    if (this.#app.migrate === undefined) {
      throw new PairError('ERR_HOTPAIR_MIGRATE', `${from} cannot be used: app.migrate is missing`)
    }
    let migrated: State
    try {
      migrated = this.#app.migrate(state, fromVersion)
    } catch (cause) {
      const text = `app.migrate has refused ${from}: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_MIGRATE', text, { cause })
    }
    // Found now, and not when this member rules and nobody can be loaded from it.
    const isNothing = migrated === undefined && state !== undefined
    const wrong = isNothing ? 'nothing' : objectionTo(migrated)
    if (wrong === undefined) return migrated
    const text = `what app.migrate has made of ${from} cannot be used: it is, or holds, ${wrong}`
    throw new PairError('ERR_HOTPAIR_MIGRATE', text)
  }
}

class SharedStateStore<State> implements StateStore<State> {
  readonly isInSnapshot = false
  readonly #app: SharedApp<State>
  readonly #region: StateMemory
  readonly #state: State
  readonly #canonicalise: () => void
  #isBlank = true

  constructor(app: SharedApp<State>, region: StateMemory) {
    const { state, canonicalise } = app.state.open(region.buffer)
    this.#app = app
    this.#region = region
    this.#state = state
    this.#canonicalise = canonicalise
  }

  begin(): State {
    if (!this.#isBlank) new Uint8Array(this.#region.buffer).fill(0)
    this.#isBlank = false
    const returned: unknown = initially(() => this.#app.init?.(this.#state))
    if (returned === undefined) return this.#state
    throw new PairError(
      'ERR_HOTPAIR_STATE',
      'init() of a shared state must return nothing: it fills the state that it is given',
    )
  }

  digest(_state: State | undefined, timers: TimerTable): bigint {
    this.#canonicalise()
    return digestOf([this.#region.digest(), timers])
  }

  mark(moment: unknown): void {
    this.#region.mark(Number(digestOf(moment) % markCount) + 1)
  }

  image(
    meta: Omit<SnapshotMeta, 'digest'>,
    _state: unknown,
    maxVersion?: SnapshotVersion,
  ): Uint8Array {
    return serialize(packMeta({ ...meta, digest: digestOf([meta.timers]) }, maxVersion))
  }

  restore(
    image: Uint8Array,
    check: (meta: SnapshotMeta) => void,
    pages: Pages | undefined,
  ): Restored<State> {
    const [packed, digest] = partsOf(image)
    if (!(packed instanceof Uint8Array) || typeof digest !== 'bigint') throw otherForm()
    const meta = unpackMeta(read(packed))
    check(meta)
    if (digestOf([meta.timers]) !== meta.digest) throw otherwise(meta)
    if (pages?.arrived !== digest) {
      const what = pages?.arrived === undefined ? 'have not come' : 'came otherwise than they went'
      throw new PairError('ERR_HOTPAIR_LOAD', `the load cannot be used: its pages ${what}`)
    }
    pages.install()
    this.#isBlank = false
    return { meta, state: this.#state }
  }
}

/** What `init` returns, or an error that names it: nobody else's code runs as a member begins. */
function initially<Value>(init: () => Value): Value {
  try {
    return init()
  } catch (cause) {
    throw new PairError('ERR_HOTPAIR_STATE', `init() threw: ${reasonOf(cause)}`, { cause })
  }
}

/** Why nobody could load `state`, if so. */
function objectionTo(state: unknown): string | undefined {
  return isThenable(state)
    ? 'a promise'
    : (ifHeapAllows(() => digestToSend(state)) ?? scanned(state)).objection
}

/** What `digestToSend` finds out besides the digest: slower, but in little memory. */
function scanned(state: unknown): { objection: string | undefined; repairs: Repairs } {
  const scan = new StateScan(state)
  scan.advance(Number.POSITIVE_INFINITY)
  return { objection: scan.refused, repairs: scan.values }
}

/** The image of a shared state, now that the digest of the region which was sent is known. */
export function sealSnapshot(image: Uint8Array, digest: bigint): Uint8Array {
  return serialize([image, digest])
}

/** Its two parts, of whatever type: what they are is checked by who uses them. */
function partsOf(image: Uint8Array) {
  const parts = read(image)
  if (!Array.isArray(parts) || parts.length !== 2) throw otherForm()
  return parts
}

function read(image: Uint8Array): unknown {
  try {
    return deserializeState(image)
  } catch (cause) {
    const text = `the image of a load cannot be read: ${reasonOf(cause)}`
    throw new PairError('ERR_HOTPAIR_STATE', text, { cause })
  }
}

function otherForm(): PairError {
  return new PairError('ERR_HOTPAIR_STATE', 'the image of a load has another form')
}

function otherwise({ frameNo }: SnapshotMeta): PairError {
  return new PairError(
    'ERR_HOTPAIR_LOAD',
    `the load cannot be used: the state as of frame ${frameNo} came out of it otherwise than it went in`,
  )
}
