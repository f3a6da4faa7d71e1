/**
 * Runs the application's handlers within one frame, and turns whatever they return or throw into a
 * reply.
 */

import { createHash } from 'node:crypto'
import { type CallOutcome, type ErrorCode, PairError, reasonOf } from '../../api/errors.js'
import type { Frame } from '../../api/options.js'
import type { BrokerMessage, CommandContext } from '../../api/service.js'
import { Codec } from '../../calls/codec.js'
import {
  type EncodedCall,
  type Failure,
  failureReply,
  isFailure,
  isPending,
  pendingReply,
  type ResultRequest,
  readFailure,
  ticketOf,
} from '../../calls/messages.js'
import { MessagePack } from '../../calls/msgpack.js'
import type { FrameContext } from '../../server/replica/application.js'
import { isThenable } from '../../util/thenable.js'
import { otherNamesOf } from '../declarations.js'
import type { ParsedService } from '../definition.js'
import { StoreError } from './atomic/store-check.js'
import {
  addAnswer,
  addWaitingCall,
  joinWaitingCall,
  type PendingEffect,
  pendingKeyOf,
  removeEffect,
} from './effects/tables.js'
import { HandlerScope } from './handler-scope.js'
import { addKey, makeRoomForKey, settleKey, type Tables } from './tables.js'
import {
  bugNames,
  DeclaredError,
  isEffectError,
  isRefusalOf,
  messageOf,
  propertiesOf,
  readEffectResult,
  StartError,
} from './thrown.js'

/** The state of a service's member. */
export interface ServiceState<State> {
  readonly state: State
  readonly tables: Tables
}

/** What one member's frames share. */
export class Handlers<State> {
  readonly service: ParsedService<State>
  readonly codec: Codec = new Codec()
  readonly #canonical = new MessagePack({ sortKeys: true })

  constructor(service: ParsedService<State>) {
    this.service = service
  }

  /** Identifies a keyed call, whatever the order of its arguments' properties. */
  digestOf(name: string, args: unknown): string {
    const hash = createHash('sha256').update(`${name.length} ${name}`)
    return hash.update(this.#canonical.encode(args)).digest().toString('latin1', 0, 16)
  }

  failure(code: ErrorCode, outcome: CallOutcome, message: string): string {
    return failureReply(this.codec, { code, outcome, message })
  }
}

/** `what` names the command or query. */
export function unknownReply(codec: Codec, what: string): string {
  const message = `the service has no ${what}`
  return failureReply(codec, {
    code: 'ERR_HOTPAIR_UNKNOWN_COMMAND',
    outcome: 'not-executed',
    message,
  })
}

export class FrameRun<State> {
  /** Failures that the application's author should see, with their stack as `cause`. */
  readonly faults: PairError[] = []
  /** The ticket whose answer this frame has produced. */
  answered: string | undefined
  readonly #handlers: Handlers<State>
  readonly #root: ServiceState<State>
  readonly #frame: FrameContext
  readonly #scope: HandlerScope<State>
  /** The last handler has failed without a trace, so its call may be repeated. */
  #wasRefused = false

  constructor(
    handlers: Handlers<State>,
    root: ServiceState<State>,
    input: Frame,
    frame: FrameContext,
  ) {
    const { service, codec } = handlers
    this.#handlers = handlers
    this.#root = root
    this.#frame = frame
    this.#scope = new HandlerScope({ service, codec, root, input, frame })
  }

  /** The keys of the effects that this frame has started. */
  get started(): readonly string[] {
    return this.#scope.started
  }

  /** A handler has given `ctx.start` a key that an older peer would not use. */
  get hasIgnoredKey(): boolean {
    return this.#scope.hasIgnoredKey
  }

