/**
 * S2 for inputs: accepted inputs survive, and every `receive()` settles.
 *
 * Observes the result of each `receive()` and the log of the final primary.
 */

import { describeInput, type Inputs, idOf, isTimer, type Order, seqOf } from '../swarm/order.js'
import type { World } from '../world.js'
import type { Findings } from './violation.js'

/** The primary's view of one history: every processed input and its frame. */
export interface Line {
  readonly history: string
  readonly log: Uint32Array
  readonly frames: Uint32Array
  /** The inputs that the primary lists as skipped. */
  readonly skipped: readonly number[]
}

export class InputCheck {
  readonly #findings: Findings
  readonly #availability: World['availability']
  /** What was accepted in each history, and the frame of it, where that was told. */
  readonly #histories = new Map<string, Map<number, number | undefined>>()
  readonly accepted = new Set<number>()
  /** A history may begin in the middle of a source, because the one before has been lost. */
  #mayBeginLate = false
  /** The highest epoch that has had a primary. */
  #highest = 0
  /** Questions without an answer, by the name of the incarnation that was asked. */
  readonly #open = new Map<string, number>()

  constructor({ findings, availability }: World) {
    this.#availability = availability
    this.#findings = findings
  }

  historyEnds(): void {
    this.#mayBeginLate = true
  }

  asked(of: string, order: Order): void {
    if (!this.accepted.has(idOf(order))) this.#availability.onCall(idOf(order))
    this.#open.set(of, (this.#open.get(of) ?? 0) + 1)
  }

  answered(by: string): void {
    this.#open.set(by, (this.#open.get(by) ?? 0) - 1)
  }

  /** A member becomes primary in `epoch`. */
  becamePrimary(epoch: number): void {
    this.#highest = Math.max(this.#highest, epoch)
  }

  /**
   * `by`, primary in `epoch`, refused an input and requests this one first. Returns false if `by`
   * was replaced and does not know yet, so that nothing need be resent (docs/PROTOCOL.md#inputs).
   */
  askedFor(order: Order, by: string, epochNo: number | undefined): boolean {
    if (epochNo !== undefined && epochNo < this.#highest) return false
    const id = idOf(order)
    if (this.accepted.has(id) && !this.#mayBeginLate) {
      this.#findings.report('S2', `${describeInput(id)} was accepted, but ${by} requests it again`)
    }
    return true
  }

  /** The source must first resend what was lost with a history, which takes as long as it likes. */
  refusedForLoss(order: Order): void {
    if (this.#mayBeginLate) this.#availability.onAnswer(idOf(order))
  }

  /** `receive` has resolved. */
  took(order: Order, frameNo: number | undefined, by: string, history: string): void {
    const id = idOf(order)
    this.accepted.add(id)
    this.#availability.onAnswer(id)
    const frames = this.#histories.get(history) ?? new Map<number, number | undefined>()
    this.#histories.set(history, frames)
    const before = frames.get(id)
    if (before !== undefined && frameNo !== undefined && before !== frameNo) {
      const text = `${describeInput(id)} was accepted as frame ${before}, then by ${by} as ${frameNo}`
      this.#findings.report('S2', text)
    }
    frames.set(id, frameNo ?? before)
  }

  /** All that was accepted so far in the history of `line` stands in it, where it was told. */
  areHeldBy({ history, log, frames, skipped }: Line, by: string): void {
    const accepted = this.#histories.get(history) ?? new Map<number, undefined>()
    const frameOf = new Map<number, number>()
    for (const [index, id] of log.entries()) {
      if (frameOf.has(id))
        this.#findings.report('order', `${describeInput(id)} was processed twice`)
      if (skipped.includes(id)) this.#findings.report('S2', `${describeInput(id)} was not skipped`)
      frameOf.set(id, frames[index] ?? 0)
    }
    for (const [id, frameNo] of accepted) {
      if (skipped.includes(id)) continue
      const found = frameOf.get(id)
      // What comes before the first number that a late history took counts as known there.
      if (this.#mayBeginLate && frameNo === undefined) continue
      if (found !== undefined && (frameNo === undefined || frameNo === found)) continue
      const what = found === undefined ? 'is lost' : `is frame ${found}`
      const text = `${describeInput(id)} was accepted as frame ${frameNo} and ${what} (${by})`
      return this.#findings.report('S2', text)
    }
  }

  /**
   * Checks that the history has all inputs accepted in it, and that `living` members have replied.
   */
  atEnd(line: Line, inputs: Inputs, living: readonly string[]): void {
    this.#checkOrder(line, inputs)
    this.areHeldBy(line, 'the end')
    for (const name of living) {
      const open = this.#open.get(name) ?? 0
      if (open > 0) this.#findings.report('S6', `${name} has left ${open} inputs unanswered`)
    }
  }

  #checkOrder({ log, skipped }: Line, inputs: Inputs): void {
    const next = new Map<number, number>()
    for (const id of log) {
      if (isTimer(id)) continue
      const { source, seq } = seqOf(id)
      // A history that begins in a split knows no source: it takes the first number as it comes.
      const isLate = this.#mayBeginLate || this.#findings.isVoid('S2')
      let expected = next.get(source) ?? (isLate ? seq : 1)
      while (skipped.includes(idOf({ source, seq: expected }))) expected += 1
      if (seq !== expected || source >= inputs.sources) {
        this.#findings.report('order', `${describeInput(id)} is out of order: expected ${expected}`)
        return
      }
      next.set(source, seq + 1)
    }
  }
}
