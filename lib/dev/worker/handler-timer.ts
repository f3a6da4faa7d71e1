/** Takes the place of a member's watchdog, and reports the handlers that would come near a hang. */

import { type HandlerRun, labelOf, type NamedCall } from '../../api/program.js'
import { defaultHangAfterMs } from '../../config/index.js'
import type { WatchdogPort } from '../../ports/server.js'
import { systemClock } from '../../runtime/clock.js'
import { attempt } from '../../util/attempt.js'
import { RepeatFilter } from '../../util/repeat-filter.js'

const slowMs = 0.75 * defaultHangAfterMs

type Handler = Pick<NamedCall | HandlerRun, 'kind' | 'name'>

const inspector = attempt(() => process.getBuiltinModule('node:inspector'))
const processorMs = (): number => process.cpuUsage().user / 1_000

export class HandlerTimer implements WatchdogPort {
  readonly #note: (message: string) => void
  readonly #reported = new RepeatFilter()
  #running: { readonly handler: Handler; readonly at: number; readonly usedMs: number } | undefined
  #exemptMs = 0
  #exemptSince = 0

  constructor(note: (message: string) => void) {
    this.#note = note
  }

  enter(handler: Handler): void {
    this.leave()
    this.#exemptMs = 0
    this.#running = { handler, at: systemClock.now(), usedMs: processorMs() }
  }

  exempt(maxMs: number): void {
    if (maxMs > 0) this.#exemptSince = systemClock.now()
    else this.#exemptMs += systemClock.now() - this.#exemptSince
  }

  leave(): void {
    if (this.#running === undefined) return
    const { handler, at, usedMs } = this.#running
    this.#running = undefined
    const tookMs = systemClock.now() - at
    if (tookMs < slowMs) return
    const wasAtBreakpoint = inspector?.url() !== undefined && processorMs() - usedMs < tookMs / 2
    if (wasAtBreakpoint || !this.#reported.admits(labelOf(handler), at)) return
    const took = `${labelOf(handler)} took ${Math.round(tookMs)} ms`
    if (tookMs - this.#exemptMs < slowMs)
      return this.#note(
        `${took}, because a schema converts values. In production, all other calls wait meanwhile. Convert values in the handler, or make the rows smaller`,
      )
    const effect =
      handler.kind === 'query'
        ? `a query is interrupted after ${slowMs} ms, or causes a failover. Read less, use a longQuery on tables`
        : `${defaultHangAfterMs} ms cause a failover. Split the work into several calls`
    this.#note(`${took}. In production, ${effect}, or raise hangAfterMs`)
  }

  /** For a handler that the member does not mark. Its time ends with the frame. */
  wrap<Run extends (...args: never[]) => unknown>(handler: Handler, run: Run): Run {
    return new Proxy(run, {
      apply: (...call) => {
        this.enter(handler)
        return Reflect.apply(...call)
      },
    })
  }

  run(read: () => void): boolean {
    read()
    return true
  }
}
