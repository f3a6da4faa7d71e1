/**
 * The `ctx` of the handlers in one frame, and what the running one has done. Its events, outputs and
 * effects count only if it succeeds. With `atomic`, so do its changes to the state and the timers.
 * With tables, the primary records all of that in the frame's outcome, and the others repeat it.
 */

import { PairError, reasonOf } from '../../api/errors.js'
import type { Frame } from '../../api/options.js'
import type { CommandContext, StartedEffect } from '../../api/service.js'
import type { Codec } from '../../calls/codec.js'
import { maxNameLength } from '../../calls/messages.js'
import { tolerate } from '../../runtime/late-errors.js'
import type { FrameContext } from '../../server/replica/application.js'
import type { Obstacle } from '../../tables/kept.js'
import { attempt } from '../../util/attempt.js'
import type { ParsedService } from '../definition.js'
import { cloneValue } from './atomic/clone.js'
import { type AccessMonitor, rawOf } from './atomic/draft.js'
import { Transaction } from './atomic/transaction.js'
import { addEvent, type Bookkeeping } from './bookkeeping.js'
import { encodeForClient } from './classes/values.js'
import { Causes, type Origin } from './effects/causes.js'
import { EffectStarts, parseStartOptions, type Starts } from './effects/starts.js'
import {
  addFailure,
  forgetFailures,
  keptTimerAdvice,
  keptTimerDelayMs,
  type TimerSetting,
} from './failed-timers.js'
import { type Action, bytesOfActions, type Outcome } from './outcome.js'
import { checkSize, declaredError, type ReplyScope } from './replies.js'
import { followsRelease03, handlerRulesAt, keyTableAt, rulesAt } from './rules.js'
import type { TableState } from './table-state.js'
import { StartError } from './thrown.js'

interface ScopeParts<State> {
  readonly service: ParsedService<State>
  readonly codec: Codec
  readonly instanceCodec: Codec
  readonly root: { readonly state: State; readonly tables: Bookkeeping; readonly rows?: TableState }
  readonly input: Frame
  readonly frame: FrameContext
  readonly monitor: AccessMonitor | undefined
}

export class HandlerScope<State> implements ReplyScope {
  /** See `Ending`. */
  isTimerKept = false
  readonly #parts: ScopeParts<State>
  readonly #causes: Causes | undefined
  #context: CommandContext | undefined
  #starts: EffectStarts | undefined
  /** Undefined while no handler runs. */
  #origin: Origin | undefined
  #transaction: Transaction | undefined
  #events: (readonly [topic: string, value: string])[] | undefined
  /** The outputs of the frame's earlier handlers. */
  #outputCount = 0
  #hasSucceeded = false
  /** What `onTimer` has last done to the timer that has fired. */
  #ownTimer: TimerSetting | 'cleared' | undefined
  /** With tables, the other timers that it has set or cleared. */
  #changedTimers: Set<string> | undefined
  /** Set while a handler runs on tables. */
  #actions: Action[] | undefined

  constructor(parts: ScopeParts<State>) {
    const table = keyTableAt(parts.root.tables, parts.frame)
    this.#parts = parts
    this.#causes = table && new Causes(table, parts.input, parts.frame)
  }

  get isAtomic(): boolean {
    return this.#parts.service.isAtomic
  }

  get library(): ((run: () => void) => unknown) | undefined {
    const { service, root } = this.#parts
    const { atomic } = service.hooks
    return typeof atomic === 'function' ? atomic.bind(service.hooks, root.state) : undefined
  }

  get isCommand(): boolean {
    return this.#origin === 'command'
  }

  /** Undefined unless a handler of this frame has called `ctx.start`. */
  get starts(): Starts | undefined {
    return this.#starts
  }

  /** Returns the state as the handler must get it. */
  begin(origin: Origin): State {
    const { service, root, frame } = this.#parts
    this.#origin = origin
    this.#outputCount = frame.outputs.length
    this.#hasSucceeded = false
    if (!service.isAtomic) return root.state
    frame.beginAtomic()
    if (root.rows) {
      if (root.rows.outcome?.isReplayed) return root.state
      root.rows.database.begin(origin === 'command' ? 'command' : 'hook')
      this.#actions = []
      return root.state
    }
    if (this.library) return root.state
    const style = this.#rules === 1 ? 'version-1' : 'guarded'
    this.#transaction = new Transaction(service, this.#parts.monitor, style)
    return this.#transaction.read(root.state)
  }

