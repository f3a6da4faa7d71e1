/**
 * Runs the application's commands, queries and timers within one frame, and turns whatever they
 * return or throw into a reply. A call that fails leaves no events and no outputs.
 */

import { createHash } from 'node:crypto'
import { type CallOutcome, type ErrorCode, PairError, reasonOf } from '../api/errors.js'
import type { BrokerMessage, CommandContext } from '../api/service.js'
import { Codec } from '../calls/codec.js'
import {
  type EncodedCall,
  type Failure,
  failureReply,
  isFailure,
  maxNameLength,
  readFailure,
} from '../calls/messages.js'
import { MessagePack } from '../calls/msgpack.js'
import type { FrameContext } from '../server/replica/application.js'
import { isThenable } from '../util/thenable.js'
import { isRefusalOf, otherNamesOf, type ParsedService } from './definition.js'
import { addEvent, addKey, makeRoomForKey, type Tables } from './tables.js'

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

const maxThrownLength = 2_000
const maxThrownProperties = 20
/** Errors that usually mean a bug in the handler, and not a refusal by it. */
const bugNames: readonly unknown[] = ['TypeError', 'ReferenceError', 'RangeError', 'SyntaxError']

export class FrameRun<State> {
  /** Failures that the application's author should see, with their stack as `cause`. */
  readonly faults: PairError[] = []
  readonly #handlers: Handlers<State>
  readonly #root: ServiceState<State>
  readonly #frame: FrameContext
  #context: CommandContext | undefined
  /** The events of the running command; undefined while none runs. */
  #events: (readonly [topic: string, value: string])[] | undefined
  #hasFailed = false
  #wasRefused = false

  constructor(handlers: Handlers<State>, root: ServiceState<State>, frame: FrameContext) {
    this.#handlers = handlers
    this.#root = root
    this.#frame = frame
  }

  /** Runs a command, unless its idempotency key is known. */
  command(call: EncodedCall): string {
    const reply = this.#command(call)
    this.#record('command', call.name, reply)
    this.#endCommand(!this.#hasFailed)
    return reply
  }

