/**
 * Notices `new Date()` where the globals are not replicated. Only a proxy can see that, but libraries
 * compare constructors, and may give wrong results beside one. So a getter counts the uses of the
 * real `Date`, and a proxy takes its place only in a run whose result is not used.
 */

let current = Date
let useCount = 0

function get(): typeof Date {
  useCount += 1
  return current
}

function set(value: typeof Date): void {
  current = value
}

/** Returns whether `run` may have used the global `Date` in any way. The getter stays afterwards. */
export function usesDate(run: () => void): boolean {
  const isCounted = installGetter()
  const before = useCount
  run()
  return !isCounted || useCount !== before
}

/** Returns whether `run` may have read the time with `new Date()` or `Date()`. */
export function readsTimeByDate(run: () => void): boolean {
  let hasRead = !installGetter()
  const original = current
  current = new Proxy(original, {
    construct(target, args, newTarget) {
      hasRead ||= args.length === 0
      return Reflect.construct(target, args, newTarget)
    },
    apply(target) {
      hasRead = true
      return target()
    },
  })
  try {
    run()
  } finally {
    current = original
  }
  return hasRead
}

/** Mock timers may have replaced it. Returns false if the global is frozen. */
function installGetter(): boolean {
  if (Reflect.getOwnPropertyDescriptor(globalThis, 'Date')?.get === get) return true
  current = Date
  return Reflect.defineProperty(globalThis, 'Date', { get, set })
}
