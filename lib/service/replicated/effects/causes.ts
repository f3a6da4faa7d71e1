/**
 * Why a handler runs, in terms that outlast a restore. Effect keys of version 2 derive from this.
 *
 * A pair that goes back to an earlier state fires its timers, ends its pending effects and reads its
 * streams again, but in other frames and at other times. Those causes are *repeatable*. A timer
 * inherits the cause of the handler that has set it, so that each period of a recurring one has its own.
 */

import { createHash } from 'node:crypto'
import type { Frame } from '../../../api/options.js'
import type { FrameContext } from '../../../server/replica/application.js'
import { sourceKindOf } from '../../../wire/broker-input.js'
import type { KeyTable } from '../rules.js'

/** The running handler: a command, `onTimer` or `onMessage`, or the `done` of this effect. */
export type Origin =
  'command' | 'hook' | { readonly key: string; readonly ticket: string | undefined }

/** Those of one frame. Create it before the first handler runs. */
export class Causes {
  readonly #table: KeyTable
  readonly #input: Frame
  /** Identifies the frame's timer or stream message. */
  readonly #ofInput: readonly unknown[] | undefined
  /** The cause of the frame's timer. */
  readonly #ofTimer: string | number | undefined
  #digest: string | undefined
  /** What the running handler has set, or cleared. */
  #timers: Map<string, string | number | undefined> | undefined

  constructor(table: KeyTable, input: Frame, frame: FrameContext) {
    const { timer, source = '', seq, topic } = input
    this.#table = table
    this.#input = input
    if (timer !== undefined) {
      // A timer that was set under version 1 has no cause.
      this.#ofTimer = table.timers.get(timer) ?? frame.timerDue
      this.#ofInput = ['timer', timer, this.#ofTimer]
      table.timers.delete(timer)
    } else if (sourceKindOf(source) === 'stream') this.#ofInput = ['stream', source, seq, topic]
  }

  /** Undefined for a command and for a message outside a stream, whose IDs may be used again. */
  repeatable(origin: Origin): string | undefined {
    const parts = typeof origin === 'string' ? this.#ofInput : ['done', origin.key]
    if (parts === undefined) return undefined
    // A broker that has lost the end of a stream gives the same numbers to other messages.
    const data = this.#input.topic === undefined ? undefined : this.#input.data
    this.#digest ??= digestOf([this.#table.origin, ...parts], data).slice(0, 32)
    return this.#digest
  }

  onTimerSet(name: string, origin: Origin): void {
    const { frameNo, now } = this.#input
    this.#timers ??= new Map()
    this.#timers.set(name, this.repeatable(origin) ?? `${this.#table.epoch} ${frameNo} ${now}`)
  }

  /** A retry is the same firing, so its effects get the same keys. */
  onTimerRetried(name: string): void {
    this.#timers = new Map([[name, this.#ofTimer]])
  }

  onTimerCleared(name: string): void {
    this.#timers ??= new Map()
    this.#timers.set(name, undefined)
  }

  /** Call after each handler, with whether its changes to the timers count. */
  end(areTimersKept: boolean): void {
    if (this.#timers === undefined) return
    for (const [name, cause] of areTimersKept ? this.#timers : []) {
      if (cause === undefined) this.#table.timers.delete(name)
      else this.#table.timers.set(name, cause)
    }
    this.#timers = undefined
  }
}

/** 64 hexadecimal digits. */
export function digestOf(parts: readonly unknown[], data: Uint8Array | string = ''): string {
  return createHash('sha256').update(JSON.stringify(parts)).update(data).digest('hex')
}
