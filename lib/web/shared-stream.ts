/**
 * Keeps one stream open for a changing set of watches (stream-protocol.ts). Watches join and leave
 * through short requests, which do not disturb the others. Those are repeated until a load balancer
 * gives them to the stream's member. On a new stream, each watch resumes at its position.
 */

import { type CallError, reasonOf } from '../api/errors.js'
import { bareMessage, refusal } from '../client/options.js'
import { attempt, type Failure, hasType, readResult } from './attempt.js'
import { backoffMs, pause, setTimer } from './clock.js'
import {
  avoidEndpoint,
  type EventStream,
  maxSilenceMs,
  openStream,
  readStream,
} from './event-stream.js'
import type { Answer, Members } from './exchange.js'
import {
  formatJoinTag,
  maxStreamWatches,
  type StreamRequest,
  streamPath,
  streamVersion,
} from './stream-protocol.js'
import type { Watch } from './watch.js'

const json = { 'content-type': 'application/json' }
/** A random balancer misses the stream's member this often once in 16 million times. */
const maxMisses = 24
/** A frozen member behind a balancer never answers. Each failure adds as much again. */
const changeTimeoutMs = 3_000

interface Entry {
  readonly watch: Watch
  readonly signal: AbortSignal
  /** Streams that broke while the watch waited for its start. */
  breaks: number
  /** The connection on which it has last had a message. */
  heardOn?: Connection
  /** A new stream has been opened because this watch could not reach the last. */
  hasReopened?: boolean
  leave(): void
}

interface Connection {
  readonly stream: string
  /** Of the endpoint. */
  readonly index: number
  readonly closing: AbortController
  /** The numbers of the watches that have left, and that the member may still have. */
  readonly unwanted: Set<number>
  readonly requests: Set<AbortController>
  hasJoined: boolean
  isRemoving: boolean
}

/** A request to join or to remove. */
interface Change {
  readonly path: string
  readonly headers: Record<string, string>
  readonly body?: string
  readonly entry?: Entry
}

export class SharedStream {
  readonly #members: Members
  readonly #onWorking: () => void
  readonly #entries = new Map<number, Entry>()
  #lastNumber = 0
  /** Set from the start of connecting until the next attempt may begin. */
  #closing: AbortController | undefined
  #connection: Connection | undefined
  /** Connections since one last had a heartbeat or an event. */
  #retries = 0
  /** Refusals of the request's form since a stream last opened. */
  #refusals = 0
  #hasOpened = false

  /** Calls `onWorking` when the first watch has joined a connection. */
  constructor(members: Members, onWorking: () => void) {
    this.#members = members
    this.#onWorking = onWorking
  }

  get hasRoom(): boolean {
    return this.#entries.size < maxStreamWatches
  }

