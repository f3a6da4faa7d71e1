/** An object store in virtual time. */

import type { ObjectStore } from '#lib/ports/archive.js'
import type { ClockPort } from '#lib/ports/clock.js'

export type Objects = Map<string, { bytes: Uint8Array; modifiedAt: number }>

export class SimStore {
  /** `full` fails writes, `lossy` fails them after they took effect, and `stalled` delays everything. */
  fault: 'down' | 'full' | 'lossy' | 'stalled' | 'slow' | undefined
  readonly objects: Objects = new Map()
  /** As if nothing had been removed. */
  readonly everWritten: Objects = new Map()
  requests = 0
  readonly #wall: () => number
  readonly #latency: () => number

  constructor(wall: () => number, latency: () => number) {
    this.#wall = wall
    this.#latency = latency
  }

  /** The store as seen by the process that owns `clock`. */
  storeOf(clock: ClockPort, onPut: (key: string, bytes: Uint8Array) => void): ObjectStore {
    const direct = directStore(this.objects)
    const wait = (ms) => new Promise((resolve) => clock.setTimer(ms, resolve))
    const request = (run) => async (key, bytes) => {
      this.requests += 1
      await wait(this.#latency() * (this.fault === 'slow' ? 50 : 1))
      while (this.fault === 'stalled') await wait(100)
      if (this.fault === 'down') throw new Error('the store is down')
      return run(key, bytes)
    }
    const put = (key, bytes) => {
      onPut(key, bytes)
      if (this.fault === 'full') throw new Error('the store is full')
      const object = this.objects.get(key) ?? { bytes, modifiedAt: this.#wall() }
      for (const objects of [this.objects, this.everWritten]) objects.set(key, object)
      if (this.fault === 'lossy') throw new Error('the reply is lost')
    }
    const [get, list, remove] = [direct.get, direct.list, direct.remove].map(request)
    return { url: direct.url, put: request(put), get, list, remove }
  }
}

/** It answers at once, and never fails. */
export function directStore(objects: Objects): Omit<ObjectStore, 'put'> {
  return {
    url: 'sim://archive',
    get: async (key) => objects.get(key)?.bytes,
    remove: async (key) => void objects.delete(key),
    async list(folder) {
      const found = new Map()
      for (const [key, { bytes, modifiedAt }] of objects) {
        if (!key.startsWith(folder)) continue
        const [name, below] = key.slice(folder.length).split('/')
        found.set(
          name,
          below ? { name, bytes: 0, modifiedAt: 0 } : { name, bytes: bytes.length, modifiedAt },
        )
      }
      return [...found.values()].reverse()
    },
  }
}
