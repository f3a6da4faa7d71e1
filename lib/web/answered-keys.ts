/** Tells the pair, along with later commands, which generated idempotency keys have had their answer. */

import type { CallError } from '../api/errors.js'
import { maxReleasedKeys, releaseHeader } from './protocol.js'

export class AnsweredKeys {
  readonly #keys: string[] = []

  /** Settles like `call`. Unless that was executed, its command may still run or wait for an effect. */
  track(key: string, call: Promise<unknown>): Promise<unknown> {
    return call.then(
      (result) => {
        this.#keys.push(key)
        return result
      },
      (error: CallError) => {
        if (error.outcome === 'executed') this.#keys.push(key)
        throw error
      },
    )
  }

  /** If that request is lost, the keys expire like any other. */
  takeHeaders(): Record<string, string> {
    const keys = this.#keys.splice(-maxReleasedKeys)
    return keys.length === 0 ? {} : { [releaseHeader]: keys.join(' ') }
  }
}
