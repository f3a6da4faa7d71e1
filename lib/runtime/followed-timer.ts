/** A view of one of Node.js's timers. No public interface tells whether it is due, or replaces its callback. */

import type { FollowedTimer } from '../api/program.js'

type Callback = (...args: unknown[]) => unknown

export interface Timeout extends NodeJS.Timeout {
  readonly _destroyed?: boolean
  readonly _repeat?: unknown
  readonly _idleTimeout?: number
  readonly _timerArgs?: unknown[]
  /** `clearTimeout` removes it, also after the timer has fired. */
  _onTimeout(...args: unknown[]): void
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
    if (this.#isSet) this.#timer._onTimeout = replacement
  }

  /** Does nothing if it has been cleared. */
  call(): unknown {
    return this.#isSet ? this.#callback.apply(this.#timer, this.#timer._timerArgs ?? []) : undefined
  }

  clear(): void {
    clearTimeout(this.#timer)
  }

  get #isSet(): boolean {
    return typeof this.#timer._onTimeout === 'function'
  }
}
