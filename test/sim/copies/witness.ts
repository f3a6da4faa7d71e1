/** The part of a simulated witness that stores the log tail: the production keeper on a simulated disk. */

import { TailKeeper } from '#lib/arbiter/witness/tail-keeper.js'
import type { VirtualClock } from '#lib/sim/clock.js'
import { crc32c } from '#lib/wire/crc32c.js'
import type { SimStorageDisk } from '../storage/disk.js'

interface Process {
  readonly keeper: TailKeeper
  queue: Promise<unknown>
  waiting: number
  record: 'unread' | 'refused' | 'loaded'
}

export class SimTail {
  readonly disk: SimStorageDisk
  /** Read whenever the witness starts. */
  quotaBytes = 64 * 1_048_576
  /** What the keeper has reported. */
  readonly damage: string[] = []
  /** A planted bug may change each keeper. */
  changeKeeper = (_keeper: TailKeeper) => {}
  /** The record that is on the disk. */
  readRecord = () => undefined
  readonly #clock: VirtualClock
  readonly #fileBytes: number
  #process: Process | undefined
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
    const result = process.queue.then(() =>
      process.record === 'loaded' ? use(process.keeper) : this.#load(process).then(use),
    )
    process.waiting += 1
    process.queue = result.catch(() => {}).then(() => (process.waiting -= 1))
    return result
  }

  async #load(process: Process): Promise<TailKeeper> {
    await process.keeper.onLoaded(this.readRecord()).catch((error) => {
      process.record = 'refused'
      throw error
    })
    process.record = 'loaded'
    return process.keeper
  }

  /** Whether a poll gets the record at once. */
  get isLoaded(): boolean {
    return this.#process?.record === 'loaded'
  }

  /** A poll would fail, or wait behind a request that waits for the disk. */
  get isStuck(): boolean {
    const { record, waiting = 0 } = this.#process ?? {}
    return record === 'refused' || (this.disk.fault === 'stalled' && waiting > 0)
  }

  setDown(isDown: boolean): void {
    this.#isDown = isDown
    if (isDown) this.#process = undefined
  }

  #start(): Process {
    const setTimer = (ms, run) => this.#clock.setTimer(ms, () => this.#process === process && run())
    const keeper = new TailKeeper({
      ...{ disk: this.disk.diskOf({ setTimer }), folder: '/witness', pair: 'simulated', crc32c },
      ...{ clock: this.#clock, quotaBytes: this.quotaBytes, fileBytes: this.#fileBytes },
      onDamage: (message) => this.damage.push(message),
    })
    const process = { keeper, queue: Promise.resolve(), waiting: 0, record: 'unread' }
    this.changeKeeper(keeper)
    this.#process = process
    return process
  }
}
