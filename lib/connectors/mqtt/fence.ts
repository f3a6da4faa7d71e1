/**
 * A former primary's outputs may still be in its socket or on the network, and would overwrite newer
 * retained values. A broker closes a connection when another takes its client ID, so a new primary
 * connects once under its peer's ID before it repeats them.
 */

import type { ConnectorHost } from '../../api/connector.js'
import { PairError, reasonOf } from '../../api/errors.js'
import type { Output } from '../../api/options.js'
import type { MqttLink } from './link.js'

export class Fence {
  /** While this is set, nothing may be published. */
  isNeeded = false
  readonly #host: ConnectorHost
  readonly #connectAsPeer: () => MqttLink
  /** The channels that have had an output in `#epoch`. */
  readonly #channels = new Set<string>()
  #epoch = 0
  #isDone = false
  #link: MqttLink | undefined

  constructor(host: ConnectorHost, connectAsPeer: () => MqttLink) {
    this.#host = host
    this.#connectAsPeer = connectAsPeer
  }

  /** Only a channel's first output shows a former primary's attempt. A later repeat may be our own. */
  note({ epoch, channel, isRepeat }: Output): void {
    if (epoch !== this.#epoch) {
      this.#epoch = epoch
      this.#channels.clear()
      this.#isDone = false
    }
    if (this.#isDone || this.#channels.has(channel)) return
    this.#channels.add(channel)
    this.isNeeded ||= isRepeat
  }

  /** Calls `onEnd` unless an attempt is running. `own` is this member's connection. */
  attempt(own: MqttLink, onEnd: () => void): void {
    if (this.#link) return
    let link: MqttLink
    try {
      link = this.#connectAsPeer()
    } catch (cause) {
      // Unusable TLS files throw here, possibly in a timer, which would end the process.
      return this.#finish(cause, onEnd)
    }
    this.#link = link
    const end = (cause: unknown) => {
      if (this.#link !== link) return
      this.#link = undefined
      void link.close()
      // The broker is away, so the next connection tries again.
      if (cause && !own.client.connected) return
      this.#finish(cause, onEnd)
    }
    void link.accepted.then(() => end(undefined), end)
  }

  cancel(): void {
    void this.#link?.close()
    this.#link = undefined
  }

  #finish(cause: unknown, onEnd: () => void): void {
    this.isNeeded = false
    this.#isDone = true
    if (cause) this.#warn(cause)
    onEnd()
  }

  #warn(cause: unknown): void {
    const text =
      "the former primary's outputs may arrive late, because this member cannot connect under " +
      `its client ID: ${reasonOf(cause)}`
    this.#host.report(new PairError('ERR_HOTPAIR_CONNECTOR_SETTINGS', text, { cause }))
  }
}
