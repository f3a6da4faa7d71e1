/** Lets simulations run beside a test runner's fake timers and mocks, which replace globals too. */

import { renewTrap } from './determinism-guard.js'
import { renewGlobals } from './replicated-globals.js'

/** Makes a new simulation find the globals as the first one in this process would. */
export function prepareGlobals(): void {
  keepDatesPlain()
  renewTrap(renewGlobals)
}

/**
 * The fake `Date` of Jest, Vitest and Sinon is a subclass, and a state may not hold its instances.
 * This keeps its time. The runner removes the wrapper together with the fake.
 */
export function keepDatesPlain(): void {
  if (!('isFake' in Date)) return
  const base = Object.getPrototypeOf(Date)
  if (base.prototype === undefined || Object.getPrototypeOf(new Date(0)) === base.prototype) return
  globalThis.Date = new Proxy(Date, {
    construct: (fake, args, target) =>
      target.prototype === fake.prototype
        ? Reflect.construct(base, args.length === 0 ? [fake.now()] : args)
        : Reflect.construct(fake, args, target),
  })
}