  get #rules(): number {
    const { service, root, frame } = this.#parts
    return handlerRulesAt(root.tables, frame, service)
  }

  /** The handler has tried to copy large binary data through its view, and must run again without one. */
  get needsRawBytes(): boolean {
    return this.#transaction?.needsRawBytes === true && this.#rules >= 3
  }

  /** Undoes the handler, and returns the state for its second run. */
  restartWithRawBytes(): State {
    const { service, root, monitor } = this.#parts
    this.#transaction?.rollBack()
    this.#restart()
    this.#transaction = new Transaction(service, monitor, 'raw-bytes')
    return this.#transaction.read(root.state)
  }

  /** Forgets what the handler has done with its `ctx`. */
  #restart(): void {
    const { frame } = this.#parts
    frame.truncateOutputs(this.#outputCount)
    frame.endAtomic(false)
    this.#causes?.end(false)
    this.#starts?.end(false)
    this.#events = undefined
    this.#ownTimer = undefined
    this.#changedTimers = undefined
    frame.beginAtomic()
  }

  succeed(reply = ''): void {
    // The handler may have caught the error.
    if (this.needsRawBytes) return
    if (this.#actions)
      this.#parts.root.rows?.database.checkCommit(reply.length + bytesOfActions(this.#actions))
    this.#transaction?.commit()
    this.#hasSucceeded = true
  }

  /** The handler has failed, and one of its writes did not fit into the tables. */
  get wasFull(): boolean {
    return !this.#hasSucceeded && this.#parts.root.rows?.database.wasRefused === true
  }

  /**
   * Undoes a handler that has failed as `wasFull` says, and calls `run` to run it again. It may then
   * exceed the limit, provided that it frees as much. Returns whether it has succeeded.
   */
  runForNetGrowth(run: () => unknown): boolean {
    const database = this.#parts.root.rows?.database
    if (database === undefined) return false
    const { obstacle } = database
    database.wasRefused = false
    database.end(false)
    this.#restart()
    this.#actions = []
    database.begin(this.isCommand ? 'command' : 'hook', true)
    attempt(run)
    if (this.#hasSucceeded) return true
    Object.assign(database, { obstacle, wasRefused: true, lacksIndex: false })
    return false
  }

  /** Set if the handler has failed on tables through no fault of its own. */
  get obstacle(): Obstacle | undefined {
    const error = this.#hasSucceeded ? undefined : this.#parts.root.rows?.database.obstacle
    return error && { code: error.code, message: error.message }
  }

  /** Undoes the handler's changes to the tables, and leaves it out of the outcome. */
  discard(): void {
    this.#parts.root.rows?.database.end(false)
  }

  /** Sets the timer that has fired again as it was, whatever its failed handler has done to it. */
  keepTimer(name: string): void {
    const { root, input } = this.#parts
    const delayMs = keptTimerDelayMs(root.tables)
    this.#ownTimer = { delayMs, data: input.data }
    this.#actions = [['setTimer', name, Buffer.from(input.data).toString(), delayMs]]
    this.isTimerKept = root.rows?.database.format === 2
  }

  /** Adds the handler that has just run on tables to `outcome`, or undoes its changes. */
  record(outcome: Outcome, reply: string, isRefused: boolean): void {
    outcome.addChanges(this.#parts.root.rows?.database.end(this.#hasSucceeded) ?? '')
    if (this.#hasSucceeded && !this.#actions?.length) return outcome.add(reply, reply.length)
    const actions = this.#lastingActions()
    const failure = this.isTimerKept ? 'kept' : isRefused ? 'refused' : 'failed'
    const ending = this.#hasSucceeded ? 'succeeded' : failure
    outcome.add([reply, ending, actions], reply.length + bytesOfActions(actions))
  }

  #lastingActions(): readonly Action[] {
    const all = this.#actions ?? []
    const { timer } = this.#parts.input
    const isOwnTimer = ([type, name]: Action) => type.endsWith('Timer') && name === timer
    return this.#hasSucceeded ? all : all.filter(isOwnTimer).slice(-1)
  }

  /** Does what the primary's handler has done with its `ctx`. */
  repeat(actions: readonly Action[], caller: string | undefined): void {
    const started: StartedEffect[] = []
    for (const action of actions) {
      const [type, name] = action
      if (action[0] === 'publish') this.#addEvent(name, action[2])
      else if (action[0] === 'send') this.#send(Buffer.from(action[2], 'base64'), { channel: name })
      else if (action[0] === 'setTimer') this.#setTimer(name, action[3], action[2])
      else if (action[0] === 'start') {
        started.push(this.#addStart({ name, args: action[2], caller }, action[3] ?? undefined))
      } else if (type === 'clearTimer') this.#clearTimer(name)
      else this.ticketFor(started.find(({ key }) => key === name))
    }
  }

  /** Does nothing without a `begin`. */
  end(): void {
    if (this.#origin === undefined) return
    const { service, root, input, frame } = this.#parts
    if (!this.#hasSucceeded) {
      this.#transaction?.rollBack()
      frame.truncateOutputs(this.#outputCount)
    } else if (this.#events) {
      for (const [topic, value] of this.#events) {
        addEvent(root.tables.events, topic, value, service.limits)
        frame.results?.add('event', topic, value)
      }
    }
    if (this.isAtomic) frame.endAtomic(this.#hasSucceeded)
    this.#causes?.end(this.#hasSucceeded || !this.isAtomic)
    this.#starts?.end(this.#hasSucceeded)
    if (this.#hasSucceeded && this.#changedTimers)
      for (const name of this.#changedTimers) forgetFailures(root.tables, name)
    if (input.timer !== undefined) this.#endTimer(input.timer)
    this.#origin = undefined
    this.#transaction = undefined
    this.#events = undefined
    this.#actions = undefined
    this.#changedTimers = undefined
  }

  ticketFor(result: unknown): string | undefined {
    const ticket = this.#starts?.ticketFor(result)
    if (ticket !== undefined) this.#actions?.push(['await', Object(result).key])
    return ticket
  }

  encode(value: unknown): string {
    return checkSize(encodeForClient(this.#parts, value, this.#transaction), this.#parts.service)
  }

  commandContext(caller: string | undefined): CommandContext {
    if (this.#context === undefined || this.#context.caller !== caller)
      this.#context = this.#createContext(caller)
    return this.#context
  }

  #createContext(caller: string | undefined): CommandContext {
    const { frame } = this.#parts
    const { hooks, toleratesLateUse, classes } = this.#parts.service
    return {
      now: frame.now,
      caller,
      random: () => frame.random(),
      uuid: () => frame.uuid(),
      publish: (topic, value) => this.#publish(topic, value),
      send: (data, options) => {
        if (toleratesLateUse) this.#running('send')
        // This must not depend on the connector, which a replay does not have.
        if (!hooks.deliver && !hooks.deliverBatch && !hooks.onMessage) {
          throw new PairError('ERR_HOTPAIR_OUTPUT', 'the service has no deliver')
        }
        this.#send(rawOf(data), options)
      },
      setTimer: (name, delayMs, value) => {
        if (toleratesLateUse) this.#running('setTimer')
        if (!hooks.onTimer) throw new PairError('ERR_HOTPAIR_TIMER', 'the service has no onTimer')
        this.#setTimer(name, delayMs, this.#encodeWithInstances(value))
      },
      clearTimer: (name) => {
        if (toleratesLateUse) this.#running('clearTimer')
        this.#clearTimer(name)
      },
      start: (name, value, options) => this.#start(name, { value, options }, caller),
      clone: (value) =>
        this.#transaction ? this.#transaction.clone(value) : cloneValue(value, classes),
      error: (code: string, data?: unknown, message?: string) =>
        declaredError(this.#parts.service, this, [code, data, message]),
    }
  }

  #send(data: Uint8Array, options: { readonly channel?: string } | undefined): void {
    const { frame } = this.#parts
    frame.send(data, options)
    frame.checkLastChannel()
    this.#actions?.push([
      'send',
      frame.outputs.at(-1)?.channel ?? '',
      Buffer.from(data).toString('base64'),
    ])
  }

  #setTimer(name: string, delayMs: number, value: string): void {
    const data = Buffer.from(value)
    this.#parts.frame.setTimer(name, delayMs, data)
    this.#onTimerChange(name, { delayMs, data })
    this.#causes?.onTimerSet(name, this.#origin ?? 'command')
    this.#actions?.push(['setTimer', name, value, Number(delayMs)])
  }

  #clearTimer(name: string): void {
    this.#parts.frame.clearTimer(name)
    this.#onTimerChange(name, 'cleared')
    this.#causes?.onTimerCleared(name)
    this.#actions?.push(['clearTimer', name])
  }

  #onTimerChange(name: string, change: TimerSetting | 'cleared'): void {
    const { root, input, frame } = this.#parts
    if (name === input.timer) this.#ownTimer = change
    else if (root.rows) this.#changedTimers = (this.#changedTimers ?? new Set()).add(name)
    else if (rulesAt(root.tables, frame) >= 2) forgetFailures(root.tables, name)
  }

  #endTimer(name: string): void {
    const { service, root, input, frame } = this.#parts
    if (followsRelease03(root.tables, frame)) return
    const count = forgetFailures(root.tables, name)
    if (this.#hasSucceeded || !this.isAtomic) return
    const retried = service.isStrict ? input.data : undefined
    const next = addFailure(root.tables, { name, count, own: this.#ownTimer, retried })
    if (next === undefined) return
    frame.setTimer(name, next.delayMs, next.data)
    if (!service.isStrict) frame.advice = keptTimerAdvice
    if (this.#ownTimer && !this.isTimerKept) this.#causes?.onTimerSet(name, 'hook')
    else this.#causes?.onTimerRetried(name)
    this.#causes?.end(true)
  }

  #encodeWithInstances(value: unknown): string {
    const transaction = this.#transaction
    return this.#parts.instanceCodec.encode(
      transaction ? transaction.peek(value) : value,
      transaction,
    )
  }

  #start<Name extends string>(
    name: Name,
    { value, options }: { readonly value: unknown; readonly options: unknown },
    caller: string | undefined,
  ): StartedEffect<Name> {
    this.#running('start')
    if (!this.#parts.service.effects.has(name)) {
      const shown = JSON.stringify(String(name).slice(0, maxNameLength))
      throw new StartError('ERR_HOTPAIR_UNKNOWN_EFFECT', `the service has no effect ${shown}`)
    }
    let args: string
    try {
      args = checkSize(this.#encodeWithInstances(value), this.#parts.service)
    } catch (cause) {
      const text = `the arguments of effect ${JSON.stringify(name)} cannot be stored: ${reasonOf(cause)}`
      throw new StartError('ERR_HOTPAIR_ARGUMENTS', text)
    }
    return this.#addStart({ name, args, caller }, this.#keyOf(options))
  }

  /** 0.3.0 has ignored a third argument, such as the key that `Map.forEach` passes. */
  #keyOf(options: unknown): string | undefined {
    const { root, frame } = this.#parts
    if (options === undefined) return undefined
    // Sessions hold the message, so that of version 2 must stay.
    if (this.#rules === 2 || 'key' in Object(options)) return parseStartOptions(options)
    if (followsRelease03(root.tables, frame)) return undefined
    return parseStartOptions(options, "; compatibility: '0.3' ignores this argument")
  }

  #addStart<Name extends string>(
    start: { readonly name: Name; readonly args: string; readonly caller: string | undefined },
    key: string | undefined,
  ): StartedEffect<Name> {
    const { service, root, input, frame } = this.#parts
    this.#starts ??= new EffectStarts({
      bookkeeping: root.tables,
      limits: service.limits,
      input,
      frame,
      causes: this.#causes,
    })
    const started = this.#starts.add(start, this.#running('start'), key)
    this.#actions?.push(['start', start.name, start.args, key ?? null])
    return started
  }

  #publish(topic: string, value: unknown): void {
    this.#running('publish')
    if (typeof topic !== 'string' || topic.length < 1 || topic.length > maxNameLength) {
      throw new PairError(
        'ERR_HOTPAIR_OUTPUT',
        `a topic must have 1 to ${maxNameLength} characters`,
      )
    }
    try {
      this.#addEvent(topic, this.encode(value))
    } catch (cause) {
      const text = `the event cannot be published: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_OUTPUT', text, { cause })
    }
  }

  #addEvent(topic: string, value: string): void {
    this.#events ??= []
    this.#events.push([topic, value])
    this.#actions?.push(['publish', topic, value])
  }

  #running(method: string): Origin {
    if (this.#origin !== undefined) return this.#origin
    const text = `${method}() was called after its command had returned, and did nothing`
    const error = new PairError('ERR_HOTPAIR_SEND_OUTSIDE', text)
    throw this.#parts.service.toleratesLateUse ? tolerate(error) : error
  }
}
