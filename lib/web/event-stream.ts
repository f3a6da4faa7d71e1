/** Opens one stream of server-sent events, and reads it until it ends or stalls. */

import { hasType } from './attempt.js'
import { setTimer } from './clock.js'
import { type Answer, ask, type Members, type Question } from './exchange.js'
import { heartbeatMs } from './protocol.js'

export const maxSilenceMs: number = 3 * heartbeatMs

type Reader = ReadableStreamDefaultReader<Uint8Array>
/** By the name of the field. A heartbeat has none. */
export type Message = Partial<Record<string, string>>

export interface EventStream {
  readonly reader: Reader
  readonly first: Message[]
  /** Resolves with no messages once the stream has ended, broken or stalled. */
  more(silenceMs: number): Promise<Message[]>
}

/** Has no timeout, because each watch has its own. Rejects with CallError. */
export function openStream(
  members: Members,
  question: Omit<Question<EventStream>, 'timeoutMs' | 'read'>,
): Promise<Answer<EventStream>> {
  return ask(members, {
    ...question,
    headers: { accept: 'text/event-stream', ...question.headers },
    timeoutMs: Number.POSITIVE_INFINITY,
    read: readStart,
  })
}

interface Listener {
  readonly signal: AbortSignal
  silenceMs(): number
  onMessage(message: Message): void
}

/** Resolves, and closes the connection, once the stream is over or the signal aborts. */
export async function readStream(
  { reader, first, more }: EventStream,
  { signal, silenceMs, onMessage }: Listener,
): Promise<void> {
  const disconnect = () => void reader.cancel().catch(() => {})
  signal.addEventListener('abort', disconnect)
  for (let messages = first; messages.length > 0; messages = await more(silenceMs())) {
    // Emptying the array frees a state, which may be large.
    for (const message of messages.splice(0)) if (!signal.aborted) onMessage(message)
    if (signal.aborted) break
  }
  signal.removeEventListener('abort', disconnect)
  disconnect()
}

/** Makes the next request start at the endpoint after this one. */
export function avoidEndpoint(members: Members, index: number): void {
  members.preferred = (index + 1) % members.endpoints.length
}

async function readStart(response: Response): Promise<{ value: EventStream } | undefined> {
  const reader: Reader | undefined = response.body?.getReader()
  if (reader === undefined || !hasType(response, 'text/event-stream')) return undefined
  const more = messagesOf(reader)
  const first = await more(maxSilenceMs)
  if (first.length > 0) return { value: { reader, first, more } }
  throw new Error('no events', { cause: 'the event stream stayed empty; does a proxy buffer it?' })
}

/** The handler writes each field as `NAME: VALUE` on one line, and ends lines with a line feed. */
function messagesOf(reader: Reader): (silenceMs: number) => Promise<Message[]> {
  const decoder = new TextDecoder()
  let line = ''
  let message: Message = {}
  return async (silenceMs) => {
    const messages: Message[] = []
    while (messages.length === 0) {
      const clear = setTimer(silenceMs, () => void reader.cancel().catch(() => {}))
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
