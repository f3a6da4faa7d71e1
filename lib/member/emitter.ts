/**
 * Delivers a member's events to typed listeners and to async iterators with a bounded buffer.
 *
 * A listener that throws must not interrupt the pair. Its error is rethrown in a microtask, where
 * it becomes an ordinary uncaught exception after the current transition has finished.
 */

import type { PairEvent, PairEvents } from '../api/events.js'
import { printable } from '../util/printable.js'

type Name = PairEvent['type']
type Listener = (event: never) => void

/** Events buffered for a slow reader of `events()`; beyond that, the oldest are dropped. */
const maxBufferedEvents = 1_000

/** Minimum time between two process warnings with the same code. */
const warnEveryMs = 60_000

export class Emitter {
  readonly #warnedAt = new Map<string, number>()
  readonly #listeners = new Map<Name, Set<Listener>>()
  readonly #readers = new Set<(event: PairEvent) => void>()
  /** Once the member has stopped, readers end when their buffer is empty. */
  #isStopped = false

  on<Type extends Name>(name: Type, listener: (event: PairEvents[Type]) => void): void {
    const listeners = this.#listeners.get(name) ?? new Set<Listener>()
    listeners.add(listener)
    this.#listeners.set(name, listeners)
  }

  off<Type extends Name>(name: Type, listener: (event: PairEvents[Type]) => void): void {
    this.#listeners.get(name)?.delete(listener)
  }

  emit(event: PairEvent): void {
    this.#isStopped ||= event.type === 'role' && event.role === 'stopped'
    if (event.type === 'fault') this.#warnIfUnhandled(event)
    for (const read of this.#readers) read(event)
    for (const listener of [...(this.#listeners.get(event.type) ?? [])]) {
      try {
        // The listener was added under this event's name, which the map's type cannot express.
        const call = listener as (event: PairEvent) => void
        call(event)
      } catch (error) {
        queueMicrotask(() => {
          throw error
        })
      }
    }
  }

  #warnIfUnhandled({ error: { code, message }, at }: PairEvents['fault']): void {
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
      if (buffer.length === maxBufferedEvents) buffer.shift()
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
    // Subscribe now, not at the first `next()`, so that events before it are buffered too.
    if (!isEnded) {
      this.#readers.add(read)
      signal?.addEventListener('abort', end, { once: true })
    }
    const isStopped = () => this.#isStopped
    async function* generate(): AsyncGenerator<PairEvent, void, undefined> {
      try {
        while (!isEnded && (buffer.length > 0 || !isStopped())) {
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
    return withCleanup(generate(), end)
  }
}

/** A generator that is ended before its first `next()` never runs its `finally`, so call `end`. */
function withCleanup<Item>(
  reader: AsyncGenerator<Item, void, undefined>,
  end: () => void,
): AsyncGenerator<Item, void, undefined> {
  const { return: originalReturn, throw: originalThrow } = reader
  reader.return = (value) => {
    end()
    return originalReturn.call(reader, value)
  }
  reader.throw = (error) => {
    end()
    return originalThrow.call(reader, error)
  }
  return reader
}
