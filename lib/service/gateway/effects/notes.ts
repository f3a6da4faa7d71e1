/** Submits the primary's own inputs about effects: their results, and the notes of `crash-watch.ts`. */

import { PairError } from '../../../api/errors.js'
import type { Codec } from '../../../calls/codec.js'
import { packTexts, type ResultRequest, requestTypes } from '../../../calls/messages.js'
import type { ClockPort } from '../../../ports/clock.js'
import { millis } from '../../../util/branded.js'
import { type CrashNote, noteKey } from '../../replicated/effects/pending.js'
import type { ServiceMember } from '../submissions.js'

/** The wait for a closed gate to open, or for room in the member's queue. */
export const pollMs = 20

export interface InputOptions {
  readonly member: ServiceMember
  readonly clock: ClockPort
  readonly codec: Codec
}

/**
 * Whether no `done` can run on the tables. A result would wait in the member's queue, and every call
 * behind it (docs/PROTOCOL.md#tables).
 */
export function areEffectsHeld({ current }: ServiceMember): boolean {
  return current?.state.rows?.maintenance.isOutdated === true
}

export function heldError(): PairError {
  const text = 'effects wait, because the code is older than a table; deploy the newer code'
  return new PairError('ERR_HOTPAIR_TABLE_VERSION', text)
}

/**
 * The input has no source, so it is never forwarded. A former primary's failure could otherwise
 * overtake the success of the present one's attempt. After a rejection, the caller tries again.
 */
export function submitResult(
  { member, codec }: InputOptions,
  { key, reply, id }: Pick<ResultRequest, 'key' | 'reply'> & { readonly id?: string | undefined },
): Promise<unknown> {
  if (areEffectsHeld(member)) return Promise.reject(heldError())
  const fields = [requestTypes.result, key, ...packTexts([reply])]
  if (id !== undefined) fields.push(id)
  return member.receive(Buffer.from(codec.messages.encode(fields)))
}

interface Write {
  readonly note: CrashNote | undefined
  readonly waiters: readonly (() => void)[]
}

/** Writes in batches, one at a time, so that many notes share a sync and none overtakes another. */
export class NoteWriter {
  readonly #options: InputOptions
  /** The newest note of each effect, until it is stored. */
  readonly #writes = new Map<string, Write>()
  #isWriting = false

  constructor(options: InputOptions) {
    this.#options = options
  }

  has(key: string): boolean {
    return this.#writes.has(key)
  }

  /** Calls `then` once the pair and this member's disk have the note, or a later one. */
  write(key: string, note: CrashNote | undefined, then?: () => void): void {
    const waiters = [...(this.#writes.get(key)?.waiters ?? []), ...(then ? [then] : [])]
    this.#writes.set(key, { note, waiters })
    if (this.#isWriting) return
    this.#isWriting = true
    this.#options.clock.defer(() => void this.#flush())
  }

  /** The effect is ending, and another may get its key. */
  drop(key: string): void {
    this.#writes.delete(key)
  }

  /** Submits what is left, which succeeds only if the member is still primary. */
  stop(): void {
    for (const [key, write] of this.#writes) void this.#submit(key, write)
    this.#writes.clear()
  }

  #submit(key: string, { note }: Write): Promise<boolean> {
    return submitResult(this.#options, { key: noteKey, reply: JSON.stringify([key, note]) }).then(
      () => true,
      () => false,
    )
  }

  async #flush(): Promise<void> {
    const { member, clock } = this.#options
    const batch = [...this.#writes]
    this.#isWriting = batch.length > 0
    if (!this.#isWriting) return
    const accepted = await Promise.all(batch.map(([key, write]) => this.#submit(key, write)))
    if (this.#writes.size > 0) await member.server.storage?.sync()
    for (const [at, [key, write]] of batch.entries()) {
      if (!accepted[at] || this.#writes.get(key) !== write) continue
      this.#writes.delete(key)
      for (const waiter of write.waiters) clock.defer(waiter)
    }
    if (accepted.includes(false)) clock.setTimer(millis(pollMs), () => void this.#flush())
    else clock.defer(() => void this.#flush())
  }
}
