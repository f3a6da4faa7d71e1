/**
 * The events of a member: typed listeners by name, and an async iterable with a bounded buffer.
 *
 * A listener that throws must not stop the pair: what it throws is thrown again in a microtask,
 * where the process sees it as any uncaught error, after the pair has done its work.
 */

import type { PairEvent, PairEvents } from '../api/events.js'
import { printable } from '../util/printable.js'

type Name = PairEvent['type']
type Listener = (event: never) => void

/** Events kept for a reader of `events()` that is slow; beyond, the oldest are dropped. */
export const eventBufferCount = 1_000

/** Minimum time between two process warnings with the same code. */
const warnEveryMs = 60_000

export class Emitter {
  readonly #warnedAt = new Map<string, number>()
  readonly #listeners = new Map<Name, Set<Listener>>()
  readonly #readers = new Set<(event: PairEvent) => void>()
  /** The member has stopped: there are no more events. */
  #isOver = false

  on<Of extends Name>(name: Of, listener: (event: PairEvents[Of]) => void): void {
    const listeners = this.#listeners.get(name) ?? new Set<Listener>()
    listeners.add(listener)
    this.#listeners.set(name, listeners)
  }

  off<Of extends Name>(name: Of, listener: (event: PairEvents[Of]) => void): void {
    this.#listeners.get(name)?.delete(listener)
  }

  emit(event: PairEvent): void {
    this.#isOver ||= event.type === 'role' && event.role === 'stopped'
    if (event.type === 'fault') this.#warnIfUnheard(event)
    for (const read of this.#readers) read(event)
    for (const listener of [...(this.#listeners.get(event.type) ?? [])]) {
      try {
        // It was put in under this very name, so the event is of its type: a map cannot say that.
        const call = listener as (event: PairEvent) => void
        call(event)
      } catch (error) {
        queueMicrotask(() => {
          throw error
        })
      }
    }
  }

  #warnIfUnheard({ error: { code, message }, at }: PairEvents['fault']): void {
    if (this.#readers.size > 0 || this.#listeners.get('fault')?.size) return
    const last = this.#warnedAt.get(code)
    // `at` is wall time, which can be set back.
    if (last !== undefined && Math.abs(at - last) < warnEveryMs) return
    this.#warnedAt.set(code, at)
    const detail = "Handle these with member.on('fault', listener)."
    process.emitWarning(printable(message), { type: 'HotpairWarning', code, detail })
  }

  /** Every event from now on, until the member has stopped, `signal` aborts or the reader ends. */
  events(signal?: AbortSignal): AsyncGenerator<PairEvent, void, undefined> {
    const buffer: PairEvent[] = []
    let wake: (() => void) | undefined
    const read = (event: PairEvent) => {
      if (buffer.length === eventBufferCount) buffer.shift()
      buffer.push(event)
      wake?.()
    }
    let isEnded = signal?.aborted === true
    const end = () => {
      isEnded = true
      this.#readers.delete(read)
      signal?.removeEventListener('abort', end)
      wake?.()
    }
    // Not at the first step of the reader's loop: what comes before it is from now on, too.
    if (!isEnded) {
      this.#readers.add(read)
      signal?.addEventListener('abort', end, { once: true })
    }
    const isOver = () => this.#isOver
    async function* steps(): AsyncGenerator<PairEvent, void, undefined> {
      try {
        while (!isEnded && (buffer.length > 0 || !isOver())) {
          const event = buffer.shift()
          if (event !== undefined) yield event
          else {
            await new Promise<void>((resolve) => {
              wake = resolve
            })
            wake = undefined
          }
        }
      } finally {
        end()
      }
    }
    return endedBy(steps(), end)
  }
}

/** `end` is called also for a reader ended before its first step: none of its code runs then. */
function endedBy<Item>(
  reader: AsyncGenerator<Item, void, undefined>,
  end: () => void,
): AsyncGenerator<Item, void, undefined> {
  const { return: leave, throw: fail } = reader
  reader.return = (value) => {
    end()
    return leave.call(reader, value)
  }
  reader.throw = (error) => {
    end()
    return fail.call(reader, error)
  }
  return reader
}