  /** Runs a command, unless its idempotency key is known. */
  command(call: EncodedCall): string {
    const reply = this.#command(call)
    this.#record('command', call.name, reply)
    this.#scope.end()
    if (isPending(reply)) joinWaitingCall(this.#root.tables, ticketOf(reply))
    return reply
  }

  #command({ name, args: encoded, key, caller }: EncodedCall): string {
    const { service, codec } = this.#handlers
    const handler = service.commands.get(name)
    if (handler === undefined) return this.#unknown(name, 'command')
    let args: unknown
    let digest = ''
    try {
      args = codec.decode(encoded)
      if (key !== '') digest = this.#handlers.digestOf(name, args)
    } catch (error) {
      return this.#malformed(error)
    }
    const known = key === '' ? undefined : this.#replyForKey(key, { name, args, digest })
    if (known !== undefined) return known
    const { tables } = this.#root
    const at = this.#frame.now
    const state = this.#scope.begin('command')
    // As `this`, through which one handler can call another.
    const owner = service.hooks.commands
    const context = this.#scope.commandContext(caller)
    const reply = this.#run(name, handler, { owner, state, args, context, isNeeded: true })
    if (key !== '' && !this.#wasRefused) addKey(tables, key, { digest, at, reply })
    if (isPending(reply)) addWaitingCall(tables, ticketOf(reply), { name, at, key, callers: 0 })
    return reply
  }

  /**
   * Both members run a query, so that one which sorts or caches in place keeps them equal. Only the
   * member that answers it, as `isNeeded` says, encodes the result, unless results are compared.
   */
  query(call: EncodedCall, isNeeded: boolean): string {
    const isKnown = this.#handlers.service.queries.has(call.name)
    const isCompared = isKnown && this.#frame.results?.comparesQuery(call.name) === true
    const reply = this.#query(call, isNeeded || isCompared)
    if (isCompared) this.#record('query', call.name, reply)
    return reply
  }

  #query({ name, args: encoded, caller }: EncodedCall, isNeeded: boolean): string {
    const handler = this.#handlers.service.queries.get(name)
    if (handler === undefined) return this.#unknown(name, 'query')
    let args: unknown
    try {
      args = this.#handlers.codec.decode(encoded)
    } catch (error) {
      return this.#malformed(error)
    }
    const owner = this.#handlers.service.hooks.queries
    const context = this.#scope.queryContext(caller)
    return this.#run(name, handler, { owner, state: this.#root.state, args, context, isNeeded })
  }

  /** Runs `done`, unless an earlier result has. An effect that this code lacks stays pending. */
  result(request: ResultRequest): void {
    const { key, reply: outcome } = request
    const { service, codec } = this.#handlers
    const pendingKey = pendingKeyOf(this.#root.tables, request)
    const pending = this.#root.tables.effects?.pending.get(pendingKey)
    const effect = pending && service.effects.get(pending.name)
    if (pending === undefined || effect === undefined) return
    removeEffect(this.#root.tables, pendingKey)
    const name = `done() of effect ${JSON.stringify(pending.name)}`
    const handler = (state: State, _args: unknown, ctx: CommandContext) =>
      effect.done(state, codec.decode(pending.args), readEffectResult(codec, outcome), ctx)
    const state = this.#scope.begin({ key, ticket: pending.ticket })
    const context = this.#scope.commandContext(pending.caller)
    const isNeeded = pending.ticket !== undefined
    const reply = this.#run(name, handler, {
      owner: undefined,
      state,
      args: undefined,
      context,
      isNeeded,
    })
    this.#record('done', pending.name, reply)
    this.#scope.end()
    if (isPending(reply)) return
    const isAwaited = this.#answer(pending, reply)
    if (!isFailure(reply)) return
    const { code, message } = readFailure(codec, reply)
    const bug = this.faults.pop()
    // Either a caller gets the error, or it is that of `run`, which has been reported.
    const isKnown = isAwaited || code === 'ERR_HOTPAIR_EFFECT' || code === 'ERR_HOTPAIR_RESULT'
    if (isKnown && bug === undefined) return
    const text = `${bug?.message ?? `${name} threw: ${message}`} (key ${key}, whose run ${isFailure(outcome) ? 'failed' : 'succeeded'})`
    this.faults.push(new PairError(code, text, { cause: bug?.cause }))
  }

