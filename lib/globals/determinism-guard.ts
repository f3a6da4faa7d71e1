/**
 * Patches globals to expose nondeterminism in an application's `process`.
 *
 * Reading a clock in `process` passes every test with one member, and makes a pair diverge in
 * production. The `trap` option wraps the built-in sources of time, randomness and deferred work.
 * The wrappers report or throw during a frame, and otherwise only forward the call. References to the
 * original functions that were taken before the trap was set are not covered.
 */

import crypto from 'node:crypto'
// A named import would fail on Deno, before a member can be refused there.
import nodeModule from 'node:module'
import timers from 'node:timers'
import { PairError } from '../api/errors.js'
import { isClockScheduling } from '../runtime/clock.js'
import { isReplicatedCall, replaceDate, withGlobals } from './replicated-globals.js'

/** A function to wrap, `holder[name]`, with its name in messages and the advice to give. */
interface TrapTarget {
  readonly holder: unknown
  readonly name: string
  readonly label: string
  readonly advice: string
  readonly isStrictOnly?: boolean
}

type Call = Omit<TrapTarget, 'holder' | 'name'>

const timeAdvice = 'use ctx.now'
const randomAdvice = 'use ctx.random() or ctx.uuid()'
const timerAdvice = 'use ctx.setTimer()'
const deferAdvice = 'deferred code changes the state outside a frame; do the work in process()'
const ioAdvice = 'make the request outside process() and pass the result to receive()'

/** The same in the terms of a strict service. */
const strictAdvice: ReadonlyMap<string, string> = new Map([
  [randomAdvice, `${randomAdvice}, or make a secret in an effect`],
  [deferAdvice, 'do the work synchronously, or in an effect'],
  [ioAdvice, 'do that in an effect, or pass the result as an argument'],
])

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

/** What a strict service has reported in addition, by module. Writes are left out for loggers. */
const strictCalls: readonly (readonly [module: string, advice: string, names: string])[] = [
  ['fs', ioAdvice, 'readFileSync readSync readdirSync existsSync statSync lstatSync accessSync'],
  ['fs', ioAdvice, 'readFile createReadStream'],
  ['fs/promises', ioAdvice, 'readFile readdir stat open'],
  ['child_process', ioAdvice, 'execSync execFileSync spawnSync exec execFile spawn'],
  ['http', ioAdvice, 'request get'],
  ['https', ioAdvice, 'request get'],
  ['net', ioAdvice, 'connect createConnection'],
  ['os', ioAdvice, 'hostname uptime loadavg freemem totalmem cpus networkInterfaces userInfo'],
  ['process', ioAdvice, 'memoryUsage cpuUsage'],
  ['process', timeAdvice, 'uptime'],
  ['timers/promises', timerAdvice, 'setTimeout setImmediate setInterval'],
  ['crypto', randomAdvice, 'randomFill randomUUIDv7 generateKeySync generateKeyPairSync'],
]

function strictTargets(calls = strictCalls): readonly TrapTarget[] {
  return calls
    .flatMap(([name, advice, names]) =>
      targetsIn(process.getBuiltinModule(name), `${name}.`, advice, names),
    )
    .map((target) => ({ ...target, isStrictOnly: true }))
}

/** The clocks and sources of random values, as the globals are now. */
export function volatileTargets(): readonly Pick<TrapTarget, 'holder' | 'name'>[] {
  const isVolatile = (advice: string) => advice === timeAdvice || advice === randomAdvice
  return [
    ...trapTargets().filter(({ advice }) => isVolatile(advice)),
    ...strictTargets(strictCalls.filter(([, advice]) => isVolatile(advice))),
  ]
}

/** Enough to reach `console` from a stream that a test runner has put in place of stdout. */
const stackDepth = 12

/** `console`, and the source maps that a test runner reads when a handler uses `error.stack`. */
const loggingCode = /node:internal\/console|node_modules.*[/\\]source-map/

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
  /** Also reports, in either mode, calls that read files, the network or facts about the host. */
  readonly isStrict?: boolean | undefined
  /** Called once for each call site that does not throw. */
  readonly report: (error: PairError, frameNo: number) => void
}

/** Sets the trap in this process for one member. */
export function setTrap(options: TrapOptions): TrapHandle {
  return trap.join(options)
}

/** Lifts the trap during `change`, and sets it on the globals as they are then. */
export function renewTrap(change: () => void): void {
  trap.renew(change)
}

/** One member's options, reported call sites and current frame. */
interface MemberContext {
  readonly options: TrapOptions
  readonly sites: Set<string>
  frameNo: number
}

class Trap {
  #userCount = 0
  #hasStrictTargets = false
  readonly #undo: (() => void)[] = []
  #current: MemberContext | undefined

