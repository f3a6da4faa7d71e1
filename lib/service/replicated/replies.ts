/** Calls a handler, and turns whatever it returns or throws into a reply. */

import { type CallOutcome, type ErrorCode, PairError, reasonOf } from '../../api/errors.js'
import type { Codec } from '../../calls/codec.js'
import { type Failure, failureReply, isFailure, pendingReply } from '../../calls/messages.js'
import { iteratorAdviceOf } from '../../calls/msgpack.js'
import { TableError } from '../../tables/table-error.js'
import { isThenable } from '../../util/thenable.js'
import type { ParsedService } from '../definition.js'
import { runInLibrary } from './atomic/library-transaction.js'
import { StoreError } from './atomic/store-check.js'
import { isLong, type LongRun, longHandler, longReply } from './long-runs.js'
import {
  bugNames,
  DeclaredError,
  isEffectError,
  isRefusalOf,
  messageOf,
  propertiesOf,
  StartError,
} from './thrown.js'

export interface ReplyParts<State> {
  readonly service: ParsedService<State>
  readonly codec: Codec
}

/** The surroundings of the running handler. */
export interface ReplyScope {
  /** A failure undoes the handler's changes. */
  readonly isAtomic: boolean
  readonly isCommand: boolean
  /** The service's function `atomic`, bound to the state. */
  readonly library?: ((run: () => void) => unknown) | undefined
  /** If this throws, the handler has failed. */
  succeed?(reply: string): void
  /** If `result` is an effect that the handler has started, the ticket of its answer. */
  ticketFor?(result: unknown): string | undefined
  /** Set if the handler may be a long query. */
  readonly onLong?: ((run: LongRun) => void) | undefined
  /** Throws if `value` cannot be encoded, or is too large. */
  encode(value: unknown): string
}

/** No service has a handler with this name. A call that must not run is answered as if it had it. */
export const placeholderName = (reason: string): string => `(hotpair: ${reason} under load)`

/** `what` names the command or query. */
export function unknownReply(codec: Codec, what: string): string {
  const message = `the service has no ${what}`
  return failureReply(codec, {
    code: 'ERR_HOTPAIR_UNKNOWN_COMMAND',
    outcome: 'not-executed',
    message,
  })
}

/** Returns `text`, unless it exceeds `limits.resultBytes`. */
export function checkSize<State>(text: string, { limits }: ParsedService<State>): string {
  if (text.length <= limits.resultBytes) return text
  throw new RangeError(`${text.length} bytes exceed limits.resultBytes of the service`)
}

/** Without tables, each member computes this text, so it must stay that of earlier releases. */
export function whyUnsendable<State>(cause: unknown, { tables }: ParsedService<State>): string {
  return (tables && iteratorAdviceOf(cause)) ?? reasonOf(cause)
}

/** The result of `ctx.error`. */
export function declaredError<State>(
  service: ParsedService<State>,
  scope: ReplyScope,
  [code, data, message = code]: readonly [
    code: string,
    data?: unknown,
    message?: string | undefined,
  ],
): Error {
  const status = service.errors.get(code)
  if (status === undefined) {
    throw new TypeError(`the error ${JSON.stringify(code)} is not in the service's errors`)
  }
  try {
    return new DeclaredError(message, { code, status, encodedData: scope.encode(data) })
  } catch (cause) {
    throw new TypeError(
      `the data of the error ${code} cannot be sent: ${whyUnsendable(cause, service)}`,
    )
  }
}

export type Handler<State> = (state: State, args: never, ctx: never) => unknown

export interface HandlerCall<State> {
  readonly owner: unknown
  readonly state: State
  readonly args: unknown
  readonly context: unknown
  readonly isNeeded: boolean
}

export class Replies<State> {
  /** The last handler has failed without a trace, so its call may be repeated. */
  wasRefused = false
  readonly #parts: ReplyParts<State>
  readonly #scope: ReplyScope
  readonly #faults: PairError[]

  /** `faults` takes the failures that the application's author should see. */
  constructor(parts: ReplyParts<State>, scope: ReplyScope, faults: PairError[]) {
    this.#parts = parts
    this.#scope = scope
    this.#faults = faults
  }

  run(name: string, handler: Handler<State>, call: HandlerCall<State>): string {
    this.wasRefused = false
    try {
      const { library } = this.#scope
      const reply = library
        ? runInLibrary(library, this.#call.bind(this, name, handler, call), isFailure)
        : this.#call(name, handler, call)
      if (!isFailure(reply)) this.#scope.succeed?.(reply)
      return reply
    } catch (thrown) {
      return this.#threw(name, handler, thrown)
    }
  }

  #call(name: string, handler: Handler<State>, call: HandlerCall<State>): string {
    // Only a `validated` handler checks the type of its arguments.
    const result = handler.call(call.owner, call.state, call.args as never, call.context as never)
    if (isThenable(result)) {
      // An unhandled rejection would end the process.
      result.then(undefined, () => {})
      const text = `${name} returned a promise but must be synchronous`
      return this.#bug('ERR_HOTPAIR_PROCESS_ASYNC', text)
    }
    if (!call.isNeeded) return ''
    if (!isLong(result) || !this.#scope.onLong) return this.#encode(name, result)
    this.#scope.onLong(result)
    return longReply
  }

  /** Never rejects. */
  async runLong(name: string, run: LongRun, tables: unknown): Promise<string> {
    try {
      return this.#encode(name, await run(tables))
    } catch (thrown) {
      return this.#threw(name, run[longHandler], thrown)
    }
  }

  #encode(name: string, result: unknown): string {
    const ticket = this.#scope.ticketFor?.(result)
    try {
      return ticket === undefined ? this.#scope.encode(result) : pendingReply(ticket)
    } catch (cause) {
      const text = `the result of ${name} cannot be sent: ${whyUnsendable(cause, this.#parts.service)}`
      return this.#bug('ERR_HOTPAIR_RESULT', messageOf(text))
    }
  }

