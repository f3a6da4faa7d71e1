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
} from '../../calls/messages.js'
import type { ServiceClient } from '../../client/client.js'
import { outsideRequests } from '../../runtime/async-context.js'
import { systemClock } from '../../runtime/clock.js'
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

/** Does next to nothing while the channel has no subscriber. */
export class CallTracer {
  readonly #origin: Pick<CallTrace, 'pair' | 'member'>
  readonly #codec = new Codec()
  readonly #submittedAt = new WeakMap<CallsRequest, number>()

  constructor({ pair, member }: Pick<CallTrace, 'pair' | 'member'>) {
    this.#origin = { pair, member }
  }

  /** Traces a member's own calls, each in the asynchronous context of its caller. */
  wrap(client: Calls): Calls {
    const traced =
      (kind: CallTrace['kind'], method: keyof Calls): Calls['call'] =>
      (name, args, options) => {
        if (!calls.hasSubscribers) return client[method](name, args, options)
        const startedAt = systemClock.now()
        const publish = (error?: CallError) =>
          this.#publish(
            { kind, name, caller: options?.caller },
            systemClock.now() - startedAt,
            error,
          )
        return client[method](name, args, options).then(
          (result) => {
            publish()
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
    if (calls.hasSubscribers) this.#submittedAt.set(request, systemClock.now())
  }

  onReplies(request: CallsRequest, replies: readonly string[]): void {
    const startedAt = calls.hasSubscribers ? this.#submittedAt.get(request) : undefined
    if (startedAt === undefined) return
    const durationMs = systemClock.now() - startedAt
    for (const [at, { kind: code, name, args, caller }] of request.calls.entries()) {
      const reply = replies[at] ?? retryReply
      if (code > callKinds.query || reply === retryReply || isPending(reply)) continue
      const kind = code === callKinds.query ? 'query' : 'command'
      // `CommandNames` has moved an unknown name into the arguments.
      this.#publishReply(
        { kind, name: name || args.slice(0, maxNameLength), caller },
        durationMs,
        reply,
      )
    }
  }

  /** A long query has ended, or a command from the pair time `at` has waited for its effect. */
  onAnswer(
    { kind = 'command', name, caller, at }: Omit<Subject, 'kind'> & AnsweredCall,
    reply: string,
  ): void {
    if (!calls.hasSubscribers) return
    this.#publishReply({ kind, name, caller }, Math.max(0, systemClock.wall() - at), reply)
  }

  readonly #publishReply = outsideRequests((subject: Subject, durationMs: number, reply: string) =>
    this.#publish(
      subject,
      durationMs,
      isFailure(reply) ? readFailure(this.#codec, reply) : undefined,
    ),
  )

  #publish(subject: Subject, durationMs: number, error: CallError | undefined): void {
    const startTime = systemClock.wall() - durationMs
    calls.publish({ ...this.#origin, ...subject, startTime, durationMs, error } satisfies CallTrace)
  }
}
