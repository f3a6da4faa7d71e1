import type { HandlerRun } from '../../../api/program.js'
import type { BrokerMessage, CommandContext } from '../../../api/service.js'
import type { EncodedCall, ResultRequest } from '../../../calls/messages.js'
import type { ByteString } from '../../../ports/rows.js'
import type { Database } from '../../../tables/database.js'
import type { PendingEffect } from '../effects/pending.js'
import type { Starts } from '../effects/starts.js'
import type { Handler, Replies } from '../replies.js'
/** A command that may run. */
export interface Admitted {
  readonly args: unknown
  /** Empty without an idempotency key. */
  readonly digest: string
}

/**
 * A command of the primary itself, for an expiry or an import. Its frame has only a name, which no service
 * knows, so nobody else can make it. Followers of any release apply its outcome like that of any command.
 */
export interface OwnCommand {
  readonly identity: HandlerRun
  /** The command is unknown in any other, as after a join. */
  readonly database: Database
  run(tables: unknown, args: unknown, ctx: CommandContext): unknown
  /** Called once `run` has succeeded. Returns further changes, which its frame carries too. */
  afterRun?(): ByteString
}

export interface OwnCall extends EncodedCall {
  readonly own?: OwnCommand
}

/** A command, or the `done` of an effect. */
export interface ReplyingCall<State> {
  readonly own?: OwnCommand | undefined
  /** For messages. */
  readonly name: string
  /** A replay needs none. */
  readonly handler: Handler<State> | undefined
  /** As `this`, through which one handler can call another. */
  readonly owner: unknown
  readonly caller: string | undefined
  readonly args: unknown
  /** For a second run, because the first may have changed its arguments. */
  readonly encodedArgs: string
  readonly isNeeded: boolean
}

/** The result of an effect that is pending under `pendingKey`. */
export interface DueResult {
  readonly request: ResultRequest
  readonly pendingKey: string
  readonly pending: PendingEffect
}

export type Hook<State> = (state: State, ctx: CommandContext) => unknown

export interface QueryRun {
  /** This member answers the frame's request; `isNeeded`: it has room for this reply. */
  readonly isAwaited: boolean
  readonly isNeeded: boolean
  run(isNeeded: boolean): string
}

export interface HandlerRunner<State> {
  readonly replies: Replies<State>
  readonly starts: Starts | undefined
  /** Lets what the handler has done with its `ctx` take effect, if it has succeeded. */
  end(): void
  /** The result of `check`, which depends on the application's code. A string is the reply. */
  admit(check: () => Admitted | string): Admitted | string
  /** Returns the reply. The caller must call `end`. */
  command(call: ReplyingCall<State>): string
  query(query: QueryRun): string
  /** Returns false if the effect stays pending. */
  admitResult(result: DueResult): boolean
  /** As `command`. Returns undefined, and has ended, if the effect is pending again. */
  done(call: ReplyingCall<State>, result: DueResult): string | undefined
  /** The effect with this key is no longer pending. */
  onStaleResult?(key: string): void
  /** Nobody waits for a timer or message, so these throw a failure, which the member reports. */
  timer(name: string, hook: Hook<State>): unknown
  /** A handler may change its message's bytes, so one that may run again needs a copy. */
  message(
    message: BrokerMessage,
    hookFor: (message: BrokerMessage | undefined) => Hook<State>,
  ): unknown
}
