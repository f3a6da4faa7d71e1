/**
 * The effects that the handlers of one frame start, and their keys and tickets.
 *
 * Replays must find the same keys, so a change here or in `causes.ts` needs a new version in
 * `rules.ts`. Keys avoid `ctx.random`, of which other code may draw more.
 */

import { reasonOf } from '../../../api/errors.js'
import type { Frame } from '../../../api/options.js'
import type { ServiceLimits, StartedEffect as Started, StartOptions } from '../../../api/service.js'
import { checkKey } from '../../../calls/messages.js'
import { checkObject } from '../../../config/check.js'
import type { FrameContext } from '../../../server/replica/application.js'
import type { Bookkeeping } from '../bookkeeping.js'
import { rulesAt } from '../rules.js'
import { StartError } from '../thrown.js'
import { type Causes, digestOf, type Origin } from './causes.js'
import { addEffect, holdingsOf, type PendingEffect } from './pending.js'
import { bytesOf, fitsReserve, Holdings, units } from './room.js'

/** Only a command can be repeated by its caller, so the others may use this multiple of the limits. */
const hookFactor = 2

interface StartsParts {
  readonly bookkeeping: Bookkeeping
  readonly limits: ServiceLimits
  readonly input: Frame
  readonly frame: FrameContext
  /** Undefined under version 1. */
  readonly causes: Causes | undefined
}

type Start = Pick<PendingEffect, 'name' | 'args' | 'caller'>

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

/** What the handlers of one frame have done. */
export interface Starts {
  /** Of the handlers that have succeeded. */
  readonly keys: readonly string[]
  /** A handler has given a key, which version 1 does not use. */
  readonly hasIgnoredKey: boolean
  /** The name of the last effect for which there was no room. */
  readonly refused: string | undefined
}

export class EffectStarts implements Starts {
  readonly keys: string[] = []
  hasIgnoredKey = false
  refused: string | undefined
  readonly #parts: StartsParts
  /** Of the running handler, by what `ctx.start` has returned. */
  readonly #new = new Map<unknown, { key: string; ticket: string; effect: PendingEffect }>()
  readonly #newKeys = new Set<string>()
  /** Of identical starts. A frame with a repeatable cause has only one handler. */
  readonly #counts = new Map<string, number>()
  #newBytes = 0
  /** Of `#new`, once the table is full. */
  #newHoldings: Holdings | undefined

  constructor(parts: StartsParts) {
    this.#parts = parts
  }

  add<Name extends string>(
    given: Start & { readonly name: Name },
    origin: Origin,
    givenKey: string | undefined,
  ): Started<Name> {
    const room = this.#findRoom(given, origin === 'command' ? 1 : hookFactor)
    const parent = typeof origin === 'string' ? undefined : origin
    const { now, frameNo } = this.#parts.frame
    const { key: byPosition, ticket } = this.#byPosition(parent && [parent.key, given.name])
    const key = this.#keyOf(given, origin, givenKey) ?? byPosition
    const id = key === byPosition ? undefined : { id: `${now} ${frameNo} ${this.#index}` }
    const started = new StartedEffect(given.name, key)
    const effect = { ...given, at: now, ticket: undefined, ...id, ...room }
    this.#newHoldings?.count(effect, 1)
    this.#newKeys.add(key)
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
    const { bookkeeping, frame } = this.#parts
    for (const { key, effect } of hasSucceeded ? this.#new.values() : []) {
      addEffect(bookkeeping, key, effect)
      const { id, name, args } = effect
      // Whoever finds another key, such as release 0.3.0 in a replay, must notice that.
      frame.results?.add('effect', name, id === undefined ? args : `${args}\n${key}`)
      this.keys.push(key)
    }
    // A handler that runs again must get the keys that the other member derives from that run alone.
    if (!hasSucceeded) this.#counts.clear()
    this.#new.clear()
    this.#newKeys.clear()
    this.#newBytes = 0
    this.#newHoldings = undefined
  }

  /** The place of the next start within the frame. */
  get #index(): number {
    return this.keys.length + this.#new.size
  }

  #findRoom(start: Start, factor: number): { isInReserve: true } | undefined {
    const { bookkeeping, limits, frame } = this.#parts
    const count = (bookkeeping.effects?.pending.size ?? 0) + this.#new.size
    const bytes = (bookkeeping.effects?.bytes ?? 0) + this.#newBytes + bytesOf(start)
    const needed = { effects: count + 1, effectBytes: bytes }
    const exceeded = units.filter((unit) => needed[unit] > factor * limits[unit])
    const [limit] = exceeded
    if (limit === undefined) return undefined
    if (rulesAt(bookkeeping, frame) >= 2) {
      this.#newHoldings ??= new Holdings(Array.from(this.#new.values(), ({ effect }) => effect))
      const table = { limits, holdings: [holdingsOf(bookkeeping), this.#newHoldings] }
      if (exceeded.every((unit) => fitsReserve(start, unit, table))) return { isInReserve: true }
    }
    this.refused = start.name
    const text = `${count} effects are pending, and another would exceed limits.${limit} of the service; try again later, or raise it`
    throw new StartError('ERR_HOTPAIR_EFFECTS_FULL', text)
  }

  #isPending(key: string): boolean {
    return this.#newKeys.has(key) || this.#parts.bookkeeping.effects?.pending.has(key) === true
  }

  /**
   * The key of version 1, and the ticket. The input's time and source tell the two sides of a split
   * brain apart.
   */
  #byPosition(parent: readonly string[] | undefined): { key: string; ticket: string } {
    const { frameNo, now, source, seq, timer } = this.#parts.input
    const cause = parent ?? [this.#parts.frame.history, frameNo, now, source, seq, timer]
    const hex = digestOf([...cause, this.#index])
    return { key: uuidOf(hex), ticket: hex.slice(32) }
  }

  /** Only identical starts are counted, so that a key does not depend on the handler's other ones. */
  #byContent({ name, args, caller }: Start, cause: string): string {
    const content = digestOf([cause, name, args, caller])
    for (let count = this.#counts.get(content) ?? 0; ; count += 1) {
      const key = uuidOf(digestOf([content, count]))
      // A chain can meet its own earlier run if the application gives one key twice.
      if (this.#isPending(key)) continue
      this.#counts.set(content, count + 1)
      return key
    }
  }

  /** Undefined if the key of version 1 applies. */
  #keyOf(start: Start, origin: Origin, given: string | undefined): string | undefined {
    const { causes } = this.#parts
    if (causes === undefined) {
      this.hasIgnoredKey ||= given !== undefined
      return undefined
    }
    if (given === undefined) {
      const cause = causes.repeatable(origin)
      return cause && this.#byContent(start, cause)
    }
    if (!this.#isPending(given)) return given
    const text = `an effect with the key ${JSON.stringify(given)} is already pending; give each effect its own key`
    throw new StartError('ERR_HOTPAIR_KEY_REUSED', text)
  }
}

/** Returns the key in the options of `ctx.start`, if any. */
export function parseStartOptions(options: unknown, advice = ''): string | undefined {
  // A bound `start` as the callback of `forEach` gets an index.
  if (options === undefined || typeof options === 'number') return undefined
  try {
    const { key } = checkObject<StartOptions>('options', options, ['key'])
    return key === undefined ? undefined : checkKey('options.key', key)
  } catch (cause) {
    throw new StartError('ERR_HOTPAIR_ARGUMENTS', `ctx.start(): ${reasonOf(cause)}${advice}`)
  }
}

function uuidOf(hex: string): string {
  return hex.replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/, '$1-$2-4$3-8$4-$5')
}
