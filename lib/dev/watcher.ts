/**
 * Notices when files change. It polls, because that works alike on every platform, in a container's
 * mounts, and with editors that replace a file.
 */

import { statSync } from 'node:fs'
import type { Timer } from '../ports/clock.js'
import { systemClock } from '../runtime/clock.js'
import { attempt } from '../util/attempt.js'
import { millis } from '../util/branded.js'

const pollMs = millis(100)

function stampOf(path: string): string {
  const stats = attempt(() => statSync(path))
  return `${stats?.ino} ${stats?.size} ${stats?.mtimeMs} ${stats?.ctimeMs}`
}

export class Watcher {
  readonly #onChange: () => void
  #stamps = new Map<string, string>()
  #hasChanged = false
  #timer: Timer | undefined

  constructor(onChange: () => void) {
    this.#onChange = onChange
    this.#poll()
  }

  /** Replaces the list. A new file counts as changed if it was written after `readAt`. */
  watch(paths: readonly string[], readAt: number): void {
    const known = this.#stamps
    const isNewer = (path: string) => (attempt(() => statSync(path).mtimeMs) ?? 0) > readAt + 1
    this.#stamps = new Map(paths.map((path) => [path, known.get(path) ?? stampOf(path)]))
    this.#hasChanged ||= paths.some((path) => !known.has(path) && isNewer(path))
  }

  close(): void {
    this.#timer?.clear()
  }

  /** Reports only after a poll without a change, so that no half-written file is loaded. */
  #poll(): void {
    this.#timer = systemClock.setTimer(pollMs, () => this.#poll())
    const hadChanged = this.#hasChanged
    this.#hasChanged = false
    for (const [path, former] of this.#stamps) {
      const stamp = stampOf(path)
      this.#stamps.set(path, stamp)
      this.#hasChanged ||= stamp !== former
    }
    if (hadChanged && !this.#hasChanged) this.#onChange()
  }
}
