/**
 * Notices whether synchronous code reads the time or a random value. Globals are replaced only while
 * that code runs, so a test's mocks and all other code find them unchanged.
 *
 * Exchanging the value of a property is cheap, however often it is done. Two things are not, and are
 * for occasional use: a getter on `Date` deoptimizes every function that names it, and updating the
 * named imports visits every built-in module.
 */

import crypto from 'node:crypto'
import nodeModule from 'node:module'
import timers, { setImmediate, setInterval, setTimeout } from 'node:timers'
import { volatileTargets } from './determinism-guard.js'
import { replicatedReadCount } from './replicated-globals.js'

/** Calls within `countingCalls`, by the kind of function. */
export interface CallCounts {
  /** Clocks and sources of random values. For `new Date()`, that needs replicated globals. */
  readonly reads: number
  /** Those of `reads` that can be imported by name. */
  readonly exports: number
  /** The methods of dates. Nearly every use of `new Date()` ends in one. */
  readonly dateMethods: number
}

type Kind = keyof CallCounts
type Place = readonly [owner: object, name: string]

const counts = { reads: 0, exports: 0, dateMethods: 0 }
/** By the original. A call site that always sees the same wrapper stays optimized. */
const wrappers = new WeakMap<object, unknown>()
let dateMethods: readonly Place[] | undefined

export function callCounts(): CallCounts {
  return { ...counts, reads: counts.reads + counts.exports + replicatedReadCount() }
}

/** Without `withImports`, a function that was imported by name is not counted. That option is slow. */
export function countingCalls<Result>(
  run: () => Result,
  { withImports }: { readonly withImports: boolean },
): Result {
  const updatesImports = withImports && !hasMockedModule()
  const undos: (() => void)[] = []
  try {
    for (const { holder, name } of volatileTargets()) {
      const isExport = holder === process || holder === crypto
      wrap([ownerOf(holder, name), name], isExport ? 'exports' : 'reads', undos)
    }
    dateMethods ??= listDateMethods()
    for (const place of dateMethods) wrap(place, 'dateMethods', undos)
    if (updatesImports) nodeModule.syncBuiltinESMExports()
    return run()
  } finally {
    for (const undo of undos.reverse()) undo()
    if (updatesImports) nodeModule.syncBuiltinESMExports()
  }
}

/** An update of the named imports would give them the mock, and they would keep it after its removal. */
export function hasMockedModule(): boolean {
  // The list is not documented, but nothing else says which modules a test may have loaded.
  const loaded: unknown = Reflect.get(process, 'moduleLoadList')
  const hasMarkedMock = (name: string) =>
    Array.isArray(loaded) &&
    loaded.includes(`NativeModule ${name}`) &&
    Object.values(Object.getOwnPropertyDescriptors(process.getBuiltinModule(name))).some(
      ({ value }) => typeof value === 'function' && (value.mock || value.isSinonProxy),
    )
  // Fake timers have no mark.
  const imported = Object.entries({ setImmediate, setInterval, setTimeout })
  const hasFakeTimer = imported.some(([name, value]) => Reflect.get(timers, name) !== value)
  return hasFakeTimer || nodeModule.builtinModules.some(hasMarkedMock)
}

function listDateMethods(): Place[] {
  const prototype = ownerOf(new Date(0), 'getTime')
  return Object.getOwnPropertyNames(prototype)
    .filter((name) => name !== 'constructor')
    .map((name) => [prototype, name])
}

/** Adding a property to `holder` and deleting it would leave that object slower. */
function ownerOf(holder: unknown, name: string): object {
  let owner: object | null = Object(holder)
  while (owner && !Object.hasOwn(owner, name)) owner = Object.getPrototypeOf(owner)
  return owner ?? {}
}

function wrap([owner, name]: Place, kind: Kind, undos: (() => void)[]): void {
  const original: unknown = Reflect.getOwnPropertyDescriptor(owner, name)?.value
  if (typeof original !== 'function') return
  const wrapper = wrappers.get(original) ?? createWrapper(original, kind)
  if (!Reflect.set(owner, name, wrapper)) return
  undos.push(() => Reflect.get(owner, name) === wrapper && Reflect.set(owner, name, original))
}

function createWrapper(original: CallableFunction, kind: Kind): unknown {
  const wrapper = new Proxy(original, {
    apply(target, self, args) {
      counts[kind] += 1
      return Reflect.apply(target, self, args)
    },
  })
  wrappers.set(original, wrapper)
  return wrapper
}

/** Returns whether `run` may have used the global `Date` in any way. Slow. */
export function usesDate(run: () => void): boolean {
  const original = Date
  let isUsed = false
  const get = () => {
    isUsed = true
    return original
  }
  return !withDate({ get }, run) || isUsed
}

/**
 * Returns whether `run` may have read the time with `new Date()` or `Date()`. Only a proxy can see
 * that. Libraries compare constructors and may go wrong beside one, so do not use the run's result.
 */
export function readsTimeByDate(run: () => void): boolean {
  let hasRead = false
  const value = new Proxy(Date, {
    construct(target, args, newTarget) {
      hasRead ||= args.length === 0
      return Reflect.construct(target, args, newTarget)
    },
    apply(target) {
      hasRead = true
      return target()
    },
  })
  return !withDate({ value }, run) || hasRead
}

/** Returns false if the global is frozen. It calls `run` in any case. */
function withDate(replacement: PropertyDescriptor, run: () => void): boolean {
  const before = Reflect.getOwnPropertyDescriptor(globalThis, 'Date')
  const isReplaced = before !== undefined && Reflect.defineProperty(globalThis, 'Date', replacement)
  try {
    run()
  } finally {
    if (isReplaced) Reflect.defineProperty(globalThis, 'Date', before)
  }
  return isReplaced
}
