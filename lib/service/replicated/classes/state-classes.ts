/**
 * Converts the instances of a whole state for snapshots. A service without `classes` needs this too,
 * because former code may have stored instances.
 */

import { PairError, reasonOf } from '../../../api/errors.js'
import type { InstanceLookup, ProgramClasses, TimerValues } from '../../../api/program.js'
import { StateScan } from '../../../server/inspect/state-scan.js'
import { isObject } from '../atomic/draft.js'
import { bookkeepingOf } from '../bookkeeping.js'
import type { ServiceState } from '../handlers.js'
import { type ClassRegistry, noClasses } from './registry.js'
import {
  checkRestorable,
  InstanceReader,
  InstanceWriter,
  storedFormVersion,
  writeInstance,
} from './stored-form.js'
import { InstanceCodec, instancesMark } from './values.js'

/** Without instances it is the state itself, which every release can read. */
export interface StoredState extends ServiceState<unknown> {
  /** The version of the stored form, if `state` has that. */
  readonly classes?: number
}

export class StateClasses implements ProgramClasses {
  readonly instances: InstanceLookup | undefined
  readonly #classes: ClassRegistry

  constructor(classes: ClassRegistry | undefined) {
    this.#classes = classes ?? noClasses
    this.instances = classes && {
      nameOf: (object) => classes.classOf(object)?.name,
      encode: (object) => (classes.isEncoded(object) ? writeInstance(classes, object) : undefined),
    }
  }

  snapshot({ state, tables }: ServiceState<unknown>): StoredState {
    const writer = new InstanceWriter(this.#classes)
    const stored = writer.write(state)
    if (!writer.hasInstances) return { state, tables }
    return { state: stored, tables, classes: storedFormVersion }
  }

  restore(data: StoredState): ServiceState<unknown> {
    try {
      return { state: this.#read(data), tables: bookkeepingOf(data) }
    } catch (cause) {
      const remedy =
        'declare it as before, or give the service a new version and a migrate function'
      throw misfit('the state', cause, remedy)
    }
  }

  /** `migrate` gets the instances of unknown classes in their stored form, and must replace them. */
  migrate<Result>(data: StoredState, migrate: (state: unknown) => Result): Result {
    const unknown = new Set<object>()
    const result = migrate(this.#read(data, unknown))
    const refuseUnknown = (object: object) => {
      if (!unknown.has(object) || !('$class' in object)) return
      throw new Error(
        `its result still holds a stored ${object.$class}; convert it, or declare the class as before`,
      )
    }
    if (unknown.size > 0) new InstanceWriter(this.#classes, refuseUnknown).write(result)
    return this.checkNew(result)
  }

  /** Returns the result of `init` or `migrate`, or throws if that could not be restored. */
  checkNew<State>(state: State): State {
    const [{ instances }, classes] = [this, this.#classes]
    if (instances === undefined) return state
    // A rollback replaces an encoded instance, and the frozen objects around it.
    if (!isObject(state) || classes.isEncoded(state) || Object.isFrozen(state))
      throw new TypeError('the state itself must not be frozen or have encode; return { value }')
    const scan = new StateScan(state, { instances })
    scan.advance(Number.POSITIVE_INFINITY)
    const what = scan.refused ?? scan.altered
    if (what)
      throw new TypeError(
        `the state holds ${what}; add each class to classes, with encode and decode unless its fields are plain data`,
      )
    const writer = new InstanceWriter(classes)
    writer.write(state)
    for (const [instance, stored = {}] of writer.encoded) checkRestorable(classes, instance, stored)
    return state
  }

  hasInstances(data: StoredState, timers: TimerValues): boolean {
    return data.classes !== undefined || !pendingValuesOf(data, timers).next().done
  }

  checkKnown(data: StoredState, timers: TimerValues, isMigrated: boolean): void {
    if (this.instances === undefined && !isMigrated) this.restore(data)
    const codec = new InstanceCodec(this.#classes)
    for (const [owner, text] of pendingValuesOf(data, timers)) {
      try {
        codec.decode(text)
      } catch (cause) {
        throw misfit(owner, cause, 'declare it as before while that is pending')
      }
    }
  }

  #read({ state, classes: version }: StoredState, unknown?: Set<object>): unknown {
    if (version === undefined) return state
    if (version === storedFormVersion) return new InstanceReader(this.#classes, unknown).read(state)
    const text = `the state holds instances in format ${version}, which needs a newer hotpair`
    throw new PairError('ERR_HOTPAIR_LOAD', text)
  }
}

/** The values of timers and effects that hold instances. */
function* pendingValuesOf(
  { tables }: StoredState,
  timers: TimerValues,
): Generator<readonly [owner: string, text: string]> {
  // The state of an `app` has no bookkeeping, and its timers hold any bytes.
  if (!tables?.sessions) return
  for (const { name, data } of timers) {
    if (data[0] === instancesMark.charCodeAt(0))
      yield [`the timer ${JSON.stringify(name)}`, Buffer.from(data).toString()]
  }
  for (const { name, args } of tables.effects?.pending.values() ?? []) {
    if (args[0] === instancesMark) yield [`the effect ${JSON.stringify(name)}`, args]
  }
}

function misfit(what: string, cause: unknown, remedy: string): unknown {
  const { code } = Object(cause)
  if (code === 'ERR_HOTPAIR_NO_MEMORY' || code === 'ERR_HOTPAIR_LOAD') return cause
  const text = `${what} does not fit this code: ${reasonOf(cause)}; ${remedy}`
  return new PairError('ERR_HOTPAIR_MIGRATE', text, { cause })
}
