/**
 * Makes `Date`, `Math.random` and `crypto.randomUUID` return replicated values while application
 * code runs, for `app.replicateGlobals`.
 *
 * The globals are replaced once and for good, because swapping them for each frame would deoptimize
 * their callers. Outside `withGlobals` the replacements call the originals.
 */

import crypto from 'node:crypto'
// A named import would fail on Deno, before a member can be refused there.
import nodeModule from 'node:module'

/** The values that both members agree on. */
export interface ReplicatedValues {
  readonly now: number
  random(): number
  uuid(): string
}

/** The calls that are replaced, as the determinism guard names them. */
const replacedCalls: ReadonlySet<string> = new Set([
  'Date.now()',
  'new Date()',
  'Date()',
  'Math.random()',
  'crypto.randomUUID()',
])

let current: ReplicatedValues | undefined
let isInstalled = false
let readCount = 0

/** Grows whenever a replacement is called. */
export function replicatedReadCount(): number {
  return readCount
}

/** Calls `run` with the globals returning `values`, or their own values if that is undefined. */
export function withGlobals<Result>(
  values: ReplicatedValues | undefined,
  run: () => Result,
): Result {
  if (values !== undefined) installGlobals()
  const outer = current
  current = values
  try {
    return run()
  } finally {
    current = outer
  }
}

/** Whether the call named `label` returns a replicated value at this moment. */
export function isReplicatedCall(label: string): boolean {
  return current !== undefined && replacedCalls.has(label)
}

/** Replaces the globals, unless that is done. References that were taken earlier are not covered. */
export function installGlobals(): void {
  if (isInstalled) return
  isInstalled = true
  replaceDate(replicatedTime)
  replaceFunctions(randomFunctions(), () => current)
}

function replicatedTime(read: () => number): number {
  readCount += 1
  return current === undefined ? read() : current.now
}

/** Replaces those globals again that a test's mocks have covered or removed since `installGlobals`. */
export function renewGlobals(): void {
  if (!isInstalled) return
  const probe = { now: -1, random: () => -1, uuid: () => '' }
  withGlobals(probe, () => {
    const date = new Date()
    if (Date.now() !== probe.now || date.getTime() !== probe.now) replaceDate(replicatedTime)
    const lost = randomFunctions().filter(
      ([holder, name, read]) => Reflect.get(holder, name)?.call(holder) !== read(probe),
    )
    if (lost.length > 0) replaceFunctions(lost, () => current)
  })
}

/**
 * Runs `load`, which imports an application, so that the references which its modules save, as in
 * `const { random } = Math`, can be replicated too. They behave like the originals until `replicate`
 * is called, because only the loaded application says whether it wants that.
 */
export async function loadWithGlobals<Loaded>(
  load: () => Promise<Loaded>,
): Promise<{ readonly loaded: Loaded; replicate(): void }> {
  let isReplicated = false
  const functions: Replaced[] = [...randomFunctions(), [Date, 'now', ({ now }) => now]]
  const restore = replaceFunctions(functions, () => (isReplicated ? current : undefined))
  const replicate = () => {
    isReplicated = true
  }
  try {
    return { loaded: await load(), replicate }
  } finally {
    restore()
  }
}

type Replaced = readonly [holder: object, name: string, read: (from: ReplicatedValues) => unknown]

function randomFunctions(): Replaced[] {
  const uuid = (values: ReplicatedValues) => values.uuid()
  return [
    [Math, 'random', (values) => values.random()],
    [crypto, 'randomUUID', uuid],
    [globalThis.crypto ?? crypto.webcrypto, 'randomUUID', uuid],
  ]
}

/** Deno throws here. It runs no member, but must get as far as the error that says so. */
function updateNamedImports(): void {
  if (!('deno' in process.versions)) nodeModule.syncBuiltinESMExports()
}

/** Returns a function that restores those which nobody has replaced again. */
function replaceFunctions(
  functions: readonly Replaced[],
  valuesOf: () => ReplicatedValues | undefined,
): () => void {
  const undos = functions.map(([holder, name, read]) => {
    const original = Reflect.get(holder, name)
    const value = (...args: unknown[]): unknown => {
      const values = valuesOf()
      readCount += 1
      return values === undefined ? Reflect.apply(original, holder, args) : read(values)
    }
    Reflect.defineProperty(holder, name, { value, writable: true, configurable: true })
    return () => Reflect.get(holder, name) === value && Reflect.set(holder, name, original)
  })
  updateNamedImports()
  return () => {
    for (const undo of undos) undo()
    updateNamedImports()
  }
}

/** Makes `Date` take the time from `timeOf`, which is given the previous clock. Cannot be undone. */
export function replaceDate(timeOf: (read: () => number) => number): void {
  const original = Date
  const read = original.now
  const now = () => timeOf(read)
  const replaced: typeof Date = new Proxy(original, {
    construct(target, args, newTarget) {
      const subclass = newTarget === replaced ? target : newTarget
      return Reflect.construct(target, args.length === 0 ? [now()] : args, subclass)
    },
    apply: (target) => new target(now()).toString(),
  })
  original.now = now
  original.prototype.constructor = replaced
  globalThis.Date = replaced
}
