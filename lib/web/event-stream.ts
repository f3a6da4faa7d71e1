/** Reads a topic's server-sent events, and resumes at the other member when the stream ends or stalls. */

import { asPairError } from '../api/errors.js'
import type { Watched } from '../api/service.js'
import { failureOf, hasType } from './attempt.js'
import { backoffMs, pause, setTimer } from './clock.js'
import { type Answer, ask, type Members } from './exchange.js'
import { heartbeatMs } from './protocol.js'
import { fromTagged } from './values.js'

const maxSilenceMs = 3 * heartbeatMs

type Reader = ReadableStreamDefaultReader<Uint8Array>
type Message = Partial<Record<string, string>>

interface StreamOptions<Value> {
  readonly subject: string
  readonly path: string
  /** For the first connection. Later ones have none. */
  readonly timeoutMs: number
  readonly select: (item: Watched) => Value
  readonly onEnd: () => void
  /** Called when the stream has broken, and when it has resumed. */
  readonly onStale: (isStale: boolean) => void
}

export class EventStream<Value> implements AsyncIterableIterator<Value> {
  /** Resolves once the start is fixed, or has failed. */
  readonly opened: Promise<void>
  readonly #members: Members
  readonly #options: StreamOptions<Value>
  readonly #ending = new AbortController()
  readonly #items: AsyncGenerator<Value>
  #reader: Reader | undefined
  #lastId: string | undefined
  /** Reconnects since a stream last had more than its first message. */
  #retries = 0

  constructor(members: Members, options: StreamOptions<Value>) {
    this.#members = members
    this.#options = options
    const opening = this.#open(options.timeoutMs)
    this.opened = opening.then(() => {}, this.#options.onEnd)
    this.#items = this.#read(opening)
  }

  readonly end = (): void => {
    this.#ending.abort()
    this.#disconnect()
    this.#options.onEnd()
  }

  next(): Promise<IteratorResult<Value>> {
    return this.#items.next()
  }

  return(): Promise<IteratorResult<Value>> {
    this.end()
    return this.#items.return(undefined)
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  readonly #disconnect = (): void => void this.#reader?.cancel().catch(() => {})

  /** Reads the first message at once: it has the position, and a broken stream loses what is unread. */
  async #open(timeoutMs: number): Promise<Answer<Opened>> {
    const { subject, path } = this.#options
    const { signal } = this.#ending
    const headers = {
      accept: 'text/event-stream',
      ...(this.#lastId && { 'last-event-id': this.#lastId }),
    }
    const answer = await ask(this.#members, {
      subject,
      path,
      headers,
      timeoutMs,
      signal,
      read: readStart,
    })
    this.#reader = answer.value.reader
    if (signal.aborted) this.#disconnect()
    return answer
  }

  async *#read(first: Promise<Answer<Opened>>): AsyncGenerator<Value> {
    const { signal } = this.#ending
    try {
      for (let opening = first; !signal.aborted; ) {
        const { value, index } = await opening
        this.#options.onStale(false)
        yield* this.#readStream(value)
        if (signal.aborted) return
        this.#disconnect()
        this.#options.onStale(true)
        this.#members.preferred = (index + 1) % this.#members.endpoints.length
        await pause(backoffMs(this.#retries++), signal)
        if (!signal.aborted) opening = this.#open(Number.POSITIVE_INFINITY)
      }
    } catch (error) {
      if (!signal.aborted) throw asPairError(error, 'ERR_HOTPAIR_CLIENT_PROTOCOL')
    } finally {
      this.end()
    }
  }

  async *#readStream({ first, more }: Opened): AsyncGenerator<Value> {
    let count = 0
    // Emptying `first` frees the state, which may be large.
    for (let messages = first.splice(0); messages.length > 0; messages = await more()) {
      for (const { id, event, data } of messages) {
        const failure = event === 'failure' ? failureOf(JSON.parse(data ?? '')) : undefined
        if (failure?.kind === 'final') throw failure.error
        if (failure || this.#ending.signal.aborted) return
        if (++count > 1) this.#retries = 0
        this.#lastId = id ?? this.#lastId
        if (data && !event) yield this.#options.select(Object(fromTagged(JSON.parse(data))))
      }
    }
  }
}

interface Opened {
  readonly reader: Reader
  readonly first: Message[]
  /** Resolves with no messages once the stream has ended, broken or stalled. */
  more(): Promise<Message[]>
}

async function readStart(response: Response): Promise<{ value: Opened } | undefined> {
  const reader: Reader | undefined = response.body?.getReader()
  if (reader === undefined || !hasType(response, 'text/event-stream')) return undefined
  const more = messagesOf(reader)
  const first = await more()
  if (first.length > 0) return { value: { reader, first, more } }
  throw new Error('no events', { cause: 'the event stream stayed empty; does a proxy buffer it?' })
}

/** The handler writes each field as `NAME: VALUE` on one line, and ends lines with a line feed. */
function messagesOf(reader: Reader): Opened['more'] {
  const decoder = new TextDecoder()
  let line = ''
  let message: Message = {}
  return async () => {
    const messages: Message[] = []
    while (messages.length === 0) {
      const clear = setTimer(maxSilenceMs, () => void reader.cancel().catch(() => {}))
      const chunk = await reader.read().catch(() => undefined)
      clear()
      if (chunk?.value === undefined) break
      const [end = '', ...starts] = decoder.decode(chunk.value, { stream: true }).split('\n')
      line += end
      for (const start of starts) {
        const colon = line.indexOf(':')
        if (colon > 0) message[line.slice(0, colon)] = line.slice(colon + 2)
        if (line === '') {
          messages.push(message)
          message = {}
        }
        line = start
      }
    }
    return messages
  }
}
