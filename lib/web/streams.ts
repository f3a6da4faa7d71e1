/** Chooses the stream of each watch: the shared one, or its own if a member or proxy refuses that. */

import { CallError } from '../api/errors.js'
import { bareMessage } from '../client/options.js'
import { avoidEndpoint, maxSilenceMs, openStream, readStream } from './event-stream.js'
import type { Members } from './exchange.js'
import { SharedStream } from './shared-stream.js'
import { maxWatchPathLength } from './stream-protocol.js'
import type { Watch } from './watch.js'

export class Streams {
  readonly #members: Members
  /** More than one only for several hundred watches. */
  readonly #shared: SharedStream[] = []
  /** The watches that return to a shared stream as soon as one opens. */
  readonly #fallenBack = new Set<Watch>()
  /** Once a stream has opened, an answer that is not the service's does not mean a wrong URL. */
  #hasOpened = false

  constructor(members: Members) {
    this.#members = members
  }

  readonly attach = async (watch: Watch, signal: AbortSignal): Promise<void> => {
    if (watch.path.length <= maxWatchPathLength) {
      await this.#sharedFor(watch).attach(watch, signal)
      if (signal.aborted) return
      this.#fallenBack.add(watch)
    }
    try {
      await this.#attachAlone(watch, signal)
    } catch (error) {
      if (signal.aborted) return
      const isForeign = error instanceof CallError && error.code === 'ERR_HOTPAIR_CLIENT_PROTOCOL'
      if (!isForeign || !this.#hasOpened) throw error
      watch.noteProblem(bareMessage(error))
    } finally {
      this.#fallenBack.delete(watch)
    }
  }

  #sharedFor(watch: Watch): SharedStream {
    const existing = this.#shared.find((stream) => stream.hasRoomFor(watch))
    if (existing) return existing
    const stream = new SharedStream(this.#members, () => {
      this.#hasOpened = true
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
    this.#hasOpened = true
    await readStream(value, {
      signal,
      silenceMs: () => maxSilenceMs,
      onMessage: (message) => watch.receive(message),
    })
    if (!signal.aborted) watch.noteProblem('the stream broke')
    if (!watch.isEnded) avoidEndpoint(this.#members, index)
  }
}
