/** The response that carries the server-sent events of one watch, or of a shared stream. */

import type { ServerResponse } from 'node:http'
import { systemClock } from '../../runtime/clock.js'
import { heartbeatMs } from '../../web/protocol.js'
import type { Backlog, Reader } from '../gateway/events/backlog.js'
import { formatFailure, heartbeat } from './event-format.js'
import { isTagged, readerOf } from './responses.js'

const streamHeaders = {
  'content-type': 'text/event-stream',
  // These keep compression middleware and nginx from buffering.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
  'x-content-type-options': 'nosniff',
}

export class EventConnection {
  readonly response: ServerResponse
  readonly #backlog: Backlog
  readonly #reader: Reader
  readonly #viewers = new Set<Viewer>()
  #writtenAt = systemClock.now()
  #isStopped = false

  constructor(response: ServerResponse, backlog: Backlog) {
    this.response = response
    this.#backlog = backlog
    this.#reader = readerOf(response)
    response.on('drain', () => {
      for (const viewer of this.#viewers) viewer.onDrain?.(true)
    })
  }

  get isStopped(): boolean {
    return this.#isStopped || this.response.writableEnded
  }

  /** `label` comes before each of the viewer's chunks. */
  addViewer(label?: Buffer): Viewer {
    const viewer: Viewer = new Viewer(this, label, () => this.#viewers.delete(viewer))
    this.#viewers.add(viewer)
    if (this.isStopped) viewer.stop()
    return viewer
  }

  /** Returns whether the connection takes more. */
  write(chunk: Buffer): boolean {
    const { response } = this
    if (this.isStopped) return false
    if (!response.headersSent) response.writeHead(200, streamHeaders)
    this.#writtenAt = systemClock.now()
    const takesMore = response.write(chunk)
    this.#backlog.add(this.#reader, chunk.length)
    return takesMore
  }

  onInterval(isLive: boolean): void {
    const { headersSent, writableEnded, writableLength } = this.response
    if (writableEnded || systemClock.now() - this.#writtenAt < heartbeatMs / 2) return
    if (!isLive) this.stop()
    else if (headersSent && writableLength === 0) this.response.write(heartbeat)
  }

  /** Stops the viewers, and leaves the response open. */
  stop(): void {
    this.#isStopped = true
    for (const viewer of this.#viewers) viewer.stop()
  }
}

/** One watch's use of a connection. */
export class Viewer {
  readonly connection: EventConnection
  onDrain: ((goesOn: boolean) => void) | undefined
  readonly #label: Buffer | undefined
  readonly #onStop: () => void
  readonly #stopping = new AbortController()

  constructor(connection: EventConnection, label: Buffer | undefined, onStop: () => void) {
    this.connection = connection
    this.#label = label
    this.#onStop = onStop
  }

  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  /** Gives true once the connection takes more, or false if the viewer is stopped. */
  write(chunk: Buffer): boolean | Promise<boolean> {
    if (this.signal.aborted || this.connection.isStopped) return false
    if (this.connection.write(this.#label ? Buffer.concat([this.#label, chunk]) : chunk))
      return true
    return new Promise((resolve) => {
      this.onDrain = resolve
    })
  }

  /** `error` is what the client is told. */
  stop(error?: Error): void {
    this.#stopping.abort(error ?? null)
    this.onDrain?.(false)
    this.#onStop()
  }
}

/**
 * Ends a stream with a `failure` event. Returns false if the problem should be an ordinary response.
 * An `EventSource` gives up for good at any status but 200, so it gets a passing problem as a stream.
 */
export function failStream(
  response: ServerResponse,
  problem: { readonly status: number; readonly text: string },
): boolean {
  if (!response.headersSent) {
    const isEventSource =
      response.req.headers.accept === 'text/event-stream' && !isTagged(response.req)
    if (!isEventSource || ![429, 503, 504].includes(problem.status)) return false
    response.writeHead(200, streamHeaders)
  }
  endStream(response, formatFailure(problem))
  return true
}

export function endStream(response: ServerResponse, last = ''): void {
  // A viewer that does not read would keep its connection, and so the application's server, open.
  if (response.writableNeedDrain) response.destroy()
  else if (!response.writableEnded) response.end(last)
}
