/** What tracers and loggers see of a service (docs/MONITORING.md#tracing-calls). */

import { channel } from 'node:diagnostics_channel'
import type { CallError } from '../../api/errors.js'
import { Codec } from '../../calls/codec.js'
import {
  type CallsRequest,
  callKinds,
  isFailure,
  isPending,
  maxNameLength,
  readFailure,
  retryReply,
  ticketOf,
} from '../../calls/messages.js'
import type { ServiceClient } from '../../client/client.js'
import { outsideRequests } from '../../runtime/async-context.js'
import { systemClock } from '../../runtime/clock.js'
import { attempt } from '../../util/attempt.js'
import type { AnsweredCall } from './effects/answer-waits.js'

/** A message of the diagnostics channel `hotpair:call`: one call that this member has answered. */
export interface CallTrace {
  readonly pair: string
  readonly member: string
  readonly kind: 'command' | 'query'
  /** As the caller has given it, so it may be one that the service lacks. */
  readonly name: string
  readonly caller: string | undefined
  /** In Unix milliseconds. */
  readonly startTime: number
  readonly durationMs: number
  readonly error: CallError | undefined
}

const calls = channel('hotpair:call')

type Calls = Pick<ServiceClient, 'call' | 'query'>
type Subject = Pick<CallTrace, 'kind' | 'name' | 'caller'>

/** What the channel leaves out, because it may be confidential. */
export interface CallValues {
  readonly args: unknown
  readonly result: unknown
}

export type CallListener = (trace: CallTrace, values: CallValues) => void

/** Does next to nothing without a subscriber of the channel or a listener. */
export class CallTracer {
  readonly #origin: Pick<CallTrace, 'pair' | 'member'>
  readonly #codec = new Codec()
  readonly #submittedAt = new WeakMap<CallsRequest, number>()
  readonly #listener: CallListener | undefined
  /** For the listener: the arguments of the calls that wait, by their tickets. */
  readonly #waitingArgs = new Map<string, string>()

  constructor({ pair, member }: Pick<CallTrace, 'pair' | 'member'>, listener?: CallListener) {
    this.#origin = { pair, member }
    this.#listener = listener
  }

  get #isOn(): boolean {
    return calls.hasSubscribers || this.#listener !== undefined
  }

  /** Traces a member's own calls, each in the asynchronous context of its caller. */
  wrap(client: Calls): Calls {
    const traced =
      (kind: CallTrace['kind'], method: keyof Calls): Calls['call'] =>
      (name, args, options) => {
        if (!this.#isOn) return client[method](name, args, options)
        const startedAt = systemClock.now()
        const publish = (error?: CallError, result?: unknown) => {
          const subject = { kind, name, caller: options?.caller }
          const trace = this.#publish(subject, systemClock.now() - startedAt, error)
          this.#listener?.(trace, { args, result })
        }
        return client[method](name, args, options).then(
          (result) => {
            publish(undefined, result)
            return result
          },
          (error) => {
            publish(error)
            throw error
          },
        )
      }
    return { call: traced('command', 'call'), query: traced('query', 'query') }
  }

  onRequest(request: CallsRequest): void {
    if (this.#isOn) this.#submittedAt.set(request, systemClock.now())
  }

  onReplies(request: CallsRequest, replies: readonly string[]): void {
    const startedAt = this.#isOn ? this.#submittedAt.get(request) : undefined
    if (startedAt === undefined) return
    const durationMs = systemClock.now() - startedAt
    for (const [at, { kind: code, name, args, caller }] of request.calls.entries()) {
      const reply = replies[at] ?? retryReply
      if (this.#listener && isPending(reply)) this.#waitingArgs.set(ticketOf(reply), args)
      if (code > callKinds.query || reply === retryReply || isPending(reply)) continue
      const kind = code === callKinds.query ? 'query' : 'command'
      // `CommandNames` has moved an unknown name into the arguments.
      this.#publishReply({ kind, name: name || args.slice(0, maxNameLength), caller }, durationMs, {
        args: name ? args : '',
        reply,
      })
    }
  }

  /** A long query has ended, or a command from the pair time `at` has waited for its effect. */
  onAnswer(
    { kind = 'command', name, caller, at }: Omit<Subject, 'kind'> & AnsweredCall,
    { ticket, reply }: { readonly ticket: string; readonly reply: string },
  ): void {
    if (!this.#isOn) return
    const args = this.#waitingArgs.get(ticket) ?? ''
    this.#waitingArgs.delete(ticket)
    this.#publishReply({ kind, name, caller }, Math.max(0, systemClock.wall() - at), {
      args,
      reply,
    })
  }

  readonly #publishReply = outsideRequests(
    (subject: Subject, durationMs: number, { args, reply }: Record<'args' | 'reply', string>) => {
      const error = isFailure(reply) ? readFailure(this.#codec, reply) : undefined
      const trace = this.#publish(subject, durationMs, error)
      // A client may send arguments that cannot be decoded.
      const decode = (text: string) => attempt(() => this.#codec.decode(text))
      this.#listener?.(trace, { args: decode(args), result: error ? undefined : decode(reply) })
    },
  )

  #publish(subject: Subject, durationMs: number, error: CallError | undefined): CallTrace {
    const startTime = systemClock.wall() - durationMs
    const trace = { ...this.#origin, ...subject, startTime, durationMs, error }
    calls.publish(trace)
    return trace
  }
}
