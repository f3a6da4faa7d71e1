/**
 * Keeps one stream open for a changing set of watches (stream-protocol.ts). Watches join and leave
 * through short requests, which do not disturb the others. If a load balancer keeps those from the
 * stream's member, the stream is opened anew, as after a failover: each watch resumes at its position.
 */

import { type CallError, reasonOf } from '../api/errors.js'
import { bareMessage, refusal } from '../client/options.js'
import { attempt, type Failure, readResult } from './attempt.js'
import { backoffMs, pause, setTimer } from './clock.js'
import {
  avoidEndpoint,
  type EventStream,
  maxSilenceMs,
  openStream,
  readStream,
} from './event-stream.js'
import type { Answer, Members } from './exchange.js'
import { type StreamRequest, streamPath, streamVersion } from './stream-protocol.js'
import type { Watch } from './watch.js'

const json = { 'content-type': 'application/json' }
/** `express.json()` takes 100 KiB. */
const maxRequestBytes = 100_000
/** What a watch adds to its path in a request. It also keeps a stream below `maxStreamWatches`. */
const watchOverheadBytes = 110
/** Behind a random balancer, one change in 64 misses the stream's member this often. */
const maxMisses = 6
/** About 5 s more, because a new stream would repeat the query of a watch that is starting. */
const maxMissesWhileStarting = 16
/** A frozen member behind a balancer never answers. Each miss adds as much again. */
const changeTimeoutMs = 3_000
/** How a member says that it cannot take such a request, whoever sends it. */
const unsupportedStatuses: readonly number[] = [400, 405, 413]

interface Entry {
  readonly watch: Watch
  /** Streams that broke while the watch waited for its start. */
  breaks: number
  leave(): void
}

interface Connection {
  readonly closing: AbortController
  /** The numbers of the watches that the member may have. */
  readonly sent: Set<number>
  /** The member has been given every watch up to this number. */
  confirmed: number
  opened?: { readonly stream: string; readonly index: number }
  isChanging: boolean
  needsChange: boolean
}

export class SharedStream {
  readonly #members: Members
  readonly #onOpen: () => void
  /** By number, in ascending order. */
  readonly #entries = new Map<number, Entry>()
  #lastNumber = 0
  #requestBytes = 0
  #connection: Connection | undefined
  /** Connections since one last had a heartbeat or an event. */
  #retries = 0
  /** Refusals of the request's form since a stream last opened. */
  #refusals = 0
  #hasOpened = false

  constructor(members: Members, onOpen: () => void) {
    this.#members = members
    this.#onOpen = onOpen
  }

  hasRoomFor({ path }: Watch): boolean {
    return this.#requestBytes + path.length + watchOverheadBytes <= maxRequestBytes
  }

