/**
 * The event loop of a simulated process, and its sockets.
 *
 * A process can be stopped (SIGSTOP) and blocked (busy event loop) at the same time, and both nest.
 * Meanwhile callbacks queue up; they later run in order, one per turn. A dead process runs nothing.
 */

import type { Acknowledger, PeerHello, PeerLink, SideRequest } from '../ports/peer.js'
import { millis } from '../util/branded.js'
import type { VirtualClock } from './clock.js'

export class SimProcess {
  readonly #clock: VirtualClock
  readonly #backlog: (() => void)[] = []
  readonly #stoppedThreads = new Set<() => void>()
  #stops = 0
  #blocks = 0
  #slowMs = 0
  #isDraining = false
  isAlive = true

  constructor(clock: VirtualClock) {
    this.#clock = clock
  }

  get isStopped(): boolean {
    return this.#stops > 0
  }

  get isRunning(): boolean {
    return this.isAlive && this.#stops === 0 && this.#blocks === 0
  }

  /** The number of callbacks waiting for the event loop. */
  get backlogCount(): number {
    return this.#backlog.length
  }

  /** Runs `run` now if the event loop is free, otherwise queues it. */
  act(run: () => void): void {
    if (!this.isAlive) return
    const isFree = this.isRunning && !this.#isDraining && this.#slowMs === 0
    if (isFree && this.#backlog.length === 0) return run()
    this.#backlog.push(run)
    this.#drain()
  }

  die(): void {
    this.isAlive = false
    this.#backlog.length = 0
  }

  /** SIGSTOP. True if the process was not stopped already. */
  stop(): boolean {
    this.#stops += 1
    return this.#stops === 1
  }

  /** Undoes one `stop`. True if it was the last, so that the threads resume. */
  wake(): boolean {
    this.#stops = Math.max(0, this.#stops - 1)
    this.#drain()
    if (this.isStopped) return false
    for (const resume of this.#stoppedThreads) this.#clock.nextTurn(resume)
    this.#stoppedThreads.clear()
    return true
  }

  /** Calls `resume` once, outside the event loop, when the stopped process continues. */
  onWake(resume: () => void): void {
    this.#stoppedThreads.add(resume)
  }

  /** Blocks the event loop. True if it was not blocked already. */
  block(): boolean {
    this.#blocks += 1
    return this.#blocks === 1
  }

  /** Undoes one `block`. True if it was the last. */
  unblock(): boolean {
    this.#blocks = Math.max(0, this.#blocks - 1)
    this.#drain()
    return this.#blocks === 0
  }

  /** Delays every callback by `ms` from now on. */
  slow(ms: number): void {
    this.#slowMs = ms
  }

  #drain(): void {
    if (this.#isDraining || !this.isRunning || this.#backlog.length === 0) return
    this.#isDraining = true
    this.#clock.setTimer(millis(this.#slowMs), () => {
      this.#isDraining = false
      if (!this.isRunning) return
      this.#backlog.shift()?.()
      this.#drain()
    })
  }
}

/**
 * One end of a connection that holds back writes while its process is stopped or blocked.
 *
 * The simulator cannot suspend code inside a call: when the application hangs in `process`, the
 * rest of that turn still runs. Nothing that it writes may leave before the event loop resumes.
 */
export class SimSocket implements PeerLink {
  readonly #end: PeerLink
  readonly #process: SimProcess

  constructor(end: PeerLink, process: SimProcess) {
    this.#end = end
    this.#process = process
  }

  get hello(): PeerHello {
    return this.#end.hello
  }

  get acknowledger(): Acknowledger | undefined {
    return this.#end.acknowledger
  }

  get address(): string {
    return this.#end.address
  }

  get bufferedBytes(): number {
    return this.#end.bufferedBytes
  }

  write(bytes: Uint8Array): boolean {
    if (this.#process.isRunning) return this.#end.write(bytes)
    this.#process.act(() => void this.#end.write(bytes))
    return true
  }

  readOut(limitMs: number): Promise<void> {
    return this.#end.readOut(limitMs)
  }

  openSide(request: SideRequest): () => void {
    return this.#end.openSide(request)
  }

  close(reason: string): void {
    this.#end.close(reason)
  }
}
