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
// A named import would fail on Deno, before a member can be refused there.
import nodeModule from 'node:module'
import timers from 'node:timers'
import { PairError } from '../api/errors.js'
import { isReplicatedCall, replaceDate } from './replicated-globals.js'

/** A function to wrap, `holder[name]`, with its name in messages and the advice to give. */
interface TrapTarget {
  readonly holder: unknown
  readonly name: string
  readonly label: string
  readonly advice: string
}

const timeAdvice = 'use ctx.now'
const randomAdvice = 'use ctx.random() or ctx.uuid()'
const timerAdvice = 'use ctx.setTimer()'
const deferAdvice = 'deferred code changes the state outside a frame; do the work in process()'
const ioAdvice = 'make the request outside process() and pass the result to receive()'

function targetsIn(holder: unknown, path: string, advice: string, names: string): TrapTarget[] {
  return names.split(' ').map((name) => ({ holder, name, label: `${path}${name}()`, advice }))
}

/**
 * Evaluated only when the trap is set, because some of these globals are created on first access.
 */
function trapTargets(): readonly TrapTarget[] {
  const temporal: unknown = Reflect.get(globalThis, 'Temporal')
  const now: unknown = isObject(temporal) ? Reflect.get(temporal, 'Now') : undefined
  const temporalNames =
    'instant plainDateISO plainDateTimeISO plainTimeISO zonedDateTimeISO timeZoneId'
  const cryptoNames = 'randomUUID getRandomValues'
  const timerNames = 'setTimeout setInterval setImmediate'
  return [
    ...targetsIn(Date, 'Date.', timeAdvice, 'now'),
    ...targetsIn(performance, 'performance.', timeAdvice, 'now'),
    ...targetsIn(process, 'process.', timeAdvice, 'hrtime'),
    ...targetsIn(process.hrtime, 'process.hrtime.', timeAdvice, 'bigint'),
    ...targetsIn(now, 'Temporal.Now.', timeAdvice, temporalNames),
    ...targetsIn(Math, 'Math.', randomAdvice, 'random'),
    ...targetsIn(globalThis.crypto, 'crypto.', randomAdvice, cryptoNames),
    ...targetsIn(
      crypto,
      'crypto.',
      randomAdvice,
      `${cryptoNames} randomBytes randomInt randomFillSync`,
    ),
    ...targetsIn(globalThis, '', timerAdvice, timerNames),
    ...targetsIn(timers, '', timerAdvice, timerNames),
    ...targetsIn(globalThis, '', deferAdvice, 'queueMicrotask'),
    ...targetsIn(process, 'process.', deferAdvice, 'nextTick'),
    ...targetsIn(globalThis, '', ioAdvice, 'fetch'),
  ]
}

/** Limit on the call sites remembered in order to report each only once. */
const maxSites = 1_000

/** The URL of this library's code, whose calls during a frame are not the application's. */
const libraryUrl = (): string => new URL('..', import.meta.url).href

/** One member's handle on the trap. */
export interface TrapHandle {
  /** Marks the start of `process` for `frameNo`, or its end with 0. */
  markFrame(frameNo: number): void
  /** Restores the globals, unless another member still uses the trap. Idempotent. */
  close(): void
}

export interface TrapOptions {
  readonly mode: 'report' | 'throw'
  /** Mode `report` then also covers files, the network and facts about the host. */
  readonly isStrict?: boolean | undefined
  /** Called once per call site in mode `report`, and never in mode `throw`. */
  readonly report: (error: PairError, frameNo: number) => void
}

/** Sets the trap in this process for one member. */
export function setTrap(options: TrapOptions): TrapHandle {
  return trap.join(options)
}

/** One member's options, reported call sites and current frame. */
interface MemberContext {
  readonly options: TrapOptions
  readonly sites: Set<string>
  frameNo: number
}

class Trap {
  readonly #users = new Set<TrapHandle>()
  readonly #undo: (() => void)[] = []
  #current: MemberContext | undefined

  join(options: TrapOptions): TrapHandle {
    const frame: MemberContext = { options, sites: new Set(), frameNo: 0 }
    const user: TrapHandle = {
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
    for (const target of trapTargets()) this.#replace(target)
    this.#replaceDate()
    nodeModule.syncBuiltinESMExports()
  }

  #remove(): void {
    this.#current = undefined
    for (const undo of this.#undo.splice(0).reverse()) undo()
    nodeModule.syncBuiltinESMExports()
  }

  #replace({ holder, name, label, advice }: TrapTarget): void {
    if (!isObject(holder)) return
    const original: unknown = Reflect.get(holder, name)
    if (typeof original !== 'function') return
    const apply = (target: typeof original, self: unknown, args: unknown[]): unknown => {
      this.#check(label, advice, apply)
      return Reflect.apply(target, self, args)
    }
    this.#patch(holder, name, new Proxy(original, { apply }))
  }

  /** `new Date(7)` is deterministic. `new Date()` and `Date()` read the clock. */
  #replaceDate(): void {
    const original = Date
    const advice = 'use new Date(ctx.now)'
    const construct = (target: typeof original, args: unknown[], newTarget: unknown): object => {
      if (args.length === 0) this.#check('new Date()', advice, construct)
      const isSubclass = newTarget !== replaced && typeof newTarget === 'function'
      return Reflect.construct(target, args, isSubclass ? newTarget : target)
    }
    const apply = (target: typeof original): unknown => {
      this.#check('Date()', advice, apply)
      return target()
    }
    const replaced = new Proxy(original, { construct, apply })
    this.#patch(globalThis, 'Date', replaced)
    this.#patch(original.prototype, 'constructor', replaced)
  }

  #patch(holder: object, name: string, replacement: unknown): void {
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

  #check(label: string, advice: string, wrapper: (...args: never[]) => unknown): void {
    const current = this.#current
    if (current === undefined || isReplicatedCall(label)) return
    // Calls made while reporting are not the application's.
    this.#current = undefined
    try {
      const call = `${label}, which differs between the members: ${advice}`
      this.#report(current, call, callerOf(wrapper))
    } finally {
      this.#current = current
    }
  }

  #report({ options, sites, frameNo }: MemberContext, call: string, site: string): void {
    // Node.js or this library made the call, so the application cannot avoid it.
    if (site.includes('node:') || site.includes(libraryUrl())) return
    if (options.mode === 'report' && (sites.has(site) || sites.size >= maxSites)) return
    sites.add(site)
    const text = `process() of frame ${frameNo} called ${call} (at ${site})`
    const error = new PairError('ERR_HOTPAIR_NONDETERMINISM', text)
    if (options.mode === 'throw') throw error
    options.report(error, frameNo)
  }
}

/** Globals belong to the process, so all of its members share one trap. */
const trap = new Trap()

function isObject(value: unknown): value is object {
  return (typeof value === 'object' && value !== null) || typeof value === 'function'
}

/** The source location that called `wrapper`. */
function callerOf(wrapper: (...args: never[]) => unknown): string {
  const holder: { stack?: unknown } = {}
  Error.captureStackTrace(holder, wrapper)
  const [, first = ''] = String(holder.stack).split('\n')
  return first.replace(/^\s*at (?:.*\((.*)\)|)/, '$1').trim()
}

/**
 * Moves `Date` ahead by `ms`, so that two replays cannot hide a dependence on the wall clock by
 * reading the same time. Other clocks are unaffected. This cannot be undone, so use it only in a
 * process dedicated to the replay.
 */
export function shiftDate(ms: number): void {
  replaceDate((read) => read() + ms)
}
