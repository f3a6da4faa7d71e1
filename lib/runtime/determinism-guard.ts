/**
 * Patches globals to expose nondeterminism in an application's `process`.
 *
 * Reading a clock in `process` passes every test with one member, and makes a pair diverge in
 * production. The `trap` option wraps the built-in sources of time, randomness and deferred work.
 * The wrappers report or throw during a frame, and otherwise only forward the call. This adds a
 * check to every such call, so it is meant for development. References to the original functions
 * that were taken before the trap was set are not covered.
 */

import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import { PairError } from '../api/errors.js'

/** A function to wrap, `holder[name]`, with its name in messages and the advice to give. */
interface Trapped {
  readonly holder: unknown
  readonly name: string
  readonly shown: string
  readonly instead: string
}

const onTime = 'use ctx.now'
const onChance = 'use ctx.random() or ctx.uuid()'
const onTimers = 'use ctx.setTimer()'
const onLater = 'what runs later changes the state outside of a frame; do it in process() itself'
const onInput = 'ask outside of process() and give the answer back by receive()'

function trappedIn(holder: unknown, path: string, instead: string, names: string): Trapped[] {
  return names.split(' ').map((name) => ({ holder, name, shown: `${path}${name}()`, instead }))
}

/**
 * Evaluated only when the trap is set, because some of these globals are created on first access.
 */
function trapped(): readonly Trapped[] {
  const temporal: unknown = Reflect.get(globalThis, 'Temporal')
  const now: unknown = isHolder(temporal) ? Reflect.get(temporal, 'Now') : undefined
  const ofTemporal =
    'instant plainDateISO plainDateTimeISO plainTimeISO zonedDateTimeISO timeZoneId'
  const ofCrypto = 'randomUUID getRandomValues'
  const later = 'setTimeout setInterval setImmediate'
  return [
    ...trappedIn(Date, 'Date.', onTime, 'now'),
    ...trappedIn(performance, 'performance.', onTime, 'now'),
    ...trappedIn(process, 'process.', onTime, 'hrtime'),
    ...trappedIn(process.hrtime, 'process.hrtime.', onTime, 'bigint'),
    ...trappedIn(now, 'Temporal.Now.', onTime, ofTemporal),
    ...trappedIn(Math, 'Math.', onChance, 'random'),
    ...trappedIn(globalThis.crypto, 'crypto.', onChance, ofCrypto),
    ...trappedIn(crypto, 'crypto.', onChance, `${ofCrypto} randomBytes randomInt randomFillSync`),
    ...trappedIn(globalThis, '', onTimers, later),
    ...trappedIn(timers, '', onTimers, later),
    ...trappedIn(globalThis, '', onLater, 'queueMicrotask'),
    ...trappedIn(process, 'process.', onLater, 'nextTick'),
    ...trappedIn(globalThis, '', onInput, 'fetch'),
  ]
}

/** Limit on the call sites remembered in order to report each only once. */
const mostSites = 1_000

/** The URL of this library's code, whose calls during a frame are not the application's. */
const ownPlace = (): string => new URL('..', import.meta.url).href

/** One member's handle on the trap. */
export interface TrapUser {
  /** Marks the start of `process` for `frameNo`, or its end with 0. */
  markFrame(frameNo: number): void
  /** Restores the globals, unless another member still uses the trap. Idempotent. */
  close(): void
}

export interface TrapOptions {
  readonly mode: 'report' | 'throw'
  /** Called once per call site in mode `report`, and never in mode `throw`. */
  readonly report: (error: PairError, frameNo: number) => void
}

/** Sets the trap in this process for one member. */
export function setTrap(options: TrapOptions): TrapUser {
  return trap.join(options)
}

/** One member's options, reported call sites and current frame. */
interface Current {
  readonly options: TrapOptions
  readonly sites: Set<string>
  frameNo: number
}

class Trap {
  readonly #users = new Set<TrapUser>()
  readonly #undo: (() => void)[] = []
  #current: Current | undefined

