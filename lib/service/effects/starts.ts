/** The effects that the handlers of one frame start, and their keys and tickets. */

import { createHash } from 'node:crypto'
import type { Frame } from '../../api/options.js'
import type { ServiceLimits, StartedEffect as Started } from '../../api/service.js'
import type { FrameContext } from '../../server/replica/application.js'
import type { Tables } from '../tables.js'
import { StartError } from '../thrown.js'
import { addEffect, bytesOf, type PendingEffect } from './tables.js'

/** The running handler: a command, `onTimer` or `onMessage`, or the `done` of this effect. */
export type Origin =
  | 'command'
  | 'hook'
  | { readonly key: string; readonly ticket: string | undefined }

/** Only a command can be repeated by its caller, so the others may use this multiple of the limits. */
const reserve = 2

interface StartsParts {
  readonly tables: Tables
  readonly limits: ServiceLimits
  readonly input: Frame
  readonly frame: FrameContext
}

/** A class, so that the codec refuses it anywhere but as the whole result. */
class StartedEffect<Name extends string> implements Started<Name> {
  readonly name: Name
  readonly key: string

  constructor(name: Name, key: string) {
    this.name = name
    this.key = key
  }

  get [Symbol.toStringTag](): 'StartedEffect' {
    return 'StartedEffect'
  }
}

export class EffectStarts {
  /** Of the handlers that have succeeded. */
  readonly keys: string[] = []
  readonly #parts: StartsParts
  /** Of the running handler, by what `ctx.start` has returned. */
  readonly #new = new Map<unknown, { key: string; ticket: string; effect: PendingEffect }>()
  #newBytes = 0

  constructor(parts: StartsParts) {
    this.#parts = parts
  }

  add<Name extends string>(
    given: Pick<PendingEffect, 'args' | 'caller'> & { readonly name: Name },
    origin: Origin,
  ): Started<Name> {
    this.#checkRoom(bytesOf(given), origin === 'command' ? 1 : reserve)
    const parent = typeof origin === 'string' ? undefined : origin
    const { key, ticket } = this.#identify(parent && [parent.key, given.name])
    const started = new StartedEffect(given.name, key)
    const effect = { ...given, at: this.#parts.frame.now, ticket: undefined }
    this.#new.set(started, { key, ticket: parent?.ticket ?? ticket, effect })
    this.#newBytes += bytesOf(given)
    return started
  }

  /** Lets the handler's call wait for `result`, if that is one of its effects. */
  ticketFor(result: unknown): string | undefined {
    const start = this.#new.get(result)
    if (start) start.effect.ticket = start.ticket
    return start?.ticket
  }

  end(hasSucceeded: boolean): void {
    const { tables, frame } = this.#parts
    for (const { key, effect } of hasSucceeded ? this.#new.values() : []) {
      addEffect(tables, key, effect)
      frame.results?.add('effect', effect.name, effect.args)
      this.keys.push(key)
    }
    this.#new.clear()
    this.#newBytes = 0
  }

  #checkRoom(bytes: number, factor: number): void {
    const { tables, limits } = this.#parts
    const count = (tables.effects?.pending.size ?? 0) + this.#new.size
    const total = (tables.effects?.bytes ?? 0) + this.#newBytes + bytes
    if (count < factor * limits.effects && total <= factor * limits.effectBytes) return
    const limit = count < factor * limits.effects ? 'effectBytes' : 'effects'
    const text = `${count} effects are pending, and another would exceed limits.${limit} of the service; try again later, or raise it`
    throw new StartError('ERR_HOTPAIR_EFFECTS_FULL', text)
  }

  /**
   * Replays must find the same keys, so this must not change. It avoids `ctx.random`, of which another
   * version may draw more. The input's time and source tell the two sides of a split brain apart.
   */
  #identify(parent: readonly string[] | undefined): { key: string; ticket: string } {
    const { frameNo, now, source, seq, timer } = this.#parts.input
    const cause = parent ?? [this.#parts.frame.history, frameNo, now, source, seq, timer]
    const seed = JSON.stringify([...cause, this.keys.length + this.#new.size])
    const hex = createHash('sha256').update(seed).digest('hex')
    const key = hex.replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/, '$1-$2-4$3-8$4-$5')
    return { key, ticket: hex.slice(32) }
  }
}
