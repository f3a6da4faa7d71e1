/** Tells the heartbeat thread and the watchdog which frame and call the event loop is running. */

import type { HandlerRun, NamedCall } from '../api/program.js'
import type { HeartbeatPort } from '../ports/heartbeat.js'
import type { WatchdogPort } from '../ports/server.js'
import { type CallMark, markOfCall, markOfRead } from '../wire/call-mark.js'
import type { HangExemption } from './hang-exemption.js'

export class LoopMarks {
  heartbeat: HeartbeatPort | undefined
  watchdog: WatchdogPort | undefined
  exemption: HangExemption | undefined
  /** An older peer would take a call's mark for the number of a frame. */
  doesPeerReadCalls = false
  #frameNo = 0
  #readCount = 0
  /** The long query that is marked, or `other` during any other call. */
  #marked: NamedCall | 'other' | undefined

  markFrame(frameNo: number): void {
    this.#frameNo = frameNo
    this.#marked = undefined
    this.heartbeat?.markFrame(frameNo)
    if (frameNo === 0) this.watchdog?.leave()
  }

  markCall(call: NamedCall, index: number): void {
    this.#enter(call, markOfCall(call, index, this.#frameNo))
  }

  /**
   * For a long query, whose mark gives way to any other. Marking it again changes nothing, because a new
   * mark would count as progress in an endless chain of promises.
   */
  markRead(call: NamedCall | undefined): void {
    if (this.#marked === call || this.#marked === 'other' || this.#frameNo !== 0) return
    if (call === undefined) return this.#leave()
    this.#enterRead(call)
    this.#marked = call
  }

  /** Returns false if it was interrupted. */
  runRead(call: NamedCall, run: () => void): boolean {
    this.#enterRead(call)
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

  runExempt<Result>(work: () => Result): Result {
    return this.exemption && this.#marked ? this.exemption.run(work) : work()
  }

  #enterRead(call: NamedCall): void {
    this.#readCount = (this.#readCount + 1) | 0
    this.#enter(call, markOfRead(call, this.#readCount))
  }

  #leave(): void {
    this.#marked = undefined
    this.exemption?.reset()
    this.heartbeat?.markFrame(this.#frameNo)
    this.watchdog?.leave()
  }

  #enter(call: NamedCall | HandlerRun, mark: CallMark): void {
    this.#marked = 'other'
    this.exemption?.reset()
    if (this.doesPeerReadCalls) this.heartbeat?.markCall(mark)
    this.watchdog?.enter(call, mark)
  }
}