  unknown(name: string, kind: 'command' | 'query'): string {
    const { commands, queries } = this.#parts.service
    const otherKind = kind === 'command' ? 'query' : 'command'
    const hint = commands.has(name) || queries.has(name) ? `; it is a ${otherKind}` : ''
    return unknownReply(this.#parts.codec, `${kind} ${JSON.stringify(name)}${hint}`)
  }

  malformed(error: unknown): string {
    const text = `the arguments cannot be decoded: ${reasonOf(error)}`
    return this.#failure('ERR_HOTPAIR_ARGUMENTS', 'not-executed', text)
  }

  #bug(code: ErrorCode, text: string, cause?: Error): string {
    this.#faults.push(new PairError(code, text, cause && { cause }))
    return this.#failure(code, 'executed', text)
  }

  #threw(name: string, handler: unknown, cause: unknown): string {
    const { codec } = this.#parts
    const message = messageOf(cause)
    const failure: Failure = { code: 'ERR_HOTPAIR_HANDLER', outcome: 'executed', message }
    try {
      if (isRefusalOf(handler, cause)) {
        this.wasRefused = true
        const { code, outcome, issues } = cause
        return failureReply(codec, { code, outcome, message, issues })
      }
      if (cause instanceof StartError) return this.#notStarted(name, cause)
      if (cause instanceof TableError) return this.#refusedByTable(name, cause)
      if (cause instanceof StoreError)
        return this.#bug(cause.code, `${name} failed: ${message}`, cause)
      const thrown = propertiesOf(cause)
      if (isEffectError(cause)) {
        const code = thrown['code'] === 'ERR_HOTPAIR_RESULT' ? thrown['code'] : 'ERR_HOTPAIR_EFFECT'
        return failureReply(codec, { ...failure, code, thrown })
      }
      if (cause instanceof DeclaredError) {
        const declared = { name: cause.code, data: cause.encodedData }
        return failureReply(codec, { ...failure, thrown, declared })
      }
      if (
        this.#scope.isAtomic &&
        !this.#parts.service.tables &&
        !this.#scope.library &&
        thrown['name'] === 'DataCloneError'
      ) {
        const text = `${name} threw a DataCloneError; with atomic, copy the state with ctx.clone()`
        return this.#bug('ERR_HOTPAIR_HANDLER', text)
      }
      if (bugNames.includes(thrown['name']) || cause instanceof PairError) {
        this.#faults.push(
          new PairError('ERR_HOTPAIR_HANDLER', `${name} threw: ${message}`, { cause }),
        )
      } else this.#parts.service.onThrown?.(name, cause)
      return failureReply(codec, { ...failure, thrown })
    } catch {
      // A getter of the thrown value threw.
      return failureReply(codec, failure)
    }
  }

  #notStarted(name: string, cause: StartError): string {
    const { code, message } = cause
    if (code !== 'ERR_HOTPAIR_EFFECTS_FULL')
      return this.#bug(code, `${name} failed: ${message}`, cause)
    return this.refusal(code, message)
  }

  #refusedByTable(name: string, cause: TableError): string {
    const { code, message } = cause
    if (code === 'ERR_HOTPAIR_STATE' || code === 'ERR_HOTPAIR_MIGRATE') {
      const text = messageOf(`${name} failed: ${message}`)
      const reply = this.#bug(code, text, cause)
      // The same call can succeed under a corrected `migrate`, so it must not use up its key.
      return code === 'ERR_HOTPAIR_MIGRATE' ? this.refusal(code, text) : reply
    }
    if (code !== 'ERR_HOTPAIR_INDEX_PENDING') this.#parts.service.onThrown?.(name, cause)
    const mayPass = code === 'ERR_HOTPAIR_TABLES_FULL' || code === 'ERR_HOTPAIR_TABLE_VERSION'
    return mayPass ? this.refusal(code, message) : this.#failure(code, 'executed', message)
  }

  refusal(code: ErrorCode, message: string): string {
    this.wasRefused = this.#scope.isAtomic && this.#scope.isCommand
    return this.#failure(code, this.wasRefused ? 'not-executed' : 'executed', message)
  }

  #failure(code: ErrorCode, outcome: CallOutcome, message: string): string {
    return failureReply(this.#parts.codec, { code, outcome, message })
  }
}
