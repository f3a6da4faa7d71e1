/** `Member.whilePrimary`: runs a task for as long as this member is the primary. */

import { PairError, reasonOf } from '../api/errors.js'
import type { PrimaryTask } from '../api/member.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'

const restartMs = millis(1_000)

export class PrimaryWork {
  readonly #clock: ClockPort
  readonly #report: (error: PairError) => void
  /** Each task, with the controller of its current run while this member is primary. */
  readonly #tasks = new Map<{ readonly run: PrimaryTask }, AbortController | undefined>()
  #isPrimary = false

  constructor(clock: ClockPort, report: (error: PairError) => void) {
    this.#clock = clock
    this.#report = report
  }

  add(run: PrimaryTask): Disposable {
    const task = { run }
    this.#tasks.set(task, undefined)
    if (this.#isPrimary) this.#start(task, millis(0))
    return {
      [Symbol.dispose]: () => {
        const controller = this.#tasks.get(task)
        this.#tasks.delete(task)
        controller?.abort()
      },
    }
  }

  setPrimary(isPrimary: boolean): void {
    if (isPrimary === this.#isPrimary) return
    this.#isPrimary = isPrimary
    for (const [task, controller] of this.#tasks) {
      if (isPrimary) this.#start(task, millis(0))
      else controller?.abort()
    }
  }

  /** A task starts in a later turn, so that it does not lengthen a takeover. */
  #start(task: { readonly run: PrimaryTask }, delay: Millis): void {
    const controller = new AbortController()
    const { signal } = controller
    this.#tasks.set(task, controller)
    const timer: Timer = this.#clock.setTimer(delay, () => {
      new Promise((resolve) => resolve(task.run(signal))).catch((cause) => {
        if (signal.aborted) return
        controller.abort()
        if (this.#isPrimary && this.#tasks.has(task)) this.#start(task, restartMs)
        const text = `a whilePrimary task failed and restarts in one second: ${reasonOf(cause)}`
        this.#report(new PairError('ERR_HOTPAIR_PRIMARY_TASK', text, { cause }))
      })
    })
    signal.addEventListener('abort', () => timer.clear())
  }
}
