/** Gives a call up when its response closes unanswered. An `AbortSignal` costs as much as a small query. */

import type { ServerResponse } from 'node:http'
import type { CallSignal } from '../../client/pending-call.js'

/** It takes one listener. */
export class Abandonment implements CallSignal {
  aborted: boolean
  readonly #response: ServerResponse
  #listener: (() => void) | undefined

  constructor(response: ServerResponse) {
    this.#response = response
    this.aborted = response.destroyed
    response.on('close', () => this.#onClose())
  }

  get reason(): unknown {
    return AbortSignal.abort().reason
  }

  addEventListener(_type: 'abort', listener: () => void): void {
    this.#listener = listener
  }

  removeEventListener(): void {
    this.#listener = undefined
  }

  /** A response that waits behind another one of its connection gets no `close`. */
  watchSocket(): void {
    const response = this.#response
    const { socket } = response.req
    if (response.socket) return
    if (socket.destroyed) return this.#onClose()
    const onClose = () => this.#onClose()
    socket.once('close', onClose)
    response.once('socket', () => socket.off('close', onClose))
  }

  #onClose(): void {
    if (this.#response.writableEnded) return
    this.aborted = true
    this.#listener?.()
  }
}
