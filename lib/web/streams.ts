/** Chooses the stream of each watch: the shared one, or its own if a member or proxy refuses that. */

import { CallError } from '../api/errors.js'
import { bareMessage } from '../client/options.js'
import { avoidEndpoint, maxSilenceMs, openStream, readStream } from './event-stream.js'
import type { Members } from './exchange.js'
import { SharedStream } from './shared-stream.js'
import type { Watch } from './watch.js'

export class Streams {
  readonly #members: Members
  /** More than one only above `maxStreamWatches`. */
  readonly #shared: SharedStream[] = []
  /** The watches that return to a shared stream as soon as one works. */
  readonly #fallenBack = new Set<Watch>()

  constructor(members: Members) {
    this.#members = members
  }

  readonly attach = async (watch: Watch, signal: AbortSignal): Promise<void> => {
    await this.#sharedWithRoom().attach(watch, signal)
    if (signal.aborted) return
    this.#fallenBack.add(watch)
    try {
      await this.#attachAlone(watch, signal)
    } catch (error) {
      if (signal.aborted) return
      const isForeign = error instanceof CallError && error.code === 'ERR_HOTPAIR_CLIENT_PROTOCOL'
      // Before the start, it means a wrong URL or a refusal in front of the handler.
      if (!isForeign || watch.lastId === undefined) throw error
      watch.noteProblem(bareMessage(error))
    } finally {
      this.#fallenBack.delete(watch)
    }
  }

  #sharedWithRoom(): SharedStream {
    const existing = this.#shared.find((stream) => stream.hasRoom)
    if (existing) return existing
    const stream = new SharedStream(this.#members, () => {
      for (const each of this.#fallenBack) each.detach()
    })
    this.#shared.push(stream)
    return stream
  }

  async #attachAlone(watch: Watch, signal: AbortSignal): Promise<void> {
    const { subject, path, lastId } = watch
    const { value, index } = await openStream(this.#members, {
      subject,
      path,
      headers: lastId ? { 'last-event-id': lastId } : {},
      signal,
      onFailure: (text) => watch.noteProblem(text),
    })
    await readStream(value, {
      signal,
      silenceMs: () => maxSilenceMs,
      onMessage: (message) => watch.receive(message),
    })
    if (!signal.aborted) watch.noteProblem('the stream broke')
    if (!watch.isEnded) avoidEndpoint(this.#members, index)
  }
}
