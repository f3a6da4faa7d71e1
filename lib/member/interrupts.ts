/**
 * Keeps Node.js sound when a query is interrupted (docs/PROTOCOL.md#interrupts). That skips all `finally`
 * blocks, including those of Node.js. An interrupt therefore waits while a stream or a timer is being
 * changed, and the asynchronous contexts that the query has entered are left afterwards.
 */

import { AsyncLocalStorage, executionAsyncId, executionAsyncResource } from 'node:async_hooks'
import nodeModule from 'node:module'
import { Duplex, Writable } from 'node:stream'
import timers from 'node:timers'
import { renewTrap } from '../globals/determinism-guard.js'
import { hasMockedModule } from '../globals/volatile-reads.js'
import { createScope } from '../runtime/async-context.js'
import { attempt } from '../util/attempt.js'

/** As `WatchdogHandle` of the addon. */
export interface Interrupter {
  run(read: () => void): boolean
  defer(): boolean
  resume(): void
}

type Method = (this: unknown, ...args: unknown[]) => unknown

const timerNames = ['Timeout', 'Interval', 'Immediate'].flatMap((kind) => [
  `set${kind}`,
  `clear${kind}`,
])

/** Set while the running code may be interrupted. */
let current: Interrupter | undefined
/** For each `AsyncLocalStorage.run` that has not returned, what puts its former store back. */
const storeResets: (() => void)[] = []
let scope = createScope()
let isPrepared = false

/** Wraps the functions of Node.js, which outside a query behave as before. Idempotent. */
export function prepareInterrupts(): void {
  if (isPrepared) return
  isPrepared = true
  const updatesImports = !hasMockedModule()
  // The trap must stay outermost, to see who calls.
  renewTrap(() => {
    for (const { prototype } of [Writable, Duplex])
      for (const name of ['write', 'end', 'uncork']) wrap(prototype, name, uninterrupted)
    for (const holder of updatesImports ? [globalThis, timers] : [globalThis])
      for (const name of timerNames) wrap(holder, name, uninterrupted)
    wrap(AsyncLocalStorage.prototype, 'run', withStoreReset)
    if (updatesImports) nodeModule.syncBuiltinESMExports()
  })
}

/** Returns false if `read` was interrupted. Ends the process if Node.js cannot be repaired then. */
export function runInterruptibly(interrupter: Interrupter, read: () => void): boolean {
  prepareInterrupts()
  return scope.runInAsyncScope(runInScope, undefined, interrupter, read)
}

function runInScope(interrupter: Interrupter, read: () => void): boolean {
  current = interrupter
  try {
    if (interrupter.run(read)) return true
  } finally {
    current = undefined
  }
  for (const reset of storeResets.splice(0).reverse()) reset()
  // Node.js would end the process anyway, but only when the query is no longer marked as the cause.
  if (executionAsyncId() !== scope.asyncId() && !leaveAsyncScopes()) process.exit(1)
  scope = createScope()
  return false
}

/**
 * Node.js empties its stack of asynchronous scopes only after an uncaught exception that was handled.
 * This runs that recovery without telling the application's listeners, and returns whether it has worked.
 */
function leaveAsyncScopes(): boolean {
  if (process.hasUncaughtExceptionCaptureCallback()) return false
  const own = Object.getOwnPropertyDescriptor(process, 'emit')
  Reflect.defineProperty(process, 'emit', { value: () => true, configurable: true })
  attempt(() => Reflect.get(process, '_fatalException')(new Error('a query was interrupted')))
  if (own) Reflect.defineProperty(process, 'emit', own)
  else Reflect.deleteProperty(process, 'emit')
  return executionAsyncId() === 0
}

function wrap(holder: object, name: string, wrapperOf: (original: Method) => Method): void {
  const original: Method = Reflect.get(holder, name)
  // Such as its name, and the variant for `util.promisify`.
  const properties = Object.getOwnPropertyDescriptors(original)
  Reflect.set(holder, name, Object.defineProperties(wrapperOf(original), properties))
}

function uninterrupted(original: Method): Method {
  return function (...args) {
    const interrupter = current
    if (interrupter === undefined) return original.apply(this, args)
    // An interrupt that is on its way ends this loop.
    while (!interrupter.defer());
    current = undefined
    try {
      return original.apply(this, args)
    } finally {
      current = interrupter
      interrupter.resume()
    }
  }
}

/** Before Node.js 24, a store is a property of the current resource, which may be the application's. */
function withStoreReset(original: Method): Method {
  return function (...args) {
    const key: unknown = current && Reflect.get(Object(this), 'kResourceStore')
    if (typeof key !== 'symbol') return original.apply(this, args)
    const resource = executionAsyncResource()
    const former: unknown = Reflect.get(resource, key)
    storeResets.push(() => Reflect.set(resource, key, former))
    try {
      return original.apply(this, args)
    } finally {
      storeResets.pop()
    }
  }
}