  /** Ends an effect without its `done`, which would hang or crash this member too. */
  skipResult(request: ResultRequest): void {
    const { tables } = this.#root
    const pending = removeEffect(tables, pendingKeyOf(tables, request))
    const text = "the former primary hung or crashed in the effect's done(), so that was skipped"
    if (pending)
      this.#answer(pending, this.#handlers.failure('ERR_HOTPAIR_SUSPECT', 'executed', text))
  }

  /** Returns whether a caller waits for `reply`. */
  #answer({ ticket }: PendingEffect, reply: string): boolean {
    if (ticket === undefined) return false
    const { tables } = this.#root
    const call = addAnswer(tables, { ticket, reply }, this.#handlers.service.limits.replyBytes)
    if (call) settleKey(tables, call.key, { at: this.#frame.now, reply })
    this.answered = ticket
    return call !== undefined && call.callers > 0
  }

  timer(name: string, data: Uint8Array): unknown {
    const { service, codec } = this.#handlers
    const timer = { name, value: codec.decode(Buffer.from(data).toString()) }
    return this.#runHook((state, ctx) => service.hooks.onTimer?.(state, timer, ctx))
  }

  message(message: BrokerMessage): unknown {
    const { hooks } = this.#handlers.service
    if (!hooks.onMessage) throw new Error('the service has no onMessage')
    return this.#runHook((state, ctx) => hooks.onMessage?.(state, message, ctx))
  }

  /** The wording of an error counts only if it is the application's, not ours or the engine's. */
  #record(kind: 'command' | 'query' | 'done', name: string, reply: string): void {
    if (!isFailure(reply)) return this.#frame.results?.add(kind, name, reply)
    const { code, outcome: given, cause, issues } = readFailure(this.#handlers.codec, reply)
    // Logs have this digest for every refusal by a schema, also in a recursive call.
    const outcome = issues ? 'not-executed' : given
    const thrown = Reflect.get(Object(cause), 'name')
    const isOurs = String(Reflect.get(Object(cause), 'code')).startsWith('ERR_HOTPAIR_')
    const isOwn = code === 'ERR_HOTPAIR_HANDLER' && !isOurs && !bugNames.includes(thrown)
    this.#frame.results?.add(kind, name, isOwn ? reply : `!${code} ${outcome} ${thrown}`)
  }

  /** Nobody waits for a timer or message, so a failure is left to the member, which reports it. */
  #runHook(hook: (state: State, ctx: CommandContext) => unknown): unknown {
    const scope = this.#scope
    try {
      const returned = hook(scope.begin('hook'), scope.commandContext(undefined))
      if (!isThenable(returned)) scope.succeed()
      return returned
    } finally {
      scope.end()
    }
  }

  #run(
    name: string,
    handler: (state: State, args: never, ctx: never) => unknown,
    call: Readonly<{
      owner: unknown
      state: State
      args: unknown
      context: unknown
      isNeeded: boolean
    }>,
  ): string {
    this.#wasRefused = false
    try {
      // Only a `validated` handler checks the type of its arguments.
      const result = handler.call(call.owner, call.state, call.args as never, call.context as never)
      const reply = this.#replyOf(name, result, call.isNeeded)
      if (!isFailure(reply)) this.#scope.succeed()
      return reply
    } catch (thrown) {
      return this.#threw(name, handler, thrown)
    }
  }

  #replyOf(name: string, result: unknown, isNeeded: boolean): string {
    if (isThenable(result)) {
      // An unhandled rejection would end the process.
      result.then(undefined, () => {})
      const text = `${name} returned a promise but must be synchronous`
      return this.#bug('ERR_HOTPAIR_PROCESS_ASYNC', text)
    }
    if (!isNeeded) return ''
    const ticket = this.#scope.ticketFor(result)
    try {
      return ticket === undefined ? this.#scope.encode(result) : pendingReply(ticket)
    } catch (cause) {
      const text = `the result of ${name} cannot be sent: ${reasonOf(cause)}`
      return this.#bug('ERR_HOTPAIR_RESULT', messageOf(text))
    }
  }

