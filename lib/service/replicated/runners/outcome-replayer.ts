/** Repeats what `OutcomeRecorder` has noted, and runs no handler. The rows are applied already. */

import type { StartedEffect } from '../../../api/service.js'
import { bookkeepingOf } from '../bookkeeping.js'
import type { Origin } from '../effects/causes.js'
import { requeueEffect } from '../effects/pending.js'
import type { Action, Outcome } from '../outcome.js'
import type { TableState } from '../table-state.js'
import { HandlerScope, type ScopeParts } from './handler-scope.js'
import type { Admitted, DueResult, HandlerRunner, ReplyingCall } from './runner.js'

export class OutcomeReplayer<State> extends HandlerScope<State> implements HandlerRunner<State> {
  readonly #rows: TableState
  readonly #outcome: Outcome

  constructor(parts: ScopeParts<State>, rows: TableState, outcome: Outcome) {
    super(parts)
    this.#rows = rows
    this.#outcome = outcome
  }

  admit(): Admitted | string {
    const note = this.#outcome.nextText()
    return note[0] === '=' ? note.slice(1) : { args: undefined, digest: note.slice(1) }
  }

  command({ caller }: ReplyingCall<State>): string {
    return this.#repeat('command', caller)
  }

  query(): string {
    return this.#outcome.nextText()
  }

  admitResult({ pendingKey, pending }: DueResult): boolean {
    if (this.#outcome.nextText() !== '') return true
    requeueEffect(bookkeepingOf(this.parts.root), pendingKey, pending)
    return false
  }

  done({ caller }: ReplyingCall<State>, { request, pending }: DueResult): string {
    return this.#repeat({ key: request.key, ticket: pending.ticket }, caller)
  }

  timer(name: string): void {
    this.#rows.keptTimers.delete(name)
    this.#repeatHook()
  }

  message(): void {
    this.#repeatHook()
  }

  #repeatHook(): void {
    try {
      this.#repeat('hook', undefined)
    } finally {
      this.end()
    }
  }

  #repeat(origin: Origin, caller: string | undefined): string {
    this.begin(origin)
    const note = this.#outcome.nextHandler()
    this.replies.wasRefused = false
    if (typeof note === 'string') {
      this.succeed()
      return note
    }
    const [reply, ending, actions] = note
    if (actions.length > 0) this.#repeatActions(actions, caller)
    if (ending === 'succeeded') this.succeed()
    this.replies.wasRefused = ending === 'refused'
    this.isTimerKept = ending === 'kept'
    return reply
  }

  /** Does what the primary's handler has done with its `ctx`. */
  #repeatActions(actions: readonly Action[], caller: string | undefined): void {
    const started: StartedEffect[] = []
    for (const action of actions) {
      const [type, name] = action
      if (action[0] === 'publish') this.addEvent(name, action[2])
      else if (action[0] === 'send') this.send(Buffer.from(action[2], 'base64'), { channel: name })
      else if (action[0] === 'setTimer') this.setTimer(name, action[3], action[2])
      else if (action[0] === 'start') {
        started.push(this.addStart({ name, args: action[2], caller }, action[3] ?? undefined))
      } else if (type === 'clearTimer') this.clearTimer(name)
      else this.ticketFor(started.find(({ key }) => key === name))
    }
  }
}
