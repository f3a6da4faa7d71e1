/** Runs the application's handlers within one frame, and records their results and keys. */

import { createHash } from 'node:crypto'
import { type CallOutcome, type ErrorCode, PairError } from '../../api/errors.js'
import type { Frame } from '../../api/options.js'
import type { HandlerRun } from '../../api/program.js'
import type { BrokerMessage, CommandContext, ServiceLimits } from '../../api/service.js'
import { Codec } from '../../calls/codec.js'
import {
  type EncodedCall,
  failureReply,
  isFailure,
  isPending,
  type ResultRequest,
  readFailure,
  retryReply,
  ticketOf,
} from '../../calls/messages.js'
import { MessagePack } from '../../calls/msgpack.js'
import type { FrameContext } from '../../server/replica/application.js'
import type { KeptMessage, KeptResult, Obstacle } from '../../tables/kept.js'
import { isThenable } from '../../util/thenable.js'
import { otherNamesOf } from '../declarations.js'
import type { ParsedService } from '../definition.js'
import type { AccessMonitor } from './atomic/draft.js'
import { runInLibrary } from './atomic/library-transaction.js'
import { type Bookkeeping, type Owner, ownerOf } from './bookkeeping.js'
import { InstanceCodec } from './classes/values.js'
import {
  addAnswer,
  addWaitingCall,
  joinWaitingCall,
  type PendingEffect,
  pendingKeyOf,
  removeEffect,
  requeueEffect,
} from './effects/pending.js'
import type { Starts } from './effects/starts.js'
import { HandlerScope } from './handler-scope.js'
import { addKey, isReleased, makeRoomForKey, settleKey } from './keys.js'
import type { Outcome } from './outcome.js'
import { runQuery } from './queries.js'
import { type Handler, type HandlerCall, Replies } from './replies.js'
import { rulesAt } from './rules.js'
import { keptSourcePrefix, type TableState } from './table-state.js'
import { bugNames, readEffectResult } from './thrown.js'

/** The state of a service's member. */
export interface ServiceState<State> {
  readonly state: State
  /** Snapshots and digests have it under this name. */
  readonly tables: Bookkeeping
  readonly rows?: TableState
}

/** What one member's frames share. */
export class Handlers<State> {
  service: ParsedService<State>
  readonly codec: Codec = new Codec()
  readonly instanceCodec: Codec
  /** Learns what the current frame changes. */
  monitor: AccessMonitor | undefined
  readonly #canonical = new MessagePack({ sortKeys: true })

  constructor(service: ParsedService<State>) {
    this.service = service
    this.instanceCodec = new InstanceCodec(service.classes)
  }

  /** With tables, a member follows the limits of the primary's code. */
  useLimits(limits: ServiceLimits | undefined): void {
    if (limits && limits !== this.service.limits) this.service = { ...this.service, limits }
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

/** A command that may run. */
interface Admitted {
  readonly args: unknown
  /** Empty without an idempotency key. */
  readonly digest: string
}

interface RepeatableCall<State> extends HandlerCall<State> {
  /** For a second run, because the first may have changed its arguments. */
  readonly encodedArgs: string
  /** Only with tables. */
  readonly identity: HandlerRun | undefined
}

export class FrameRun<State> {
  /** Failures that the application's author should see, with their stack as `cause`. */
  readonly faults: PairError[] = []
  /** The ticket whose answer this frame has produced. */
  answered: string | undefined
  /** This member answers the frame's request. */
  isAwaited = false
  /** A command's handler has needed an index that is not ready. */
  isBlocked = false
  readonly #handlers: Handlers<State>
  readonly #root: ServiceState<State>
  readonly #frame: FrameContext
  readonly #scope: HandlerScope<State>
  readonly #replies: Replies<State>
  readonly #outcome: Outcome | undefined

  constructor(
    handlers: Handlers<State>,
    root: ServiceState<State>,
    input: Frame,
    frame: FrameContext,
  ) {
    const { service, codec } = handlers
    this.#handlers = handlers
    this.#root = root
    this.#outcome = root.rows?.outcome
    this.#frame = frame
    this.#scope = new HandlerScope({
      service,
      codec,
      instanceCodec: handlers.instanceCodec,
      root,
      input,
      frame,
      monitor: handlers.monitor,
    })
    this.#replies = new Replies(handlers, this.#scope, this.faults)
  }

