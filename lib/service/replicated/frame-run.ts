/** The bookkeeping around the handlers of one frame: idempotency keys, effects and the digests of results. */

import { PairError } from '../../api/errors.js'
import type { Frame } from '../../api/options.js'
import type { BrokerMessage, CommandContext } from '../../api/service.js'
import {
  type EncodedCall,
  isFailure,
  isPending,
  type ResultRequest,
  readFailure,
  retryReply,
  ticketOf,
} from '../../calls/messages.js'
import type { FrameContext } from '../../server/replica/application.js'
import { otherNamesOf } from '../declarations.js'
import { bookkeepingOf, type Owner, ownerOf } from './bookkeeping.js'
import {
  addAnswer,
  addWaitingCall,
  joinWaitingCall,
  type PendingEffect,
  pendingKeyOf,
  removeEffect,
} from './effects/pending.js'
import type { Starts } from './effects/starts.js'
import type { Handlers, ServiceState } from './handlers.js'
import { addKey, isReleased, makeRoomForKey, settleKey } from './keys.js'
import { runQuery } from './queries.js'
import { placeholderName } from './replies.js'
import { rulesAt } from './rules.js'
import type { ScopeParts } from './runners/handler-scope.js'
import { ObjectRunner } from './runners/object-runner.js'
import { OutcomeRecorder } from './runners/outcome-recorder.js'
import { OutcomeReplayer } from './runners/outcome-replayer.js'
import type { Admitted, HandlerRunner, OwnCall } from './runners/runner.js'
import { bugNames, readEffectResult } from './thrown.js'

