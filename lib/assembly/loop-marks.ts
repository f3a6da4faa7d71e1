/** Tells the heartbeat thread and the watchdog which frame and call the event loop is running. */

import type { HandlerRun, NamedCall } from '../api/program.js'
import type { HeartbeatPort } from '../ports/heartbeat.js'
import type { WatchdogPort } from '../ports/server.js'
import { type CallMark, markOfCall, markOfRead } from '../wire/call-mark.js'

export class LoopMarks {
  heartbeat: HeartbeatPort | undefined
  watchdog: WatchdogPort | undefined
  /** An older peer would take a call's mark for the number of a frame. */
  doesPeerReadCalls = false
  #frameNo = 0
  #readCount = 0

  markFrame(frameNo: number): void {
    this.#frameNo = frameNo
    this.heartbeat?.markFrame(frameNo)
    if (frameNo === 0) this.watchdog?.leave()
  }

  markCall(call: NamedCall, index: number): void {
    this.#enter(call, markOfCall(call, index, this.#frameNo))
  }

  markRead(call: NamedCall | undefined): void {
    if (call === undefined) return this.#leave()
    this.#readCount = (this.#readCount + 1) | 0
    this.#enter(call, markOfRead(call, this.#readCount))
  }

  /** Returns false if it was interrupted. */
  runRead(call: NamedCall, run: () => void): boolean {
    this.markRead(call)
    try {
      if (this.watchdog) return this.watchdog.run(run)
      run()
      return true
    } finally {
      this.#leave()
    }
  }

  runHandler<Result>(handler: HandlerRun, mark: CallMark, run: () => Result): Result {
    this.#enter(handler, mark)
    try {
      return run()
    } finally {
      this.#leave()
    }
  }

  #leave(): void {
    this.heartbeat?.markFrame(this.#frameNo)
    this.watchdog?.leave()
  }

  #enter(call: NamedCall | HandlerRun, mark: CallMark): void {
    if (this.doesPeerReadCalls) this.heartbeat?.markCall(mark)
    this.watchdog?.enter(call, mark)
  }
}
