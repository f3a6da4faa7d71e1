/**
 * Checks that `restore(snapshot(state))` keeps the plain data of a state. Digests cover only the
 * result of `snapshot`, so nothing else would notice what it leaves out.
 *
 * `restore` may have side effects, such as rebuilding an index in a module variable. So a sample of
 * the state is compared wherever a snapshot is really restored, and trial runs need `checkRestore`.
 */

import { serialize } from 'node:v8'
import { PairError } from '../../api/errors.js'
import { deserializeState } from '../replica/snapshot.js'
import { isObject } from './clone-check.js'
import { findMissingData, kindOf, type MissingData } from './missing-data.js'
import { mask, sampleOf } from './state-sample.js'
import { StateScan } from './state-scan.js'

/** Larger data is not checked, because neither cloning nor `restore` can be sliced. */
const maxScanSteps = 20_000
const maxBytes = 1_048_576
/** The keys of an object that serves as a dictionary would give ever new paths. */
const maxReportedPaths = 20
/** A string of this length may be an encoded image. It is the smallest page of SQLite. */
const minImageLength = 512

interface RoundTripOptions {
  /** Calls the application's `restore`. */
  readonly restore: (data: unknown) => unknown
  /** See `Traits.userKey`. */
  readonly userKey: string | undefined
}

export class RoundTripCheck {
  readonly #options: RoundTripOptions
  readonly #reported = new Set<string>()
  /** Set once `restore` has failed or returned the live state. It may then have side effects. */
  #isStopped = false

  constructor(options: RoundTripOptions) {
    this.#options = options
  }

  /** Describes what is lost, if anything. `dataOf` gives the snapshot of `live`. Never throws. */
  findLoss(live: unknown, dataOf: () => unknown): string | undefined {
    const missing = this.#find(live, dataOf)
    return missing.length === 0 ? undefined : describeLoss(missing)
  }

  /** Like `findLoss`, but leaves out the paths that an earlier call has named. */
  findNewLoss(live: unknown, data: unknown): PairError | undefined {
    return this.#report(() => this.#find(live, () => data))
  }

  sampleOf(live: unknown): unknown {
    return sampleOf(this.#userPartOf(live)).data
  }

  /** Like `findNewLoss`, for a state that was restored from a snapshot with this `sample`. */
  findRestoredLoss(sample: unknown, restored: unknown): PairError | undefined {
    return this.#report(() => findMissingData(sample, this.#userPartOf(restored), mask))
  }

  /** Whether the snapshot of `live` is the binary image of a library's object, such as a database. */
  isImage(live: unknown, dataOf: () => unknown): boolean {
    if (!sampleOf(this.#userPartOf(live)).hasOpaque) return false
    const { hasBytes, maxText } = sampleOf(this.#userPartOf(dataOf()))
    return hasBytes || maxText >= minImageLength
  }

  #report(find: () => MissingData[]): PairError | undefined {
    if (this.#reported.size >= maxReportedPaths) return undefined
    const missing = find().filter((each) => !this.#reported.has(each.pattern))
    if (missing.length === 0) return undefined
    for (const { pattern } of missing) this.#reported.add(pattern)
    return new PairError('ERR_HOTPAIR_STATE', describeLoss(missing))
  }

  #find(root: unknown, dataOf: () => unknown): MissingData[] {
    const live = this.#userPartOf(root)
    if (this.#isStopped || kindOf(live) === 'other') return []
    try {
      const data = cloneIfSmall(this.#userPartOf(dataOf()))
      return data === undefined ? [] : findMissingData(live, this.#restore(data, live))
    } catch {
      // A transfer reports a `snapshot` or `restore` that fails.
      return []
    }
  }

  #restore(data: unknown, live: unknown): unknown {
    const { restore, userKey } = this.#options
    this.#isStopped = true
    const copy = this.#userPartOf(restore(userKey ? { [userKey]: data } : data))
    this.#isStopped = isObject(copy) && copy === live
    return copy
  }

  #userPartOf(root: unknown): unknown {
    const { userKey } = this.#options
    return userKey && isObject(root) ? root[userKey] : root
  }
}

/** `data` as a transfer would deliver it. It usually shares objects with the live state. */
function cloneIfSmall(data: unknown): unknown {
  const scan = new StateScan(data)
  const isComplete = scan.advance(maxScanSteps)
  if (!isComplete || scan.refused !== undefined || scan.bytes > maxBytes) return undefined
  const parts = deserializeState(serialize([data, ...scan.safety.dictionaries]))
  const [clone, ...dictionaries] = Array.isArray(parts) ? parts : []
  for (const dictionary of dictionaries) Reflect.setPrototypeOf(dictionary, null)
  return clone
}

function describeLoss(missing: readonly MissingData[]): string {
  const losses = missing.map(({ path, isChanged }) => `${isChanged ? 'changes' : 'drops'} ${path}`)
  return (
    `restore(snapshot(state)) ${losses.join(', ')}, and so does every transfer or restart; ` +
    'make snapshot() and restore() keep this data, or rename them if they serve another purpose'
  )
}
