/** The streams that carry all watches of a web client (web/stream-protocol.ts). */

import { randomBytes } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import {
  type AddedWatch,
  maxStreamWatches,
  maxWatchPathLength,
  type StreamRequest,
  streamVersion,
} from '../../web/stream-protocol.js'
import { type EventConnection, endStream, type Viewer } from './event-connection.js'
import { Refusal } from './responses.js'

/**
 * Admits and streams a watch, with the credentials of the request that added it. Resolves with its
 * `failure` event, if it has one. Never rejects.
 */
export type ServeWatch = (watch: AddedWatch, viewer: Viewer) => Promise<string | undefined>

export class SharedStreams {
  readonly #streams = new Map<string, SharedStream>()

  open(connection: EventConnection, request: StreamRequest, serve: ServeWatch): void {
    // Whoever knows the ID can change the stream.
    const id = randomBytes(16).toString('base64url')
    const stream = new SharedStream(connection, () => this.#streams.delete(id))
    this.#streams.set(id, stream)
    connection.write(Buffer.from(`stream: ${id}\n\n`))
    stream.change(request, serve)
  }

  /** Returns whether this member has the stream. Throws a Refusal. */
  change(request: StreamRequest, serve: ServeWatch): boolean {
    const stream = this.#streams.get(request.stream ?? '')
    stream?.change(request, serve)
    return stream !== undefined
  }
}

class SharedStream {
  readonly #connection: EventConnection
  readonly #onEnd: () => void
  /** A watch stays until `canWatch` has returned and its failure has left, which bounds both. */
  readonly #viewers = new Map<number, Viewer>()
  #highestNumber = 0

  constructor(connection: EventConnection, onEnd: () => void) {
    this.#connection = connection
    this.#onEnd = onEnd
  }

  change({ add, remove }: StreamRequest, serve: ServeWatch): void {
    for (const number of remove) this.#viewers.get(number)?.stop()
    const added = add.filter(({ number }) => number > this.#highestNumber)
    if (this.#viewers.size + added.length > maxStreamWatches) {
      const text = `a stream has at most ${maxStreamWatches} watches`
      throw new Refusal(503, text, 'ERR_HOTPAIR_TOO_MANY_CLIENTS')
    }
    // The request that adds a removed watch may still be under way.
    this.#highestNumber = Math.max(this.#highestNumber, added.at(-1)?.number ?? 0, ...remove)
    for (const watch of added) void this.#run(watch, serve)
  }

  async #run(watch: AddedWatch, serve: ServeWatch): Promise<void> {
    const connection = this.#connection
    const label = `watch: ${watch.number}\n`
    const viewer = connection.addViewer(Buffer.from(label))
    this.#viewers.set(watch.number, viewer)
    const failure = await serve(watch, viewer)
    viewer.stop()
    let unsent = failure && !connection.isStopped ? label + failure : ''
    if (unsent && this.#viewers.size > 1) {
      const writer = connection.addViewer()
      await writer.write(Buffer.from(unsent))
      writer.stop()
      unsent = ''
    }
    this.#viewers.delete(watch.number)
    if (this.#viewers.size > 0) return
    this.#onEnd()
    endStream(connection.response, unsent)
  }
}

/** Throws a Refusal. */
export function parseStreamRequest(body: unknown): StreamRequest {
  const { version, stream, add, remove } = Object(body)
  if (version !== streamVersion)
    throw new Refusal(400, `this member has version ${streamVersion} of the shared stream`)
  const isValid =
    isList(add) &&
    isList(remove) &&
    remove.every(isNumber) &&
    add.every(isAddedWatch) &&
    add.every(({ number }, at) => number > (add[at - 1]?.number ?? 0)) &&
    (stream === undefined ? add.length > 0 : typeof stream === 'string')
  if (!isValid) throw new Refusal(400, 'the request for a shared stream is malformed')
  return {
    version,
    stream,
    add: add.map(({ number, path, lastId }) => ({ number, path, lastId })),
    remove,
  }
}

function isList(value: unknown): value is unknown[] {
  return Array.isArray(value) && value.length <= maxStreamWatches
}

function isNumber(value: unknown): value is number {
  return Number.isSafeInteger(value)
}

function isAddedWatch(value: unknown): value is AddedWatch {
  const { number, path, lastId = '' } = Object(value)
  return (
    isNumber(number) &&
    [path, lastId].every((text) => typeof text === 'string' && text.length <= maxWatchPathLength) &&
    /^\/watch\/(?!\?)[!-~]+$/.test(path)
  )
}

/**
 * `request` as if it were the `GET` of one watch. The same rules then apply, and `canWatch` finds the
 * query and its arguments in the URL.
 */
export function requestOfWatch(
  request: IncomingMessage,
  { path, lastId }: AddedWatch,
  { prefix, search }: { readonly prefix: string; readonly search: string },
): IncomingMessage {
  const url = prefix + path + (search && (path.includes('?') ? '&' : '?') + search)
  const headers = { ...request.headers, 'content-length': '0', 'last-event-id': lastId }
  const own: Record<string, unknown> = { url, method: 'GET', headers }
  // Express derives these from the URL before the handler runs.
  if ('baseUrl' in request) own['originalUrl'] = `${request.baseUrl}${url}`
  if (Object.hasOwn(request, 'query'))
    own['query'] = Object.fromEntries(new URLSearchParams(/\?.*/.exec(url)?.[0]))
  return Object.create(request, Object.getOwnPropertyDescriptors(own))
}