  join(options: TrapOptions): TrapHandle {
    const frame: MemberContext = { options, sites: new Set(), frameNo: 0 }
    let isOpen = true
    const user: TrapHandle = {
      markFrame: (frameNo) => {
        frame.frameNo = frameNo
        this.#current = frameNo > 0 ? frame : undefined
      },
      close: () => {
        if (isOpen && --this.#userCount === 0) this.#remove()
        isOpen = false
      },
    }
    if (this.#userCount++ === 0) this.#install()
    if (options.isStrict && !this.#hasStrictTargets) this.#installStrict()
    return user
  }

  renew(change: () => void): void {
    if (this.#userCount === 0) return change()
    const wasStrict = this.#hasStrictTargets
    this.#remove()
    change()
    this.#install()
    if (wasStrict) this.#installStrict()
  }

  #install(): void {
    for (const target of trapTargets()) this.#replace(target)
    this.#replaceDate()
    nodeModule.syncBuiltinESMExports()
  }

  #installStrict(): void {
    this.#hasStrictTargets = true
    for (const target of strictTargets()) this.#replace(target)
    nodeModule.syncBuiltinESMExports()
  }

  #remove(): void {
    this.#hasStrictTargets = false
    this.#current = undefined
    for (const undo of this.#undo.splice(0).reverse()) undo()
    nodeModule.syncBuiltinESMExports()
  }

  #replace(call: TrapTarget): void {
    const { holder, name } = call
    if (!isObject(holder)) return
    const original: unknown = Reflect.get(holder, name)
    if (typeof original !== 'function') return
    const apply = (target: typeof original, self: unknown, args: unknown[]): unknown => {
      this.#check(call, apply)
      return Reflect.apply(target, self, args)
    }
    this.#patch(holder, name, new Proxy(original, { apply }))
  }

  /** `new Date(7)` is deterministic. `new Date()` and `Date()` read the clock. */
  #replaceDate(): void {
    const original = Date
    const advice = 'use new Date(ctx.now)'
    const construct = (target: typeof original, args: unknown[], newTarget: unknown): object => {
      if (args.length === 0) this.#check({ label: 'new Date()', advice }, construct)
      const isSubclass = newTarget !== replaced && typeof newTarget === 'function'
      return Reflect.construct(target, args, isSubclass ? newTarget : target)
    }
    const apply = (target: typeof original): unknown => {
      this.#check({ label: 'Date()', advice }, apply)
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

  #check(call: Call, wrapper: (...args: never[]) => unknown): void {
    const current = this.#current
    if (current === undefined || isClockScheduling() || isReplicatedCall(call.label)) return
    if (call.isStrictOnly && !current.options.isStrict) return
    // Calls made while reporting are not the application's, and must not draw its random values.
    this.#current = undefined
    try {
      withGlobals(undefined, () => this.#report(current, call, callersOf(wrapper)))
    } finally {
      this.#current = current
    }
  }

  #report(
    { options, sites, frameNo }: MemberContext,
    call: Call,
    callers: readonly string[],
  ): void {
    // What throws is part of the results, so it must stay as in earlier releases.
    const throws = options.mode === 'throw' && !call.isStrictOnly
    // The export of `node:crypto` cannot be wrapped, but calls the global.
    const isForwarded = !throws && /getRandomValues.*\(node:crypto/.test(callers[0] ?? '')
    const site = (callers[isForwarded ? 1 : 0] ?? '').replace(/^\s*at (?:.*\((.*)\)|)/, '$1').trim()
    // Node.js or this library made the call, so the application cannot avoid it.
    if (site.includes('node:') || site.includes(libraryUrl())) return
    const isLogging = callers.some((line) => loggingCode.test(line))
    if (!throws && (isLogging || sites.has(site) || sites.size >= maxSites)) return
    sites.add(site)
    const handler = options.isStrict ? 'a handler in' : 'process() of'
    const advice = (options.isStrict && strictAdvice.get(call.advice)) || call.advice
    const text = `${handler} frame ${frameNo} called ${call.label}, which differs between the members: ${advice} (at ${site})`
    const error = new PairError('ERR_HOTPAIR_NONDETERMINISM', text)
    if (throws) throw error
    options.report(error, frameNo)
  }
}

/** Globals belong to the process, so all of its members share one trap. */
const trap = new Trap()

function isObject(value: unknown): value is object {
  return (typeof value === 'object' && value !== null) || typeof value === 'function'
}

/** The lines of the stack below `wrapper`, without those of the replicated globals. */
function callersOf(wrapper: (...args: never[]) => unknown): string[] {
  const holder: { stack?: unknown } = {}
  const { stackTraceLimit } = Error
  Reflect.set(Error, 'stackTraceLimit', stackDepth)
  Error.captureStackTrace(holder, wrapper)
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  const lines = String(holder.stack).split('\n').slice(1)
  return lines.filter((line) => !line.includes('/globals/replicated-globals.'))
}

/**
 * Moves `Date` ahead by `ms`, so that two replays cannot hide a dependence on the wall clock by
 * reading the same time. Other clocks are unaffected. This cannot be undone, so use it only in a
 * process dedicated to the replay.
 */
export function shiftDate(ms: number): void {
  replaceDate((read) => read() + ms)
}
