/**
 * Orders one connection's reads, which bypass the log, with its logged requests. A read sees the
 * commands before it, and a watch begins before the commands that follow it.
 */

import { type CallsRequest, callKinds, type Request, readSession } from '../../calls/messages.js'

/** Whether a submitted request has had its turn on this member's state, or never will. */
export class Progress {
  hasRun = false
  /** May be called inside a frame. */
  onRun: (() => void) | undefined

  markRun(): void {
    if (this.hasRun) return
    this.hasRun = true
    this.onRun?.()
  }
}

export function isRead(request: Request): boolean {
  return request.type === 'calls' && request.session === readSession
}

export class RequestOrder {
  readonly #resume: () => void
  #lastLogged: Progress | undefined
  #lastWatch: Progress | undefined

  /** `resume` is called when a request that had to wait may be submitted. */
  constructor(resume: () => void) {
    this.#resume = resume
  }

  allows(request: Request): boolean {
    const earlier = isRead(request) ? this.#lastLogged : this.#lastWatch
    if (earlier === undefined || earlier.hasRun) return true
    earlier.onRun = this.#resume
    return false
  }

  add(request: CallsRequest, progress: Progress): void {
    if (!isRead(request)) this.#lastLogged = progress
    else if (request.calls.some(({ kind }) => kind === callKinds.position))
      this.#lastWatch = progress
  }
}
