/**
 * Runs the handlers of a service with tables on the primary, and records what they do. `OutcomeReplayer`
 * reads the notes of each method in its method of the same name.
 */

import { PairError } from '../../../api/errors.js'
import type { HandlerRun } from '../../../api/program.js'
import type { BrokerMessage } from '../../../api/service.js'
import { failureReply, readFailure, retryReply } from '../../../calls/messages.js'
import type { KeptMessage, Obstacle } from '../../../tables/kept.js'
import { attempt } from '../../../util/attempt.js'
import { isThenable } from '../../../util/thenable.js'
import { bookkeepingOf } from '../bookkeeping.js'
import type { Origin } from '../effects/causes.js'
import { requeueEffect } from '../effects/pending.js'
import { keptTimerDelayMs } from '../failed-timers.js'
import type { Outcome } from '../outcome.js'
import { type Action, bytesOfActions } from '../outcome.js'
import { keptSourcePrefix, type TableState } from '../table-state.js'
import { HandlerScope, type ScopeParts } from './handler-scope.js'
import type { Admitted, DueResult, HandlerRunner, Hook, QueryRun, ReplyingCall } from './runner.js'

type HookOfMessage<State> = (message: BrokerMessage | undefined) => Hook<State>

const behindTopic: Obstacle = {
  code: 'ERR_HOTPAIR_MIGRATE',
  message: 'an earlier message of this topic is kept',
}

export class OutcomeRecorder<State> extends HandlerScope<State> implements HandlerRunner<State> {
  readonly #rows: TableState
  readonly #outcome: Outcome

  constructor(parts: ScopeParts<State>, rows: TableState, outcome: Outcome) {
    super(parts)
    this.#rows = rows
    this.#outcome = outcome
  }

  /** The note is `=` and a reply, or `+` and a digest. */
  admit(check: () => Admitted | string): Admitted | string {
    const admitted = this.#outcome.isFull ? retryReply : check()
    const note = typeof admitted === 'string' ? `=${admitted}` : `+${admitted.digest}`
    this.#outcome.add(note, note.length)
    return admitted
  }

  command(call: ReplyingCall<State>): string {
    const identity = call.own?.identity ?? {
      kind: 'command',
      name: call.name,
      input: call.encodedArgs,
    }
    this.begin('command', identity.kind === 'command' ? 'command' : 'hook')
    const reply = this.#run(call, identity)
    this.#record(reply, this.replies.wasRefused)
    if (call.own?.afterRun && this.hasSucceeded) this.#outcome.addChanges(call.own.afterRun())
    return reply
  }

  /** The note has the reply if the standby needs that. */
  query({ isAwaited, isNeeded, run }: QueryRun): string {
    const isSpent = this.#outcome.isFull || this.parts.faults.at(-1)?.code === 'ERR_HOTPAIR_SUSPECT'
    const note = isAwaited || isSpent ? retryReply : run(true)
    this.#outcome.add(note, note.length)
    return isAwaited ? run(isNeeded) : note
  }

  /** The note is empty if the effect stays pending, which `done` may still decide. */
  admitResult(result: DueResult): boolean {
    if (this.parts.service.effects.has(result.pending.name)) return true
    this.#outcome.add('', 0)
    requeueEffect(bookkeepingOf(this.parts.root), result.pendingKey, result.pending)
    return false
  }

  done(call: ReplyingCall<State>, { request, pendingKey, pending }: DueResult): string | undefined {
    this.begin({ key: request.key, ticket: pending.ticket })
    const reply = this.#run(call, { kind: 'done', name: pending.name, input: request.key })
    const obstacle = this.#obstacle
    this.#outcome.add(obstacle ? '' : '+', 1)
    if (obstacle === undefined) {
      this.#record(reply, false)
      this.onStaleResult(pendingKey)
      return reply
    }
    this.#rows.database.end(false)
    this.end()
    // The gateway reports kept work once, and not for each attempt.
    this.parts.faults.length = 0
    requeueEffect(bookkeepingOf(this.parts.root), pendingKey, pending)
    const kept = { key: pendingKey, reply: request.reply, obstacle, at: pending.at }
    this.#outcome.addChanges(this.#rows.kept.setResult(pendingKey, kept))
    return undefined
  }