  /** Resolves when `signal` aborts, or earlier if the watch needs a stream of its own. */
  attach(watch: Watch, signal: AbortSignal): Promise<void> {
    const [number, bytes] = [++this.#lastNumber, watch.path.length + watchOverheadBytes]
    return new Promise((resolve) => {
      const leave = () => {
        signal.removeEventListener('abort', leave)
        this.#entries.delete(number)
        this.#requestBytes -= bytes
        queueMicrotask(this.#update)
        resolve()
      }
      signal.addEventListener('abort', leave)
      this.#entries.set(number, { watch, breaks: 0, leave })
      this.#requestBytes += bytes
      // Watches that begin together share a request.
      queueMicrotask(this.#update)
    })
  }

  readonly #update = (): void => {
    const connection = this.#connection
    if (this.#entries.size === 0) return connection?.closing.abort()
    if (connection === undefined) return void this.#connect()
    connection.needsChange = true
    if (connection.opened && !connection.isChanging) void this.#change(connection)
  }

  async #connect(): Promise<void> {
    const connection: Connection = {
      closing: new AbortController(),
      sent: new Set(),
      confirmed: 0,
      isChanging: false,
      needsChange: false,
    }
    const { signal } = connection.closing
    this.#connection = connection
    const body = JSON.stringify(this.#requestFor(connection))
    connection.confirmed = this.#lastNumber
    await openStream(this.#members, {
      subject: 'opening the event stream',
      path: streamPath,
      headers: json,
      body,
      signal,
      onFailure: (text) => this.#noteProblem(text),
    }).then(
      (answer) => this.#read(connection, answer),
      (error: CallError) => signal.aborted || this.#onRefused(connection, error),
    )
    delete connection.opened
    await pause(backoffMs(this.#retries), signal)
    if (!signal.aborted) this.#retries += 1
    connection.closing.abort()
    this.#connection = undefined
    this.#update()
  }

  /** What the member lacks, or has too much. Records the watches as sent. */
  #requestFor({ sent, confirmed, opened }: Connection): StreamRequest {
    const add = [...this.#entries]
      .filter(([number]) => number > confirmed)
      .map(([number, { watch }]) => ({ number, path: watch.path, lastId: watch.lastId }))
    for (const { number } of add) sent.add(number)
    const remove = [...sent].filter((number) => !this.#entries.has(number))
    return { version: streamVersion, stream: opened?.stream, add, remove }
  }

  #noteProblem(text: string): void {
    for (const { watch } of this.#entries.values()) watch.noteProblem(text)
  }

  #onRefused({ sent, closing }: Connection, error: CallError): void {
    const { code } = error
    const isForeign = code === 'ERR_HOTPAIR_CLIENT_PROTOCOL'
    if (isForeign && this.#hasOpened) return
    closing.abort()
    if (
      isForeign ||
      code === 'ERR_HOTPAIR_HTTP_REQUEST' ||
      code === 'ERR_HOTPAIR_INPUT_TOO_LARGE'
    ) {
      // The other member may be upgraded already.
      avoidEndpoint(this.#members, this.#members.preferred)
      if (++this.#refusals % 2 === 0) for (const { leave } of this.#entries.values()) leave()
    } else for (const number of sent) this.#entries.get(number)?.watch.fail(error)
  }

  async #read(connection: Connection, { value, index }: Answer<EventStream>): Promise<void> {
    const { signal } = connection.closing
    connection.opened = { stream: value.first[0]?.['stream'] ?? '', index }
    this.#hasOpened = true
    this.#refusals = 0
    this.#onOpen()
    this.#update()
    const repeated = this.#starting(connection).filter(({ breaks }) => breaks > 0)
    let number = 0
    await readStream(value, {
      signal,
      // The query of a watch may be what silenced the last stream.
      silenceMs: () => maxSilenceMs * 2 ** Math.min(3, mostBreaks(repeated)),
      onMessage: (message) => {
        const { watch: tag, id, event, retry, stream } = message
        if (tag) number = Number(tag)
        if (!retry && !stream) this.#retries = 0
        const watch = id || event ? this.#entries.get(number)?.watch : undefined
        watch?.receive(message)
        if (event !== 'failure') return
        connection.sent.delete(number)
        if (connection.sent.size === 0 && !watch?.isEnded) avoidEndpoint(this.#members, index)
      },
    })
    if (signal.aborted || connection.sent.size === 0) return
    for (const entry of this.#starting(connection)) entry.breaks += 1
    this.#noteProblem('the stream broke')
    avoidEndpoint(this.#members, index)
  }

  #starting({ confirmed }: Connection): Entry[] {
    return [...this.#entries].flatMap(([number, entry]) =>
      number <= confirmed && entry.watch.lastId === undefined ? [entry] : [],
    )
  }

  /** Sends one request at a time, until the member has the current watches. */
  async #change(connection: Connection): Promise<void> {
    connection.isChanging = true
    while (connection.needsChange) {
      connection.needsChange = false
      await this.#deliverChange(connection)
    }
    connection.isChanging = false
  }

  async #deliverChange(connection: Connection): Promise<void> {
    const { signal } = connection.closing
    for (let misses = 0, waits = 0; connection.opened && !signal.aborted; ) {
      const request = this.#requestFor(connection)
      const { add, remove } = request
      if (add.length + remove.length === 0) return
      if (misses >= (this.#starting(connection).length > 0 ? maxMissesWhileStarting : maxMisses))
        return connection.closing.abort()
      const timeoutMs = changeTimeoutMs * (misses + 1)
      const result = await this.#send(request, { ...connection.opened, signal, timeoutMs })
      if (signal.aborted) return
      if (result === true) {
        connection.confirmed = add.at(-1)?.number ?? connection.confirmed
        for (const number of remove) connection.sent.delete(number)
        return
      }
      const watches = add.flatMap(({ number }) => this.#entries.get(number)?.watch ?? [])
      if (result && result.kind === 'final') {
        for (const watch of watches) watch.fail(result.error)
        return
      }
      if (result) for (const watch of watches) watch.noteProblem(bareMessage(result.error))
      // A member that asks for a retry would not open a new stream either.
      const isBusy = result && result.kind === 'transient' && result.error.outcome !== 'unknown'
      if (!isBusy) misses += 1
      if (result || misses > maxMisses) await pause(backoffMs(waits++), signal)
    }
  }

  /** Resolves with whether the request has reached the stream. Never rejects. */
  async #send(
    request: StreamRequest,
    { index, signal, timeoutMs }: { index: number; signal: AbortSignal; timeoutMs: number },
  ): Promise<boolean | Failure> {
    const members = this.#members
    const sending = new AbortController()
    const abort = () => sending.abort()
    const clearTimer = setTimer(timeoutMs, abort)
    signal.addEventListener('abort', abort)
    try {
      const responding = members.fetch(members.endpoints[index] + streamPath, {
        method: 'POST',
        headers: { ...(await members.headers()), ...json },
        body: JSON.stringify(request),
        signal: sending.signal,
      })
      const result = await attempt(responding, readResult)
      if ('value' in result) return result.value === true
      const isUnsupported =
        result.kind === 'final' && unsupportedStatuses.includes((await responding).status)
      return isUnsupported ? false : result
    } catch (cause) {
      const text = `it got no token: ${reasonOf(cause)}`
      return { kind: 'final', error: refusal('ERR_HOTPAIR_UNAUTHORIZED', text, cause) }
    } finally {
      clearTimer()
      signal.removeEventListener('abort', abort)
      abort()
    }
  }
}

function mostBreaks(entries: readonly Entry[]): number {
  return Math.max(
    0,
    ...entries.map(({ watch, breaks }) => (watch.lastId || watch.isEnded ? 0 : breaks)),
  )
}
