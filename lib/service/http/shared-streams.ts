/** The streams that carry all watches of a web client (web/stream-protocol.ts). */

import { randomBytes } from 'node:crypto'
import type { Timer } from '../../ports/clock.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import {
  type JoinTag,
  maxStreamWatches,
  type StreamRequest,
  streamVersion,
} from '../../web/stream-protocol.js'
import { type EventConnection, endStream, type Viewer } from './event-connection.js'
import { Refusal } from './responses.js'

/** A stream without a watch does not count towards `maxViewers`, so it must not stay. */
const maxEmptyMs = millis(10_000)

/** Admits and streams a watch. Resolves with its `failure` event, if it has one. Never rejects. */
export type ServeWatch = (viewer: Viewer) => Promise<string | undefined>

export class SharedStreams {
  readonly #streams = new Map<string, SharedStream>()

  open(connection: EventConnection): void {
    if (connection.isStopped) return
    // Whoever knows the ID can change the stream.
    const id = randomBytes(16).toString('base64url')
    this.#streams.set(id, new SharedStream(connection, () => this.#streams.delete(id)))
    connection.write(Buffer.from(`stream: ${id}\n\n`))
  }

  /** Returns whether this member has the stream. Throws a Refusal. */
  join({ stream, number }: JoinTag, serve: ServeWatch): boolean {
    this.#streams.get(stream)?.join(number, serve)
    return this.#streams.has(stream)
  }

  /** Returns whether this member has the stream. */
  remove({ stream = '', remove = [] }: StreamRequest): boolean {
    for (const number of remove) this.#streams.get(stream)?.remove(number)
    return this.#streams.has(stream)
  }
}

class SharedStream {
  readonly #connection: EventConnection
  /** A watch stays until `canWatch` has returned and its failure has left, which bounds both. */
  readonly #viewers = new Map<number, Viewer>()
  #emptyTimer: Timer | undefined

  constructor(connection: EventConnection, onEnd: () => void) {
    this.#connection = connection
    connection.addViewer().signal.addEventListener('abort', () => {
      this.#emptyTimer?.clear()
      onEnd()
      endStream(connection.response)
    })
    this.#expireIfEmpty()
  }

  join(number: number, serve: ServeWatch): void {
    if (this.#viewers.has(number)) return
    if (this.#viewers.size >= maxStreamWatches) {
      const text = `a stream has at most ${maxStreamWatches} watches`
      throw new Refusal(503, text, 'ERR_HOTPAIR_TOO_MANY_CLIENTS')
    }
    this.#emptyTimer?.clear()
    void this.#run(number, serve)
  }

  remove(number: number): void {
    this.#viewers.get(number)?.stop()
  }

  async #run(number: number, serve: ServeWatch): Promise<void> {
    const label = Buffer.from(`watch: ${number}\n`)
    const viewer = this.#connection.addViewer(label)
    this.#viewers.set(number, viewer)
    const failure = await serve(viewer)
    viewer.stop()
    if (failure) {
      const writer = this.#connection.addViewer(label)
      await writer.write(Buffer.from(failure))
      writer.stop()
    }
    this.#viewers.delete(number)
    this.#expireIfEmpty()
  }

  #expireIfEmpty(): void {
    if (this.#viewers.size > 0 || this.#connection.isStopped) return
    this.#emptyTimer = systemClock.setTimer(maxEmptyMs, () => this.#connection.stop())
  }
}

/** Throws a Refusal. */
export function parseStreamRequest(body: unknown): StreamRequest {
  const { version, stream, remove = [] } = Object(body)
  if (version !== streamVersion)
    throw new Refusal(400, `this member has version ${streamVersion} of the shared stream`)
  const isValid =
    (stream === undefined || typeof stream === 'string') &&
    Array.isArray(remove) &&
    remove.length <= maxStreamWatches &&
    remove.every(Number.isSafeInteger)
  if (!isValid) throw new Refusal(400, 'the request for a shared stream is malformed')
  return { version, stream, remove }
}