  get starts(): Starts | undefined {
    return this.#scope.starts
  }

  /** Runs a command, unless its idempotency key is known. After `retryReply`, it must be sent again. */
  command(call: EncodedCall): string {
    const reply = this.#command(call)
    this.#record('command', call.name, reply)
    this.#scope.end()
    if (isPending(reply)) joinWaitingCall(this.#root.tables, ticketOf(reply))
    return reply
  }

  #command(call: EncodedCall): string {
    const { name, key, caller } = call
    const admitted = this.#outcome ? this.#admitOnce(call, this.#outcome) : this.#admit(call)
    if (typeof admitted === 'string') return admitted
    const refusal = key === '' ? undefined : this.#makeRoomForKey(caller)
    if (refusal !== undefined) return refusal
    const { args, digest } = admitted
    const bookkeeping = this.#root.tables
    const at = this.#frame.now
    const state = this.#scope.begin('command')
    const { commands, hooks } = this.#handlers.service
    const reply = this.#outcome?.isReplayed
      ? this.#repeat(this.#outcome, caller)
      : this.#run(name, commands.get(name), {
          // As `this`, through which one handler can call another.
          owner: hooks.commands,
          state,
          args,
          context: this.#scope.commandContext(caller),
          isNeeded: true,
          encodedArgs: call.args,
          identity: this.#outcome && { kind: 'command', name, input: call.args },
        })
    if (this.#outcome?.isReplayed === false)
      this.#scope.record(this.#outcome, reply, this.#replies.wasRefused)
    this.isBlocked = reply === retryReply
    if (key !== '' && !this.#replies.wasRefused)
      addKey(bookkeeping, key, { digest, at, reply, owner: this.#ownerOf(caller) })
    if (isPending(reply))
      addWaitingCall(bookkeeping, ticketOf(reply), { name, at, key, callers: 0 })
    return reply
  }

  /** Returns the reply if the handler must not run. It changes nothing. */
  #admit({ name, args: encoded, key }: EncodedCall): Admitted | string {
    const { service, codec } = this.#handlers
    if (!service.commands.has(name)) return this.#replies.unknown(name, 'command')
    let args: unknown
    let digest = ''
    try {
      args = codec.decode(encoded)
      if (key !== '') digest = this.#handlers.digestOf(name, args)
    } catch (error) {
      return this.#replies.malformed(error)
    }
    return (
      (key === '' ? undefined : this.#replyForKey(key, { name, args, digest })) ?? { args, digest }
    )
  }

  /** `#admit` on the primary of a service with tables. The note is `=` and a reply, or `+` and a digest. */
  #admitOnce(call: EncodedCall, outcome: Outcome): Admitted | string {
    if (outcome.isReplayed) {
      const note = outcome.nextText()
      return note[0] === '=' ? note.slice(1) : { args: undefined, digest: note.slice(1) }
    }
    const admitted = outcome.isFull ? retryReply : this.#admit(call)
    const note = typeof admitted === 'string' ? `=${admitted}` : `+${admitted.digest}`
    outcome.add(note, note.length)
    return admitted
  }

  /** Runs a command or `done`. With tables, the caller must record or discard it. */
  #run(name: string, handler: Handler<State> | undefined, call: RepeatableCall<State>): string {
    const { rows } = this.#root
    if (handler === undefined)
      throw new PairError('ERR_HOTPAIR_INVARIANT', `${name} has no handler`)
    const { identity } = call
    if (!rows || !identity) return this.#runOnHeap(name, handler, call)
    const refusal = rows.database.guard?.refusalOf(identity)
    let reply = refusal
      ? this.#replies.refusal('ERR_HOTPAIR_SUSPECT', refusal)
      : rows.database.runGuarded(identity, () => this.#replies.run(name, handler, call))
    const { codec } = this.#handlers
    if (this.#scope.wasFull && readFailure(codec, reply).code === 'ERR_HOTPAIR_TABLES_FULL') {
      const { wasRefused } = this.#replies
      const args = codec.decode(call.encodedArgs)
      const run = () => this.#replies.run(name, handler, { ...call, args })
      let second = ''
      if (this.#scope.runForNetGrowth(() => (second = rows.database.runGuarded(identity, run))))
        reply = second
      else this.#replies.wasRefused = wasRefused
    }
    if (rows.database.lacksIndex && this.#scope.isCommand) {
      this.#replies.wasRefused = true
      reply = retryReply
    } else if (reply.length > rows.database.limits.transactionBytes) {
      const text = `the error of ${name} exceeds limits.transactionBytes`
      reply = this.#handlers.failure('ERR_HOTPAIR_TRANSACTION_TOO_LARGE', 'executed', text)
    }
    return reply
  }

  #runOnHeap(name: string, handler: Handler<State>, call: RepeatableCall<State>): string {
    const faultCount = this.faults.length
    const reply = this.#replies.run(name, handler, call)
    if (!this.#scope.needsRawBytes) return reply
    this.faults.length = faultCount
    const state = this.#scope.restartWithRawBytes()
    const args = this.#handlers.codec.decode(call.encodedArgs)
    return this.#replies.run(name, handler, { ...call, state, args })
  }

  #repeat(outcome: Outcome, caller: string | undefined): string {
    const note = outcome.nextHandler()
    this.#replies.wasRefused = false
    if (typeof note === 'string') {
      this.#scope.succeed()
      return note
    }
    const [reply, ending, actions] = note
    if (actions.length > 0) this.#scope.repeat(actions, caller)
    if (ending === 'succeeded') this.#scope.succeed()
    this.#replies.wasRefused = ending === 'refused'
    this.#scope.isTimerKept = ending === 'kept'
    return reply
  }

  /**
   * Both members run a query that may change the state. Only the member that answers it, as
   * `isNeeded` says, encodes the result or runs any other query, unless results are compared.
   */
  query(call: EncodedCall, isNeeded: boolean): string {
    const outcome = this.#outcome
    if (outcome === undefined) return this.#query(call, isNeeded)
    // With tables, the primary runs it, and the frame has the reply if the standby needs that.
    const isOwn = this.isAwaited && !outcome.isReplayed
    const isSpent = outcome.isFull || this.faults.at(-1)?.code === 'ERR_HOTPAIR_SUSPECT'
    const reply = outcome.decide(() => (isOwn || isSpent ? retryReply : this.#query(call, true)))
    return isOwn ? this.#query(call, isNeeded) : reply
  }

  #query(call: EncodedCall, isNeeded: boolean): string {
    const isKnown = this.#handlers.service.queries.has(call.name)
    const isCompared = isKnown && this.#frame.results?.comparesQuery(call.name) === true
    if (!isNeeded && !isCompared && this.#handlers.service.queryMode !== 'logged') return ''
    const given = {
      state: this.#root.state,
      rows: this.#root.rows,
      now: this.#frame.now,
      faults: this.faults,
      isNeeded: isNeeded || isCompared,
      guard: this.#frame.readGuard,
    }
    const reply = runQuery(this.#handlers, call, given)
    if (isCompared) this.#record('query', call.name, reply)
    return reply
  }

  /**
   * Runs `done`, unless an earlier result has. An effect stays pending if this code lacks it, or the
   * tables obstruct its `done`. With tables, the note for that is empty.
   */
  result(request: ResultRequest): void {
    const { key, reply: outcome } = request
    const { service, instanceCodec: codec } = this.#handlers
    const bookkeeping = this.#root.tables
    const pendingKey = pendingKeyOf(bookkeeping, request)
    const pending = bookkeeping.effects?.pending.get(pendingKey)
    if (pending === undefined) return this.#keepResult(key, undefined)
    const notes = this.#outcome
    const effect = service.effects.get(pending.name)
    if (notes?.isReplayed ? notes.nextText() === '' : effect === undefined) {
      if (notes?.isReplayed === false) notes.add('', 0)
      return notes && requeueEffect(bookkeeping, pendingKey, pending)
    }
    removeEffect(bookkeeping, pendingKey)
    const name = `done() of effect ${JSON.stringify(pending.name)}`
    const handler = (state: State, _args: unknown, ctx: CommandContext) =>
      effect?.done(state, codec.decode(pending.args), readEffectResult(codec, outcome), ctx)
    const state = this.#scope.begin({ key, ticket: pending.ticket })
    const context = this.#scope.commandContext(pending.caller)
    const isNeeded = pending.ticket !== undefined
    const reply = notes?.isReplayed
      ? this.#repeat(notes, pending.caller)
      : this.#run(name, handler, {
          ...{ owner: undefined, state, args: undefined, encodedArgs: '', context, isNeeded },
          identity: notes && { kind: 'done', name: pending.name, input: key },
        })
    if (notes?.isReplayed === false) {
      const { obstacle } = this.#scope
      notes.add(obstacle ? '' : '+', 1)
      if (obstacle) return this.#keepEffect(pending, { key: pendingKey, reply: outcome, obstacle })
      this.#scope.record(notes, reply, false)
      this.#keepResult(pendingKey, undefined)
    }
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

  #keepEffect(pending: PendingEffect, result: Omit<KeptResult, 'at'>): void {
    this.#scope.discard()
    this.#scope.end()
    // The gateway reports kept work once, and not for each attempt.
    this.faults.length = 0
    requeueEffect(this.#root.tables, result.key, pending)
    this.#keepResult(result.key, { ...result, at: pending.at })
  }

  #keepResult(key: string, result: KeptResult | undefined): void {
    const outcome = this.#outcome
    if (outcome?.isReplayed === false)
      outcome.addChanges(this.#root.rows?.kept.setResult(key, result) ?? '')
  }

  /** Ends an effect without its `done`, which would hang or crash this member too. */
  skipResult(request: ResultRequest): void {
    const bookkeeping = this.#root.tables
    const pending = removeEffect(bookkeeping, pendingKeyOf(bookkeeping, request))
    const text = "the former primary hung or crashed in the effect's done(), so that was skipped"
    if (pending)
      this.#answer(pending, this.#handlers.failure('ERR_HOTPAIR_SUSPECT', 'executed', text))
  }

  /** Returns whether a caller waits for `reply`. */
  #answer({ ticket, caller }: PendingEffect, reply: string): boolean {
    if (ticket === undefined) return false
    const bookkeeping = this.#root.tables
    const call = addAnswer(bookkeeping, { ticket, reply }, this.#handlers.service.limits.replyBytes)
    if (call)
      settleKey(bookkeeping, call.key, { at: this.#frame.now, reply, owner: this.#ownerOf(caller) })
    this.answered = ticket
    return call !== undefined && call.callers > 0
  }

  timer(name: string, data: Uint8Array): unknown {
    const { service, instanceCodec: codec } = this.#handlers
    const timers = this.#root.rows?.keptTimers
    const decode = () => ({ name, value: codec.decode(Buffer.from(data).toString()) })
    let timer: ReturnType<typeof decode> | undefined = decode()
    if (timers?.size) timers.delete(name)
    return this.#runHook(
      { kind: 'onTimer', name, input: '' },
      (state, ctx) => {
        const given = timer ?? decode()
        timer = undefined
        return service.hooks.onTimer?.(state, given, ctx)
      },
      (obstacle) => {
        this.#scope.keepTimer(name)
        timers?.set(name, obstacle)
      },
    )
  }

  /** A frame from `keptSourcePrefix` runs the kept message in place of its own, if there still is one. */
  message(given: BrokerMessage, source: string | undefined): unknown {
    const { hooks, isAtomic } = this.#handlers.service
    const outcome = this.#outcome
    const kept = outcome?.isReplayed === false ? this.#root.rows?.kept : undefined
    const isRetry = kept !== undefined && source?.startsWith(keptSourcePrefix) === true
    const message = isRetry ? kept.message?.message : given
    const { topic: name, data: input } = message ?? given
    let next: KeptMessage | undefined
    try {
      return this.#runHook(
        { kind: 'onMessage', name, input },
        (state, ctx) => {
          if (!hooks.onMessage) throw new Error('the service has no onMessage')
          // The handler may change the bytes, which must stay as they are for another run.
          const copy = () => (kept ? Buffer.from(input) : new Uint8Array(input))
          const own = isAtomic && message ? { ...message, data: copy() } : message
          return own && hooks.onMessage(state, own, ctx)
        },
        (obstacle) => {
          next = message && { message, obstacle }
        },
      )
    } finally {
      if (kept && (next || isRetry)) outcome?.addChanges(kept.setMessage(next))
    }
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

  /**
   * Nobody waits for a timer or message, so a failure is left to the member, which reports it. If the
   * tables have obstructed the handler, `keep` is called instead.
   */
  #runHook(
    identity: HandlerRun,
    hook: (state: State, ctx: CommandContext) => unknown,
    keep: (obstacle: Obstacle) => void,
  ): unknown {
    const [scope, outcome] = [this.#scope, this.#outcome]
    try {
      let state = scope.begin('hook')
      if (outcome?.isReplayed) return this.#repeat(outcome, undefined)
      const database = this.#root.rows?.database
      const refusal = database?.guard?.refusalOf(identity)
      if (refusal) throw new PairError('ERR_HOTPAIR_SUSPECT', refusal)
      const call = () => hook(state, scope.commandContext(undefined))
      const { library } = scope
      const runPlain = () => (library ? runInLibrary(library, call, isThenable) : call())
      const run = () => {
        const returned = database ? database.runGuarded(identity, call) : runPlain()
        if (!isThenable(returned)) scope.succeed()
        return returned
      }
      try {
        const returned = run()
        if (!scope.needsRawBytes || isThenable(returned)) return returned
      } catch (error) {
        if (scope.wasFull && error === database?.obstacle && scope.runForNetGrowth(run))
          return undefined
        if (!scope.needsRawBytes) throw error
      }
      state = scope.restartWithRawBytes()
      return run()
    } catch (error) {
      const obstacle = outcome?.isReplayed === false ? scope.obstacle : undefined
      if (obstacle === undefined) throw error
      return keep(obstacle)
    } finally {
      if (outcome?.isReplayed === false) scope.record(outcome, '', false)
      scope.end()
    }
  }

  #ownerOf(caller: string | undefined): Owner {
    return ownerOf(caller, rulesAt(this.#root.tables, this.#frame))
  }

  /** Returns undefined if the key is new. */
  #replyForKey(
    key: string,
    {
      name,
      args,
      digest,
    }: { readonly name: string; readonly args: unknown; readonly digest: string },
  ): string | undefined {
    const bookkeeping = this.#root.tables
    const entry = bookkeeping.keys.get(key)
    if (entry?.digest === digest) return entry.reply
    const rules = rulesAt(bookkeeping, this.#frame)
    if (entry !== undefined && isReleased(entry) && rules >= 2) {
      const text = 'the call with this idempotency key has been answered, and its reply released'
      return this.#handlers.failure('ERR_HOTPAIR_EVICTED', 'unknown', text)
    }
    if (entry !== undefined) {
      const isSame = (other: string) => this.#handlers.digestOf(other, args) === entry.digest
      if (otherNamesOf(this.#handlers.service, name).some(isSame)) return entry.reply
      const text = 'the idempotency key was used with another command or other arguments'
      return this.#handlers.failure('ERR_HOTPAIR_KEY_REUSED', 'not-executed', text)
    }
    return undefined
  }

  /** Returns the refusal if there is none. */
  #makeRoomForKey(caller: string | undefined): string | undefined {
    const bookkeeping = this.#root.tables
    const rules = rulesAt(bookkeeping, this.#frame)
    const { limits } = this.#handlers.service
    const owner = ownerOf(caller, rules)
    if (makeRoomForKey(bookkeeping, { now: this.#frame.now, limits, rules, owner }))
      return undefined
    const text =
      'too many idempotency keys were used within limits.keyRetentionMs; try again later, ' +
      'or raise limits.keys and limits.keyBytes of the service'
    return this.#handlers.failure('ERR_HOTPAIR_KEYS_FULL', 'not-executed', text)
  }
}