  /** Returns undefined if the command may run. */
  #replyForKey(
    key: string,
    {
      name,
      args,
      digest,
    }: { readonly name: string; readonly args: unknown; readonly digest: string },
  ): string | undefined {
    const { tables } = this.#root
    const entry = tables.keys.get(key)
    if (entry?.digest === digest) return entry.reply
    if (entry !== undefined) {
      const isSame = (other: string) => this.#handlers.digestOf(other, args) === entry.digest
      if (otherNamesOf(this.#handlers.service, name).some(isSame)) return entry.reply
      const text = 'the idempotency key was used with another command or other arguments'
      return this.#handlers.failure('ERR_HOTPAIR_KEY_REUSED', 'not-executed', text)
    }
    if (makeRoomForKey(tables, this.#frame.now, this.#handlers.service.limits)) return undefined
    const text =
      'too many idempotency keys were used within limits.keyRetentionMs; try again later, ' +
      'or raise limits.keys and limits.keyBytes of the service'
    return this.#handlers.failure('ERR_HOTPAIR_KEYS_FULL', 'not-executed', text)
  }

  #unknown(name: string, kind: 'command' | 'query'): string {
    const { commands, queries } = this.#handlers.service
    const otherKind = kind === 'command' ? 'query' : 'command'
    const hint = commands.has(name) || queries.has(name) ? `; it is a ${otherKind}` : ''
    return unknownReply(this.#handlers.codec, `${kind} ${JSON.stringify(name)}${hint}`)
  }

  #malformed(error: unknown): string {
    const text = `the arguments cannot be decoded: ${reasonOf(error)}`
    return this.#handlers.failure('ERR_HOTPAIR_ARGUMENTS', 'not-executed', text)
  }

  #bug(code: ErrorCode, text: string): string {
    this.faults.push(new PairError(code, text))
    return this.#handlers.failure(code, 'executed', text)
  }

  #threw(name: string, handler: unknown, cause: unknown): string {
    const { codec } = this.#handlers
    const message = messageOf(cause)
    const failure: Failure = { code: 'ERR_HOTPAIR_HANDLER', outcome: 'executed', message }
    try {
      if (isRefusalOf(handler, cause)) {
        this.#wasRefused = true
        const { code, outcome, issues } = cause
        return failureReply(codec, { code, outcome, message, issues })
      }
      if (cause instanceof StartError) return this.#notStarted(name, cause)
      if (cause instanceof StoreError) return this.#bug(cause.code, `${name} failed: ${message}`)
      const thrown = propertiesOf(cause)
      if (isEffectError(cause)) {
        const code = thrown['code'] === 'ERR_HOTPAIR_RESULT' ? thrown['code'] : 'ERR_HOTPAIR_EFFECT'
        return failureReply(codec, { ...failure, code, thrown })
      }
      if (cause instanceof DeclaredError) {
        const declared = { name: cause.code, data: cause.encodedData }
        return failureReply(codec, { ...failure, thrown, declared })
      }
      if (this.#scope.isAtomic && thrown['name'] === 'DataCloneError') {
        const text = `${name} threw a DataCloneError; with atomic, copy the state with ctx.clone()`
        return this.#bug('ERR_HOTPAIR_HANDLER', text)
      }
      if (bugNames.includes(thrown['name']) || cause instanceof PairError) {
        this.faults.push(
          new PairError('ERR_HOTPAIR_HANDLER', `${name} threw: ${message}`, { cause }),
        )
      }
      return failureReply(codec, { ...failure, thrown })
    } catch {
      // A getter of the thrown value threw.
      return failureReply(codec, failure)
    }
  }

  #notStarted(name: string, { code, message }: StartError): string {
    if (code !== 'ERR_HOTPAIR_EFFECTS_FULL') return this.#bug(code, `${name} failed: ${message}`)
    this.#wasRefused = this.#scope.isAtomic && this.#scope.isCommand
    return this.#handlers.failure(code, this.#wasRefused ? 'not-executed' : 'executed', message)
  }
}