  /** Resolves when `signal` aborts, or earlier if the watch needs a stream of its own. */
  attach(watch: Watch, signal: AbortSignal): Promise<void> {
    const number = ++this.#lastNumber
    return new Promise((resolve) => {
      const leave = () => {
        signal.removeEventListener('abort', leave)
        this.#entries.delete(number)
        this.#remove(number)
        resolve()
      }
      const entry = { watch, signal, breaks: 0, leave }
      signal.addEventListener('abort', leave)
      this.#entries.set(number, entry)
      if (this.#connection) void this.#join(this.#connection, number, entry)
      else queueMicrotask(this.#update)
    })
  }

  /** Watches that end together share a request. */
  #remove(number: number): void {
    this.#connection?.unwanted.add(number)
    queueMicrotask(this.#update)
  }

  readonly #update = (): void => {
    if (this.#entries.size === 0) this.#closing?.abort()
    else if (this.#closing === undefined) void this.#connect()
    else if (this.#connection?.isRemoving === false) void this.#sendRemovals(this.#connection)
  }

  async #connect(): Promise<void> {
    const closing = new AbortController()
    const { signal } = closing
    this.#closing = closing
    await openStream(this.#members, {
      subject: 'opening the event stream',
      path: streamPath,
      headers: json,
      body: JSON.stringify({ version: streamVersion } satisfies StreamRequest),
      signal,
      onFailure: (text) => this.#noteProblem(text),
    }).then(
      (answer) => this.#use(answer, closing),
      (error: CallError) => signal.aborted || this.#onRefused(error),
    )
    await pause(backoffMs(this.#retries), signal)
    if (!signal.aborted) this.#retries += 1
    this.#closing = undefined
    this.#update()
  }

  #noteProblem(text: string): void {
    for (const { watch } of this.#entries.values()) watch.noteProblem(text)
  }

  /** The refusal may be only of this path, so each watch asks on its own. */
  #onRefused({ code }: CallError): void {
    if (code === 'ERR_HOTPAIR_CLIENT_PROTOCOL' && this.#hasOpened) return
    this.#closing?.abort()
    if (code === 'ERR_HOTPAIR_HTTP_REQUEST') {
      // The other member may be upgraded already.
      avoidEndpoint(this.#members, this.#members.preferred)
      if (++this.#refusals % 2 === 1) return
    }
    for (const { leave } of this.#entries.values()) leave()
  }

  async #use({ value, index }: Answer<EventStream>, closing: AbortController): Promise<void> {
    const connection: Connection = {
      stream: value.first[0]?.['stream'] ?? '',
      index,
      closing,
      unwanted: new Set(),
      requests: new Set(),
      hasJoined: false,
      isRemoving: false,
    }
    this.#connection = connection
    this.#hasOpened = true
    this.#refusals = 0
    for (const [number, entry] of this.#entries) void this.#join(connection, number, entry)
    await this.#read(connection, value)
    this.#connection = undefined
    for (const request of connection.requests) request.abort()
    if (closing.signal.aborted) return
    for (const entry of this.#entries.values()) if (!entry.watch.lastId) entry.breaks += 1
    this.#noteProblem('the stream broke')
    avoidEndpoint(this.#members, index)
  }

  #read(connection: Connection, events: EventStream): Promise<void> {
    const { closing, unwanted, index } = connection
    const repeated = [...this.#entries.values()].filter(({ breaks }) => breaks > 0)
    let number = 0
    return readStream(events, {
      signal: closing.signal,
      // The query of a watch may be what silenced the last stream.
      silenceMs: () => maxSilenceMs * 2 ** Math.min(3, mostBreaks(repeated)),
      onMessage: (message) => {
        const { watch: tag, id, event, retry, stream } = message
        if (tag) number = Number(tag)
        if (!retry && !stream) this.#retries = 0
        const entry = this.#entries.get(number)
        const watch = entry?.watch
        if (entry) entry.heardOn = connection
        if (id || event) watch?.receive(message)
        // A start has `retry`. This watch's removal has overtaken its request to join.
        if (retry && !watch) this.#remove(number)
        if (event !== 'failure') return
        unwanted.delete(number)
        if (this.#entries.size === 0 && !watch?.isEnded) avoidEndpoint(this.#members, index)
      },
    })
  }

  async #join(connection: Connection, number: number, entry: Entry): Promise<void> {
    const { path, lastId } = entry.watch
    const accept = formatJoinTag({ stream: connection.stream, number })
    const headers = { accept, ...(lastId && { 'last-event-id': lastId }) }
    const result = await this.#deliver(connection, { path, headers, entry })
    if (result === false && connection.hasJoined && !entry.hasReopened) {
      // The balancer has stopped using the stream's member.
      entry.hasReopened = true
      connection.closing.abort()
    } else if (result === false) entry.leave()
    else if (typeof result === 'object') entry.watch.fail(result)
    else if (result && !connection.hasJoined) {
      connection.hasJoined = true
      this.#onWorking()
    }
  }

  async #sendRemovals(connection: Connection): Promise<void> {
    const { stream, unwanted, closing } = connection
    connection.isRemoving = true
    while (unwanted.size > 0) {
      const remove = [...unwanted].slice(0, maxStreamWatches)
      for (const number of remove) unwanted.delete(number)
      const body = JSON.stringify({
        version: streamVersion,
        stream,
        remove,
      } satisfies StreamRequest)
      // After a refusal, as of an expired token, the others could not join a new stream.
      const result = await this.#deliver(connection, { path: streamPath, headers: json, body })
      if (result === false) closing.abort()
    }
    connection.isRemoving = false
  }

  /** Resolves with whether the change has reached the stream, its refusal, or undefined if it is obsolete. */
  async #deliver(connection: Connection, change: Change): Promise<boolean | CallError | undefined> {
    const { watch, signal = connection.closing.signal } = change.entry ?? {}
    const isObsolete = () =>
      this.#connection !== connection || connection.closing.signal.aborted || signal.aborted
    for (let misses = 0, failures = 0; !isObsolete();) {
      if (misses === maxMisses) return false
      const result = await this.#send(connection, change, changeTimeoutMs * (failures + 1))
      if (isObsolete()) break
      if (result === true || change.entry?.heardOn === connection) return true
      if (result === false) {
        misses += 1
        continue
      }
      const { kind, error } = result
      const isOfStream = watch === undefined && error.code === 'ERR_HOTPAIR_HTTP_REQUEST'
      if (kind === 'final' && !isOfStream) return error
      if (kind === 'unusable' && watch && !watch.lastId) return void change.entry?.leave()
      if (kind !== 'transient' || error.outcome === 'unknown') misses += 1
      watch?.noteProblem(bareMessage(error))
      await pause(backoffMs(failures++), signal)
    }
    return undefined
  }

  /** Resolves with whether the request has reached the stream. Never rejects. */
  async #send(
    { index, requests }: Connection,
    { path, headers, body }: Change,
    timeoutMs: number,
  ): Promise<boolean | Failure> {
    const members = this.#members
    const sending = new AbortController()
    sending.signal.addEventListener(
      'abort',
      setTimer(timeoutMs, () => sending.abort()),
    )
    requests.add(sending)
    try {
      const responding = members.fetch(members.endpoints[index] + path, {
        headers: { ...(await members.headers()), ...headers },
        signal: sending.signal,
        ...(body && { method: 'POST', body }),
      })
      // Release 0.3.0 ignores the tag, and starts a stream.
      const result = await attempt(responding, async (response) =>
        hasType(response, 'text/event-stream') ? { value: false } : await readResult(response),
      )
      return 'value' in result ? result.value === true : result
    } catch (cause) {
      const text = `it got no token: ${reasonOf(cause)}`
      return { kind: 'final', error: refusal('ERR_HOTPAIR_UNAUTHORIZED', text, cause) }
    } finally {
      requests.delete(sending)
      sending.abort()
    }
  }
}

function mostBreaks(entries: readonly Entry[]): number {
  return Math.max(
    0,
    ...entries.map(({ watch, breaks }) => (watch.lastId || watch.isEnded ? 0 : breaks)),
  )
}
