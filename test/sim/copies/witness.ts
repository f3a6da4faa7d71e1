/** The part of a simulated witness that stores the log tail: the production keeper on a simulated disk. */

import { TailKeeper } from '#lib/arbiter/witness/tail-keeper.js'
import type { VirtualClock } from '#lib/sim/clock.js'
import { crc32c } from '#lib/wire/crc32c.js'
import type { SimStorageDisk } from '../storage/disk.js'

export class SimTail {
  readonly disk: SimStorageDisk
  /** Read whenever the witness starts. */
  quotaBytes = 64 * 1_048_576
  /** What the keeper has reported. */
  readonly damage: string[] = []
  /** A planted bug may change each keeper. */
  changeKeeper = (_keeper: TailKeeper) => {}
  readonly #clock: VirtualClock
  readonly #fileBytes: number
  #process: { keeper: TailKeeper; queue: Promise<unknown>; waiting: number } | undefined
  #isDown = false

  constructor(clock: VirtualClock, disk: SimStorageDisk, fileBytes: number) {
    this.#clock = clock
    this.disk = disk
    this.#fileBytes = fileBytes
  }

  /** Runs one request at a time, as `RecordKeeper` does. Never settles if the process is or goes down. */
  run<Result>(use: (keeper: TailKeeper) => Promise<Result>): Promise<Result> {
    if (this.#isDown) return new Promise(() => {})
    const process = this.#process ?? this.#start()
    const result = process.queue.then(() => use(process.keeper))
    process.waiting += 1
    process.queue = result.catch(() => {}).then(() => (process.waiting -= 1))
    return result
  }

  /** A poll would wait behind a request that waits for the disk. */
  get isStuck(): boolean {
    return this.disk.fault === 'stalled' && (this.#process?.waiting ?? 0) > 0
  }

  setDown(isDown: boolean): void {
    this.#isDown = isDown
    if (isDown) this.#process = undefined
  }

  #start() {
    const setTimer = (ms, run) => this.#clock.setTimer(ms, () => this.#process === process && run())
    const keeper = new TailKeeper({
      ...{ disk: this.disk.diskOf({ setTimer }), folder: '/witness', pair: 'simulated', crc32c },
      ...{ clock: this.#clock, quotaBytes: this.quotaBytes, fileBytes: this.#fileBytes },
      onDamage: (message) => this.damage.push(message),
    })
    const process = { keeper, queue: Promise.resolve(), waiting: 0 }
    this.changeKeeper(keeper)
    this.#process = process
    return process
  }
}
