/**
 * The event loop of a simulated process: what it does now, later, slowly, or never.
 *
 * It may be stopped and blocked at once, each as often as it likes; while it stands still what
 * comes waits and then runs in the order in which it came, one thing a turn. A dead one does
 * nothing.
 */

import type { PeerHello, PeerLink, SideRequest } from '../ports/peer.js'
import { millis } from '../util/branded.js'
import type { VirtualClock } from './clock.js'

export class SimProcess {
  readonly #clock: VirtualClock
  readonly #backlog: (() => void)[] = []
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

  /** What waits for the event loop. */
  get backlogCount(): number {
    return this.#backlog.length
  }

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

  /** SIGSTOP. True: it stands still from now on. */
  stop(): boolean {
    this.#stops += 1
    return this.#stops === 1
  }

  /** SIGCONT of one stop. True: its threads go on. */
  wake(): boolean {
    this.#stops = Math.max(0, this.#stops - 1)
    this.#drain()
    return this.#stops === 0
  }

  /** True: the loop stands still from now on. */
  block(): boolean {
    this.#blocks += 1
    return this.#blocks === 1
  }

  /** One block ends. True: it was the last. */
  unblock(): boolean {
    this.#blocks = Math.max(0, this.#blocks - 1)
    this.#drain()
    return this.#blocks === 0
  }

  /** Each thing takes `ms` from now on. */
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

/* MERGED sim-socket.ts:
 * One end of a simulated connection as its process has it: what an event loop that stands still
 * would write later is written later.
 *
 * The code under test cannot really be held inside a call: when the program hangs in `process`, the
 * rest of that turn runs on. Nothing of it may leave before the loop goes on.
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

  openSide(wish: SideRequest): () => void {
    return this.#end.openSide(wish)
  }

  close(reason: string): void {
    this.#end.close(reason)
  }
}