  join(options: TrapOptions): TrapUser {
    const frame: Current = { options, sites: new Set(), frameNo: 0 }
    const user: TrapUser = {
      markFrame: (frameNo) => {
        frame.frameNo = frameNo
        this.#current = frameNo > 0 ? frame : undefined
      },
      close: () => {
        if (this.#users.delete(user) && this.#users.size === 0) this.#remove()
      },
    }
    if (this.#users.size === 0) this.#install()
    this.#users.add(user)
    return user
  }

  #install(): void {
    for (const one of trapped()) this.#replace(one)
    this.#replaceDate()
    syncBuiltinESMExports()
  }

  #remove(): void {
    this.#current = undefined
    for (const undo of this.#undo.splice(0).reverse()) undo()
    syncBuiltinESMExports()
  }

  #replace({ holder, name, shown, instead }: Trapped): void {
    if (!isHolder(holder)) return
    const original: unknown = Reflect.get(holder, name)
    if (typeof original !== 'function') return
    const apply = (target: typeof original, self: unknown, list: unknown[]): unknown => {
      this.#look(shown, instead, apply)
      return Reflect.apply(target, self, list)
    }
    this.#put(holder, name, new Proxy(original, { apply }))
  }

  /** `new Date(7)` is deterministic. `new Date()` and `Date()` read the clock. */
  #replaceDate(): void {
    const original = Date
    const instead = 'use new Date(ctx.now)'
    const construct = (target: typeof original, list: unknown[], maker: unknown): object => {
      if (list.length === 0) this.#look('new Date()', instead, construct)
      const isSubclass = maker !== replaced && typeof maker === 'function'
      return Reflect.construct(target, list, isSubclass ? maker : target)
    }
    const apply = (target: typeof original): unknown => {
      this.#look('Date()', instead, apply)
      return target()
    }
    const replaced = new Proxy(original, { construct, apply })
    this.#put(globalThis, 'Date', replaced)
    this.#put(original.prototype, 'constructor', replaced)
  }

  #put(holder: object, name: string, replacement: unknown): void {
    const before = Object.getOwnPropertyDescriptor(holder, name)
    if (before?.configurable === false || (before && !('value' in before))) return
    const own = { enumerable: before?.enumerable ?? true, writable: true, configurable: true }
    Object.defineProperty(holder, name, { ...own, value: replacement })
    this.#undo.push(() => {
      // Other code has patched it since, and restoring the original would undo that patch.
      if (Reflect.get(holder, name) !== replacement) return
      if (before) Object.defineProperty(holder, name, before)
      else Reflect.deleteProperty(holder, name)
    })
  }

  #look(shown: string, instead: string, below: (...list: never[]) => unknown): void {
    const current = this.#current
    if (current === undefined) return
    // Calls made while reporting are not the application's.
    this.#current = undefined
    try {
      const call = `${shown}, which differs between the members: ${instead}`
      this.#tell(current, call, siteAbove(below))
    } finally {
      this.#current = current
    }
  }

  #tell({ options, sites, frameNo }: Current, call: string, site: string): void {
    // Node.js or this library made the call, so the application cannot avoid it.
    if (site.includes('node:') || site.includes(ownPlace())) return
    if (options.mode === 'report' && (sites.has(site) || sites.size >= mostSites)) return
    sites.add(site)
    const text = `process() of frame ${frameNo} called ${call} (at ${site})`
    const error = new PairError('ERR_HOTPAIR_NONDETERMINISM', text)
    if (options.mode === 'throw') throw error
    options.report(error, frameNo)
  }
}

/** Globals belong to the process, so all of its members share one trap. */
const trap = new Trap()

function isHolder(value: unknown): value is object {
  return (typeof value === 'object' && value !== null) || typeof value === 'function'
}

/** The source location that called `wrapper`. */
function siteAbove(below: (...list: never[]) => unknown): string {
  const holder: { stack?: unknown } = {}
  Error.captureStackTrace(holder, below)
  const [, first = ''] = String(holder.stack).split('\n')
  return first.replace(/^\s*at (?:.*\((.*)\)|)/, '$1').trim()
}


/**
 * Moves `Date` ahead by `ms`, so that two replays cannot hide a dependence on the wall clock by
 * reading the same time. Other clocks are unaffected. This cannot be undone, so use it only in a
 * process dedicated to the replay.
 */
export function shiftDate(ms: number): void {
  const original = Date
  const read = original.now
  const now = () => read() + ms
  const shifted: typeof Date = new Proxy(original, {
    construct(target, list, maker) {
      return Reflect.construct(target, list.length === 0 ? [now()] : list, maker)
    },
    apply: (target) => new target(now()).toString(),
  })
  original.now = now
  original.prototype.constructor = shifted
  globalThis.Date = shifted
}
