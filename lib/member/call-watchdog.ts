/**
 * Drives the addon's thread that interrupts or names a call which does not return. Its note in the
 * storage folder tells the next process of this member, which may have no peer to learn it from.
 */

import { readFile, rm, stat } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { type HandlerRun, labelOf, type NamedCall, type Program } from '../api/program.js'
import { followCallbacks } from '../globals/callback-owners.js'
import { isHeapHigh } from '../memory/system.js'
import type { WatchdogHandle } from '../native/binding.js'
import { callNative } from '../native/failure.js'
import { loadBinding } from '../native/load.js'
import type { WatchdogPort } from '../ports/server.js'
import { systemClock } from '../runtime/clock.js'
import { quarantineMs } from '../server/replica/quarantine.js'
import type { Suspects } from '../server/replica/suspects.js'
import { attempt } from '../util/attempt.js'
import { printable } from '../util/printable.js'
import { type CallMark, handlerKinds } from '../wire/call-mark.js'
import { prepareInterrupts, runInterruptibly } from './interrupts.js'

const noteName = 'suspects.note'
const noteVersion = 1
/** Each is one restart of the member. */
const maxNotedCalls = 16
/** Keeps a ticket a small integer. */
const maxTicket = 2 ** 30 - 1

interface WatchdogOptions {
  readonly program: Pick<Program, 'code' | 'isStrict'> & {
    readonly calls: Pick<Program['calls'], 'commands' | 'queries'>
  }
  readonly folder: string | undefined
  hangAfterMs(): number
}

export class CallWatchdog implements WatchdogPort {
  readonly followCallbacks: typeof followCallbacks = followCallbacks
  readonly isHeapHigh: typeof isHeapHigh = isHeapHigh
  readonly #at = loadBinding().facts.callWords
  readonly #words = new Uint32Array(new SharedArrayBuffer(4 * this.#at.count))
  readonly #handle: WatchdogHandle
  readonly #hangAfterMs: () => number
  readonly #labels = { command: new Map<string, number>(), query: new Map<string, number>() }
  readonly #note: { readonly path: string; readonly prefix: string }
  /** Node.js can be built without it. */
  readonly #inspector: { url(): string | undefined } | undefined = attempt(() =>
    createRequire(process.execPath)('node:inspector'),
  )
  #ticket = 0
  #noted: readonly Parameters<Suspects['inherit']>[] = []

  /** @throws NativeError if the thread cannot be started. */
  constructor({ program, folder, hangAfterMs }: WatchdogOptions) {
    // At the first query, which may follow a takeover, this would discard optimized code.
    if (program.isStrict) prepareInterrupts()
    // The names of timers and topics are not known ahead, so only calls are named in full.
    const labels = handlerKinds.map((kind) => `${kind}()`)
    const add = (kind: NamedCall['kind'], name: string) =>
      this.#labels[kind].set(name, labels.push(printable(labelOf({ kind, name }))) - 1)
    for (const name of program.calls.commands) add('command', name)
    for (const name of program.calls.queries) add('query', name)
    const path = folder === undefined ? '' : join(folder, noteName)
    // Changed code gets a new chance.
    const prefix = `${noteVersion} ${program.code}`
    this.#note = { path, prefix }
    this.#hangAfterMs = hangAfterMs
    this.#words[this.#at.hangAfterMs] = hangAfterMs()
    this.#handle = callNative(
      () => loadBinding().openWatchdog(this.#words, labels, path, prefix),
      () => 'cannot start the watchdog thread',
    )
  }

  /** What `readNote` has found. */
  get noted(): readonly Parameters<Suspects['inherit']>[] {
    return this.#noted
  }

  /** Removes a note that no longer applies, and ignores one that cannot be read. */
  async readNote(): Promise<void> {
    const { path, prefix } = this.#note
    if (path === '') return
    try {
      const leftMs = (await stat(path)).mtimeMs + quarantineMs - systemClock.wall()
      const lines = leftMs > 0 ? (await readFile(path, 'utf8')).split('\n') : []
      this.#noted = [...new Set(lines)].slice(-maxNotedCalls).flatMap((line) => {
        const [, high, low, label] = /^ (\d+) (\d+) (.+)$/.exec(line.slice(prefix.length)) ?? []
        if (label === undefined || !line.startsWith(prefix)) return []
        return [[{ high: Number(high), low: Number(low) }, label, leftMs]]
      })
      if (this.#noted.length === 0) await rm(path)
    } catch {
      // At worst, the call hangs this process too.
    }
  }

  enter({ kind, name }: NamedCall | HandlerRun, { high, low }: CallMark): void {
    const words = this.#words
    const at = this.#at
    const isCall = kind === 'command' || kind === 'query'
    words[at.label] = isCall ? (this.#labels[kind].get(name) ?? -1) : handlerKinds.indexOf(kind)
    words[at.high] = high
    words[at.low] = low
    words[at.hangAfterMs] = this.#hangAfterMs()
    words[at.exemptMs] = 0
    this.#ticket = (this.#ticket % maxTicket) + 1
    // No fence is needed: the thread reads the other words only after a long wait, or a signal.
    words[at.ticket] = this.#ticket
  }

  leave(): void {
    this.#words[this.#at.ticket] = 0
  }

  exempt(maxMs: number): void {
    this.#words[this.#at.exemptMs] = Math.ceil(maxMs)
  }

  run(read: () => void): boolean {
    if (this.#inspector?.url() === undefined) return runInterruptibly(this.#handle, read)
    // A breakpoint looks like an endless loop.
    read()
    return true
  }

  close(): void {
    this.#handle.close()
  }
}