  #command({ name, args: encoded, key }: EncodedCall): string {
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
    const outputCount = this.#frame.outputs.length
    this.#events = []
    const reply = this.#run(name, handler, {
      args,
      context: this.#commandContext(),
      isNeeded: true,
    })
    if (this.#hasFailed) this.#frame.truncateOutputs(outputCount)
    if (key !== '' && !this.#wasRefused) {
      addKey(this.#root.tables, key, { digest, at: this.#frame.now, reply })
    }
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

  #query({ name, args: encoded }: EncodedCall, isNeeded: boolean): string {
    const handler = this.#handlers.service.queries.get(name)
    if (handler === undefined) return this.#unknown(name, 'query')
    let args: unknown
    try {
      args = this.#handlers.codec.decode(encoded)
    } catch (error) {
      return this.#malformed(error)
    }
    return this.#run(name, handler, { args, context: { now: this.#frame.now }, isNeeded })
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
  #record(kind: 'command' | 'query', name: string, reply: string): void {
    if (!isFailure(reply)) return this.#frame.results?.add(kind, name, reply)
    const { code, outcome, cause } = readFailure(this.#handlers.codec, reply)
    const thrown = Reflect.get(Object(cause), 'name')
    const isOurs = String(Reflect.get(Object(cause), 'code')).startsWith('ERR_HOTPAIR_')
    const isOwn = code === 'ERR_HOTPAIR_HANDLER' && !isOurs && !bugNames.includes(thrown)
    this.#frame.results?.add(kind, name, isOwn ? reply : `!${code} ${outcome} ${thrown}`)
  }

  /** Nobody waits for a timer or message, so a failure is left to the member, which reports it. */
  #runHook(hook: (state: State, ctx: CommandContext) => unknown): unknown {
    let isDone = false
    this.#events = []
    try {
      const returned = hook(this.#root.state, this.#commandContext())
      isDone = !isThenable(returned)
      return returned
    } finally {
      this.#endCommand(isDone)
    }
  }

  #run<Context>(
    name: string,
    handler: (state: State, args: never, ctx: Context) => unknown,
    call: { readonly args: unknown; readonly context: Context; readonly isNeeded: boolean },
  ): string {
    this.#hasFailed = false
    this.#wasRefused = false
    // As `this`, through which one handler can call another.
    const { commands, queries } = this.#handlers.service.hooks
    const owner = this.#events === undefined ? queries : commands
    let result: unknown
    try {
      // Only a `validated` handler checks the type of its arguments.
      result = handler.call(owner, this.#root.state, call.args as never, call.context)
      if (isThenable(result)) {
        // An unhandled rejection would end the process.
        result.then(undefined, () => {})
        return this.#bug(
          'ERR_HOTPAIR_PROCESS_ASYNC',
          `${name} returned a promise but must be synchronous`,
        )
      }
    } catch (thrown) {
      return this.#threw(name, handler, thrown)
    }
    try {
      return call.isNeeded ? this.#encode(result) : ''
    } catch (cause) {
      const text = `the result of ${name} cannot be sent: ${reasonOf(cause)}`
      return this.#bug('ERR_HOTPAIR_RESULT', text.slice(0, maxThrownLength))
    }
  }

  #encode(value: unknown): string {
    const { codec, service } = this.#handlers
    const text = codec.encode(value)
    if (text.length <= service.limits.resultBytes) return text
    throw new RangeError(`${text.length} bytes exceed limits.resultBytes of the service`)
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
    this.#hasFailed = true
    this.faults.push(new PairError(code, text))
    return this.#handlers.failure(code, 'executed', text)
  }

  #threw(name: string, handler: unknown, cause: unknown): string {
    const { codec } = this.#handlers
    this.#hasFailed = true
    const message = reasonOf(cause).slice(0, maxThrownLength)
    const failure: Failure = { code: 'ERR_HOTPAIR_HANDLER', outcome: 'executed', message }
    try {
      if (isRefusalOf(handler, cause)) {
        this.#wasRefused = true
        const { code, outcome, issues } = cause
        return failureReply(codec, { code, outcome, message, issues })
      }
      const thrown = propertiesOf(cause)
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

  #endCommand(hasSucceeded: boolean): void {
    const events = this.#events
    this.#events = undefined
    if (!hasSucceeded || events === undefined) return
    const { limits } = this.#handlers.service
    for (const [topic, value] of events) {
      addEvent(this.#root.tables.events, topic, value, limits)
      this.#frame.results?.add('event', topic, value)
    }
  }

  #commandContext(): CommandContext {
    const frame = this.#frame
    const { hooks } = this.#handlers.service
    this.#context ??= {
      now: frame.now,
      random: () => frame.random(),
      uuid: () => frame.uuid(),
      publish: (topic, value) => this.#publish(topic, value),
      send: (data, options) => {
        // This must not depend on the connector, which a replay does not have.
        if (!hooks.deliver && !hooks.deliverBatch && !hooks.onMessage) {
          throw new PairError('ERR_HOTPAIR_OUTPUT', 'the service has no deliver')
        }
        frame.send(data, options)
        frame.checkLastChannel()
      },
      setTimer: (name, delayMs, value) => {
        if (!hooks.onTimer) throw new PairError('ERR_HOTPAIR_TIMER', 'the service has no onTimer')
        frame.setTimer(name, delayMs, Buffer.from(this.#handlers.codec.encode(value)))
      },
      clearTimer: (name) => frame.clearTimer(name),
    }
    return this.#context
  }

  #publish(topic: string, value: unknown): void {
    if (this.#events === undefined) {
      const text = 'publish() was called after its command had returned; the event was dropped'
      throw new PairError('ERR_HOTPAIR_SEND_OUTSIDE', text)
    }
    if (typeof topic !== 'string' || topic.length < 1 || topic.length > maxNameLength) {
      throw new PairError(
        'ERR_HOTPAIR_OUTPUT',
        `a topic must have 1 to ${maxNameLength} characters`,
      )
    }
    try {
      this.#events.push([topic, this.#encode(value)])
    } catch (cause) {
      const text = `the event cannot be published: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_OUTPUT', text, { cause })
    }
  }
}

/** The name and primitive properties of an error, such as `code`. Stacks differ between members. */
function propertiesOf(thrown: unknown): Record<string, unknown> {
  if (typeof thrown !== 'object' || thrown === null) return {}
  const entries: [string, unknown][] = [
    ['name', Reflect.get(thrown, 'name')],
    ...Object.entries(thrown),
  ]
  const isKept = ([key, value]: [string, unknown]) =>
    key !== 'stack' &&
    key !== '__proto__' &&
    (typeof value === 'string'
      ? value.length <= maxThrownLength
      : /^(number|boolean)$/.test(typeof value))
  return Object.fromEntries(entries.filter(isKept).slice(0, maxThrownProperties))
}