  onStaleResult(key: string): void {
    this.#outcome.addChanges(this.#rows.kept.setResult(key, undefined))
  }

  timer(name: string, hook: Hook<State>): unknown {
    const { keptTimers } = this.#rows
    keptTimers.delete(name)
    return this.#runHook({ kind: 'onTimer', name, input: '' }, hook, (obstacle) => {
      this.#keepTimer(name)
      keptTimers.set(name, obstacle)
    })
  }

  /** A frame from `keptSourcePrefix` runs a kept message in place of its own, if there still is one. */
  message(given: BrokerMessage, hookFor: HookOfMessage<State>): unknown {
    const { kept } = this.#rows
    const isRetry = this.parts.input.source?.startsWith(keptSourcePrefix) === true
    const isQueued = isRetry && given.data.length > 0
    const message = isRetry ? (isQueued ? kept.firstQueued : kept.message)?.message : given
    const isBehind = !isQueued && message !== undefined && kept.hasQueued(message.topic)
    const { topic: name, data: input } = message ?? given
    // The kept message is later than the queued ones, so it waits while those can run.
    const isEarly = isRetry && !isQueued && !isBehind && kept.isQueueDue
    const run = isBehind || isEarly ? undefined : message
    let obstacle: Obstacle | undefined = isBehind ? behindTopic : undefined
    try {
      return this.#runHook(
        { kind: 'onMessage', name, input },
        (state, ctx) => hookFor(run && { ...run, data: Buffer.from(input) })(state, ctx),
        (found, error) => {
          if (!isRetry && this.#dropsMessage(found)) throw error
          obstacle = found
        },
      )
    } finally {
      if (isQueued) this.#outcome.addChanges(kept.onQueueTried(obstacle))
      else if (obstacle || (isRetry && !isEarly))
        this.#keepMessage(message && obstacle && { message, obstacle })
    }
  }

  /** In release 0.4.0, such a message fails like any other. */
  #dropsMessage({ code }: Obstacle): boolean {
    const { compatibility } = this.parts.service.hooks
    const isLasting = code === 'ERR_HOTPAIR_MIGRATE' || code === 'ERR_HOTPAIR_TABLES_FULL'
    return isLasting && compatibility === '0.4'
  }

  /** Takes the place of the kept message, if there is one. */
  #keepMessage(next: KeptMessage | undefined): void {
    const { kept, isPeerAfter05 } = this.#rows
    const isQueued =
      next?.obstacle === behindTopic ||
      (next?.obstacle.code === 'ERR_HOTPAIR_MIGRATE' && isPeerAfter05())
    this.#outcome.addChanges(kept.setMessage(isQueued ? undefined : next))
    if (isQueued) this.#outcome.addChanges(kept.enqueue(next))
  }

  // One handler

  protected override begin(origin: Origin, room: 'command' | 'hook' = 'hook'): void {
    super.begin(origin)
    this.#rows.database.begin(room)
    this.actions = []
  }

  override succeed(reply = ''): void {
    this.#rows.database.checkCommit(reply.length + bytesOfActions(this.actions ?? []))
    super.succeed()
  }

  /** The caller must record or discard the handler. */
  #run(call: ReplyingCall<State>, identity: HandlerRun): string {
    const { database } = this.#rows
    const { root, codec } = this.parts
    const { replies } = this
    const refusal = database.guard?.refusalOf(identity)
    const run = (args: unknown) => {
      database.handler = call.handler
      database.args = args
      return database.runGuarded(identity, () => this.reply(call, root.state, args))
    }
    let reply = refusal ? replies.refusal('ERR_HOTPAIR_SUSPECT', refusal) : run(call.args)
    if (this.#wasFull && readFailure(codec, reply).code === 'ERR_HOTPAIR_TABLES_FULL') {
      const { wasRefused } = replies
      const args = codec.decode(call.encodedArgs)
      let second = ''
      if (this.#runForNetGrowth(() => (second = run(args)))) reply = second
      else replies.wasRefused = wasRefused
    }
    if (database.lacksIndex && this.isCommand) {
      replies.wasRefused = true
      return retryReply
    }
    if (reply.length <= database.limits.transactionBytes) return reply
    const message = `the error of ${call.name} exceeds limits.transactionBytes`
    return failureReply(codec, {
      code: 'ERR_HOTPAIR_TRANSACTION_TOO_LARGE',
      outcome: 'executed',
      message,
    })
  }

  /** If the tables have obstructed the handler, `keep` is called in place of a failure. */
  #runHook(
    identity: HandlerRun,
    hook: Hook<State>,
    keep: (obstacle: Obstacle, error: unknown) => void,
  ): unknown {
    const { database } = this.#rows
    const call = () => hook(this.parts.root.state, this.commandContext(undefined))
    const { onTimer, onMessage } = this.parts.service.hooks
    const run = () => {
      database.handler = identity.kind === 'onTimer' ? onTimer : onMessage
      const returned = database.runGuarded(identity, call)
      if (!isThenable(returned)) this.succeed()
      return returned
    }
    try {
      this.begin('hook')
      const refusal = database.guard?.refusalOf(identity)
      if (refusal) throw new PairError('ERR_HOTPAIR_SUSPECT', refusal)
      return run()
    } catch (error) {
      if (this.#wasFull && error === database.obstacle && this.#runForNetGrowth(run))
        return undefined
      const obstacle = this.#obstacle
      if (obstacle === undefined) throw error
      return keep(obstacle, error)
    } finally {
      this.#record('', false)
      this.end()
    }
  }

  /** The handler has failed, and one of its writes did not fit into the tables. */
  get #wasFull(): boolean {
    return !this.hasSucceeded && this.#rows.database.wasRefused
  }

  /**
   * Undoes a handler that has failed as `wasFull` says, and calls `run` to run it again. It may then
   * exceed the limit, provided that it frees as much. Returns whether it has succeeded.
   */
  #runForNetGrowth(run: () => unknown): boolean {
    const { database } = this.#rows
    const { obstacle } = database
    database.wasRefused = false
    database.end(false)
    this.restart()
    this.actions = []
    database.begin(this.isCommand ? 'command' : 'hook', true)
    attempt(run)
    if (this.hasSucceeded) return true
    Object.assign(database, { obstacle, wasRefused: true, lacksIndex: false })
    return false
  }

  /** Set if the handler has failed on tables through no fault of its own. */
  get #obstacle(): Obstacle | undefined {
    const error = this.hasSucceeded ? undefined : this.#rows.database.obstacle
    return error && { code: error.code, message: error.message }
  }

  /** Sets the timer that has fired again as it was, whatever its failed handler has done to it. */
  #keepTimer(name: string): void {
    const { root, input } = this.parts
    const delayMs = keptTimerDelayMs(bookkeepingOf(root))
    this.ownTimer = { delayMs, data: input.data }
    this.actions = [['setTimer', name, Buffer.from(input.data).toString(), delayMs]]
    this.isTimerKept = this.#rows.database.format === 2
  }

  /** Adds the handler that has just run to the outcome, or undoes its changes. */
  #record(reply: string, isRefused: boolean): void {
    const outcome = this.#outcome
    outcome.addChanges(this.#rows.database.end(this.hasSucceeded))
    if (this.hasSucceeded && !this.actions?.length) return outcome.add(reply, reply.length)
    const actions = this.#lastingActions()
    const failure = this.isTimerKept ? 'kept' : isRefused ? 'refused' : 'failed'
    const ending = this.hasSucceeded ? 'succeeded' : failure
    outcome.add([reply, ending, actions], reply.length + bytesOfActions(actions))
  }

  #lastingActions(): readonly Action[] {
    const all = this.actions ?? []
    const { timer } = this.parts.input
    const isOwnTimer = ([type, name]: Action) => type.endsWith('Timer') && name === timer
    return this.hasSucceeded ? all : all.filter(isOwnTimer).slice(-1)
  }
}
