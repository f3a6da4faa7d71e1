/**
 * Decides which objects a sliced digest skips because it has met them before: those on its path, a
 * sample of those in the current slice, and large ones that it has finished.
 *
 * Equal states can share objects differently. A transfer, for example, separates stored copies from
 * the module constant that later commands store again. So only the walk of the reference state goes
 * by identity, and lists its *repeats*. The walk of the other state skips the same places, and
 * requires an equal value there.
 */

import { isDeepStrictEqual } from 'node:util'

/** A container that the walk has entered. Containers are numbered in that order. */
export interface Visit {
  readonly no: number
  readonly object: object
}

type Compare = (one: object, other: object) => boolean

export class VisitedObjects {
  /** Of the current slice, in pairs: the count of objects met before, and the `no` that is repeated. */
  repeats: number[] = []
  readonly #compare: Compare
  readonly #path: readonly Visit[]
  /** The reference walk looks up by object, and the other by number. */
  readonly #sampled = new Map<object | number, Visit>()
  readonly #finishedByObject = new WeakMap<object, Visit>()
  readonly #finishedByNo = new Map<number, Visit>()
  readonly #equals = new WeakMap<object, object>()
  /** How many levels of the path are in `#sampled`. */
  #sampledDepth = 0
  #met = 0
  #guide: readonly number[] | undefined
  #guideAt = 0

  constructor(path: readonly Visit[], compare: Compare = isDeepStrictEqual) {
    this.#compare = compare
    this.#path = path
  }

  /** `guide` is the reference walk's `repeats`. Give it for all slices of a walk, or for none. */
  beginSlice(guide: readonly number[] | undefined): void {
    this.repeats = []
    this.#guide = guide
    this.#guideAt = 0
    this.#met = 0
    this.#sampled.clear()
    this.#sampledDepth = 0
  }

  samplePath(): void {
    for (const visit of this.#path.slice(this.#sampledDepth)) {
      this.#sampled.set(this.#guide ? visit.no : visit.object, visit)
    }
    this.#sampledDepth = this.#path.length
  }

  /** `visit` has left the path. */
  finish(visit: Visit, isLarge: boolean): void {
    this.#sampledDepth = Math.min(this.#sampledDepth, this.#path.length)
    if (!isLarge) return
    const { no, object } = visit
    if (this.#guide) this.#finishedByNo.set(no, { no, object })
    else this.#finishedByObject.set(object, { no, object })
  }

  /** Call for each object that the walk meets. `differs`: only the reference has a repeat here. */
  classify(object: object): 'new' | 'repeat' | 'differs' {
    const met = this.#met++
    const guide = this.#guide
    if (guide === undefined) {
      const first = this.#find(object) ?? this.#finishedByObject.get(object)
      if (first) this.repeats.push(met, first.no)
      return first ? 'repeat' : 'new'
    }
    if (this.#guideAt >= guide.length || guide[this.#guideAt] !== met) return 'new'
    const no = guide[this.#guideAt + 1] ?? 0
    this.#guideAt += 2
    const first = this.#find(no) ?? this.#finishedByNo.get(no)
    return first && this.#areEqual(object, first.object) ? 'repeat' : 'differs'
  }

  #find(key: object | number): Visit | undefined {
    const path = this.#path
    for (let depth = this.#sampledDepth; depth < path.length; depth += 1) {
      const visit = path[depth]
      if (typeof key === 'number' ? visit?.no === key : visit?.object === key) return visit
    }
    return this.#sampled.get(key)
  }

  #areEqual(object: object, first: object): boolean {
    if (object === first || this.#equals.get(object) === first) return true
    const isEqual = this.#compare(object, first)
    if (isEqual) this.#equals.set(object, first)
    return isEqual
  }
}