function createRunner<State>(parts: ScopeParts<State>): HandlerRunner<State> {
  const { rows } = parts.root
  if (rows?.outcome === undefined) return new ObjectRunner(parts)
  return rows.outcome.isReplayed
    ? new OutcomeReplayer(parts, rows, rows.outcome)
    : new OutcomeRecorder(parts, rows, rows.outcome)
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
  readonly #runner: HandlerRunner<State>

  constructor(
    handlers: Handlers<State>,
    root: ServiceState<State>,
    input: Frame,
    frame: FrameContext,
  ) {
    const { service, codec, instanceCodec, monitor } = handlers
    const { faults } = this
    this.#handlers = handlers
    this.#root = root
    this.#frame = frame
    this.#runner = createRunner({
      service,
      codec,
      instanceCodec,
      root,
      input,
      frame,
      monitor,
      faults,
    })
  }

  get starts(): Starts | undefined {
    return this.#runner.starts
  }

  /** Runs a command, unless its idempotency key is known. After `retryReply`, it must be sent again. */
  command(call: EncodedCall): string {
    const reply = this.#command(call)
    this.#record('command', call.name, reply)
    this.#runner.end()
    if (isPending(reply)) joinWaitingCall(bookkeepingOf(this.#root), ticketOf(reply))
    return reply
  }

  #command(call: OwnCall): string {
    const { name, key, caller, own } = call
    const admitted = this.#runner.admit(() => this.#admit(call))
    if (typeof admitted === 'string') return admitted
    const refusal = key === '' ? undefined : this.#makeRoomForKey(caller)
    if (refusal !== undefined) return refusal
    const { args, digest } = admitted
    const bookkeeping = bookkeepingOf(this.#root)
    const at = this.#frame.now
    const { commands, hooks } = this.#handlers.service
    const reply = this.#runner.command({
      name,
      handler: own?.run ?? commands.get(name),
      own,
      owner: hooks.commands,
      caller,
      args,
      encodedArgs: call.args,
      isNeeded: true,
    })
    this.isBlocked = reply === retryReply
    if (key !== '' && !this.#runner.replies.wasRefused)
      addKey(bookkeeping, key, { digest, at, reply, owner: this.#ownerOf(caller) })
    if (isPending(reply))
      addWaitingCall(bookkeeping, ticketOf(reply), { name, at, key, callers: 0 })
    return reply
  }

  /** Returns the reply if the handler must not run. It changes nothing. */
  #admit({ name, args: encoded, key, own }: OwnCall): Admitted | string {
    const { service, codec } = this.#handlers
    const isKnown = own ? own.database === this.#root.rows?.database : service.commands.has(name)
    if (!isKnown) return this.#runner.replies.unknown(name, 'command')
    let args: unknown
    let digest = ''
    try {
      args = codec.decode(encoded)
      if (key !== '') digest = this.#handlers.digestOf(name, args)
    } catch (error) {
      return this.#runner.replies.malformed(error)
    }
    const known = key === '' ? undefined : this.#replyForKey(key, { name, args, digest })
    if (known !== undefined) return known
    const { rows } = this.#root
    if (own || !rows?.outcome || rows.outcome.bytes < rows.tailRoom) return { args, digest }
    // The tail has filled since the call was submitted.
    return this.#runner.replies.unknown(placeholderName('tail-full'), 'command')
  }

  /**
   * Both members run a query that may change the state. Only the member that answers it, as
   * `isNeeded` says, encodes the result or runs any other query, unless results are compared.
   */
  query(call: EncodedCall, isNeeded: boolean): string {
    const run = (isWanted: boolean) => this.#query(call, isWanted)
    return this.#runner.query({ isAwaited: this.isAwaited, isNeeded, run })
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
   * tables obstruct its `done`.
   */
  result(request: ResultRequest): void {
    const { key, reply: outcome } = request
    const { service, instanceCodec: codec } = this.#handlers
    const bookkeeping = bookkeepingOf(this.#root)
    const pendingKey = pendingKeyOf(bookkeeping, request)
    const pending = bookkeeping.effects?.pending.get(pendingKey)
    if (pending === undefined) return this.#runner.onStaleResult?.(key)
    const due = { request, pendingKey, pending }
    if (!this.#runner.admitResult(due)) return
    const effect = service.effects.get(pending.name)
    removeEffect(bookkeeping, pendingKey)
    const name = `done() of effect ${JSON.stringify(pending.name)}`
    const handler = (state: State, _args: unknown, ctx: CommandContext) =>
      effect?.done(state, codec.decode(pending.args), readEffectResult(codec, outcome), ctx)
    const [{ caller }, isNeeded] = [pending, pending.ticket !== undefined]
    const call = {
      name,
      handler,
      owner: undefined,
      caller,
      args: undefined,
      encodedArgs: '',
      isNeeded,
    }
    const reply = this.#runner.done(call, due)
    if (reply === undefined) return
    this.#record('done', pending.name, reply)
    this.#runner.end()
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
    const bookkeeping = bookkeepingOf(this.#root)
    const pending = removeEffect(bookkeeping, pendingKeyOf(bookkeeping, request))
    const text = "the former primary hung or crashed in the effect's done(), so that was skipped"
    if (pending)
      this.#answer(pending, this.#handlers.failure('ERR_HOTPAIR_SUSPECT', 'executed', text))
  }

  /** Returns whether a caller waits for `reply`. */
  #answer({ ticket, caller }: PendingEffect, reply: string): boolean {
    if (ticket === undefined) return false
    const bookkeeping = bookkeepingOf(this.#root)
    const call = addAnswer(bookkeeping, { ticket, reply }, this.#handlers.service.limits.replyBytes)
    if (call)
      settleKey(bookkeeping, call.key, { at: this.#frame.now, reply, owner: this.#ownerOf(caller) })
    this.answered = ticket
    return call !== undefined && call.callers > 0
  }

  timer(name: string, data: Uint8Array): unknown {
    const { service, instanceCodec: codec } = this.#handlers
    const decode = () => ({ name, value: codec.decode(Buffer.from(data).toString()) })
    let timer: ReturnType<typeof decode> | undefined = decode()
    return this.#runner.timer(name, (state, ctx) => {
      const given = timer ?? decode()
      timer = undefined
      return service.hooks.onTimer?.(state, given, ctx)
    })
  }

  message(given: BrokerMessage): unknown {
    const { hooks } = this.#handlers.service
    return this.#runner.message(given, (message) => (state, ctx) => {
      if (!hooks.onMessage) throw new Error('the service has no onMessage')
      return message && hooks.onMessage(state, message, ctx)
    })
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

  #ownerOf(caller: string | undefined): Owner {
    return ownerOf(caller, rulesAt(bookkeepingOf(this.#root), this.#frame))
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
    const bookkeeping = bookkeepingOf(this.#root)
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
    const bookkeeping = bookkeepingOf(this.#root)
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
