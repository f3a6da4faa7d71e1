/** A view of one of Node.js's timers. No public interface tells whether it is due, postpones it or replaces its callback. */

import type { FollowedTimer } from '../api/program.js'

type Callback = (...args: unknown[]) => void

export interface Timeout extends NodeJS.Timeout {
  readonly _destroyed?: boolean
  readonly _timerArgs?: unknown[]
  _repeat?: number | null
  _idleTimeout?: number
  /** `clearTimeout` removes it. */
  _onTimeout(...args: unknown[]): void
}

const views = new WeakMap<Timeout, TimerView>()

/** A timer that is refreshed after it has fired is announced again, and may have a replaced callback by then. */
export function viewOf(timer: Timeout): TimerView {
  const view = views.get(timer) ?? new TimerView(timer)
  views.set(timer, view)
  return view
}

export class TimerView implements FollowedTimer {
  readonly #timer: Timeout
  readonly #callback: Callback
  readonly delayMs: number
  readonly isInterval: boolean

  constructor(timer: Timeout) {
    this.#timer = timer
    this.#callback = timer._onTimeout
    this.delayMs = Number(timer._idleTimeout)
    this.isInterval = Boolean(timer._repeat)
  }

  get isDue(): boolean {
    return !this.#timer._destroyed
  }

  get hasRef(): boolean {
    return this.#timer.hasRef()
  }

  /** Without a replacement, the timer has its own callback again. */
  replaceCallback(replacement: Callback = this.#callback): void {
    if (typeof this.#timer._onTimeout === 'function') this.#timer._onTimeout = replacement
  }

  call(): unknown {
    if (this.isInterval) this.#timer._repeat = this.delayMs
    return this.#callback.apply(this.#timer, this.#timer._timerArgs ?? [])
  }

  postpone(ms: number): void {
    const timer = this.#timer
    if (this.isInterval) timer._repeat = ms
    else {
      timer._idleTimeout = ms
      timer.refresh()
      timer._idleTimeout = this.delayMs
    }
  }

  clear(): void {
    clearTimeout(this.#timer)
  }
}
