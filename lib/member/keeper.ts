/**
 * Runs the address-space keeper (native/vigil/keeper.hpp), which lets the kernel close this
 * process's sockets at once when it dies. All members in a thread share one. Without it a member
 * works the same, but its peer learns of a crash later.
 */

import { reasonOf } from '../api/errors.js'
import type { KeeperStatus } from '../api/status.js'
import type { KeeperHandle } from '../native/binding.js'
import { loadBinding } from '../native/load.js'
import type { Timer } from '../ports/clock.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'

const checkEveryMs = millis(500)
/** A keeper that is killed more often than this is not wanted on the host. */
const maxKills = 3

export class Keeper {
  static #shared: Keeper | undefined
  #users = 0
  #handle: KeeperHandle | undefined
  #failure: string | undefined
  #credentials = ''
  #kills = 0
  #timer: Timer | undefined

  /** Starts the keeper unless it runs already. Call `release` once for each call. */
  static acquire(): Keeper {
    Keeper.#shared ??= new Keeper()
    Keeper.#shared.#users += 1
    return Keeper.#shared
  }

  private constructor() {
    this.#start()
  }

  get status(): KeeperStatus {
    const pid = this.#handle?.pid ?? 0
    if (pid !== 0) return { state: 'running', pid, reason: undefined }
    return { state: 'unavailable', pid: undefined, reason: this.#failure ?? 'it was killed' }
  }

  release(): void {
    this.#users -= 1
    if (this.#users > 0) return
    Keeper.#shared = undefined
    this.#timer?.clear()
    this.#handle?.close()
  }

  #start(): void {
    this.#credentials = currentCredentials()
    try {
      this.#handle = loadBinding().openKeeper()
      this.#scheduleCheck()
    } catch (error) {
      this.#failure = reasonOf(error)
    }
  }

  /** Reaps and replaces a keeper that was killed, or whose user this process no longer is. */
  #scheduleCheck(): void {
    this.#timer = systemClock.setTimer(
      checkEveryMs,
      () => {
        if (this.#handle?.pid === 0) this.#kills += 1
        else if (this.#credentials === currentCredentials()) return this.#scheduleCheck()
        this.#handle?.close()
        if (this.#kills <= maxKills) this.#start()
      },
      'periodic',
    )
  }
}

function currentCredentials(): string {
  return [process.getuid?.(), process.geteuid?.(), process.getgid?.(), process.getegid?.()].join()
}
