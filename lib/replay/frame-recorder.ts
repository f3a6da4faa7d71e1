/** Collects the results of a replayed frame as text, each with the call or input that caused it. */

import { isUtf8 } from 'node:buffer'
import { inspect } from 'node:util'
import type { Frame } from '../api/options.js'
import { Codec } from '../calls/codec.js'
import {
  type CallsRequest,
  callKinds,
  isFailure,
  isPending,
  readFailure,
  readRequest,
  retryReply,
} from '../calls/messages.js'
import type { LoggedFrame } from '../server/replica/frame-log.js'
import { isLogged, type Result } from '../server/replica/results.js'
import type { Awaited, Observer } from '../service/replicated/machine.js'
import { attempt } from '../util/attempt.js'
import { sourceKindOf, unpackMessage } from '../wire/broker-input.js'
import { crc32c } from '../wire/crc32c.js'

/** A call, or else the frame's input. Part of the JSON report. */
export interface Cause {
  readonly kind: 'command' | 'query' | 'timer' | 'message' | 'input' | 'effect'
  /** The command, query, timer, topic or source. */
  readonly name: string
  /** The arguments or the data. */
  readonly args: string
}

export interface ReplayedResult extends Result {
  readonly value: string
  readonly cause: Cause
  /** The index of the causing call in its request, or -1. */
  readonly call: number
}

export interface ReplayedFrame {
  /** The number of frames since `init()`, including this one. */
  readonly position: number
  readonly frameNo: number
  /** Pair time, in Unix milliseconds. */
  readonly stamp: number
  readonly input: Cause
  /** The logged results in the order of their digests in the log, then everything else. */
  readonly results: readonly ReplayedResult[]
}

type Input = Pick<LoggedFrame, 'kind' | 'source' | 'data'>

/** Of each value, enough to find the place where two replies differ. */
const maxKeptLength = 2_000

export class FrameRecorder implements Observer {
  readonly #codec = new Codec()
  #added: { readonly result: Result; readonly value: string }[] = []
  #answered: { readonly request: CallsRequest; readonly replies: readonly string[] } | undefined
  #fault = ''
  /** What the effect of this frame has given its `done`. */
  #effectResult: string | undefined

  /** For `Results.onAdd`. The reply to a command comes from the answer, which has all of an error. */
  readonly add = (result: Result, value: string | Uint8Array): void => {
    if (typeof value !== 'string') this.#added.push({ result, value: bytesText(value) })
    else if (result.kind !== 'command' && isLogged(result.kind))
      this.#added.push({ result, value: this.#valueText(value) })
    else this.#added.push({ result, value: this.#fault })
  }

  /** Call before the fault is added. */
  noteFault(message: string): void {
    this.#fault = kept(message)
  }

  claim({ data }: Frame): Awaited | undefined {
    try {
      const request = readRequest(this.#codec, data)
      if (request.type === 'result') this.#effectResult = this.#valueText(request.reply)
      return {
        request,
        answer: (answer) => {
          if (request.type !== 'calls' || answer.type !== 'replies') return
          this.#answered = { request, replies: answer.replies }
        },
      }
    } catch {
      // The service reports that the input is no request.
      return undefined
    }
  }

  onEvents(): void {}

  /** Returns what was collected since the last call. */
  take(frame: LoggedFrame, position: number): ReplayedFrame {
    const calls = this.#calls()
    const name = this.#added.find(({ result }) => result.kind === 'done')?.result.name ?? ''
    const args = this.#effectResult
    const input: Cause =
      args === undefined ? inputOf(frame, calls.length > 0) : { kind: 'effect', name, args }
    // Commands that a client has repeated do not run again. They come first in a request.
    const runCount = this.#added.filter(({ result }) => result.kind === 'command').length
    const commands = calls.filter(({ kind }) => kind === 'command')
    let next = commands.length - runCount
    let origin = { cause: input, call: -1 }
    const results = this.#added.map(({ result, value }): ReplayedResult => {
      const command = result.kind === 'command' ? commands[next++] : undefined
      if (command) origin = { cause: command.cause, call: command.call }
      if (command) return { ...command, digest: result.digest }
      if (isLogged(result.kind)) return { ...result, value, ...origin }
      // Outputs are known only per frame.
      return { ...result, value, cause: runCount === 1 ? origin.cause : input, call: -1 }
    })
    results.push(...calls.filter(({ kind }) => kind === 'query'))
    this.#added = []
    this.#answered = undefined
    this.#effectResult = undefined
    return { position, frameNo: frame.frameNo, stamp: frame.stamp, input, results }
  }

  /** What a frame asks for, without running it. Of a service, that omits queries and bookkeeping. */
  causesOf(frame: Input, isService: boolean): readonly (Cause & { readonly caller?: string })[] {
    const isRequest = isService && frame.kind !== 'timer' && sourceKindOf(frame.source) === 'sender'
    if (!isRequest) return [inputOf(frame, false)]
    const request = attempt(() => readRequest(this.#codec, frame.data))
    if (request?.type === 'result')
      return [{ kind: 'effect', name: request.key, args: this.#valueText(request.reply) }]
    return (request?.type === 'calls' ? request.calls : [])
      .filter(({ kind }) => kind === callKinds.command)
      .map(({ name, args, caller }) => ({
        kind: 'command',
        name,
        args: this.#valueText(args),
        ...(caller && { caller }),
      }))
  }

  #calls(): readonly ReplayedResult[] {
    const { request, replies = [] } = this.#answered ?? {}
    return (request?.calls ?? []).flatMap(({ kind: code, name, args }, call) => {
      if (code !== callKinds.command && code !== callKinds.query) return []
      const kind = code === callKinds.command ? 'command' : 'query'
      const reply = replies[call] ?? ''
      const cause = { kind, name, args: this.#valueText(args) } as const
      const digest = kind === 'query' ? crc32c(Buffer.from(reply)) : 0
      return [{ kind, name, digest, value: this.#valueText(reply), cause, call }]
    })
  }

  #valueText(encoded: string): string {
    // The arguments of an effect may be followed by its key. No encoded value has a line feed.
    const [args = '', key] = encoded.split('\n', 2)
    if (key !== undefined) return `${this.#valueText(args)} with key ${JSON.stringify(key)}`
    if (isPending(encoded)) return '(waits for an effect)'
    try {
      if (isFailure(encoded)) {
        const { code, message, cause } = readFailure(this.#codec, encoded)
        const thrown = cause instanceof Error ? ` ${inspect({ ...cause }, inspectOptions)}` : ''
        return kept(`${code}: ${message}${thrown}`)
      }
      const isJson = encoded !== '' && !encoded.startsWith('#')
      return kept(isJson ? encoded : inspect(this.#codec.decode(encoded), inspectOptions))
    } catch {
      return kept(encoded)
    }
  }
}

const inspectOptions = { depth: 8, breakLength: Number.POSITIVE_INFINITY, compact: true }

/** Whether the frame's replies were too large to include that of this query. */
export function isUnanswered({ kind, value }: ReplayedResult): boolean {
  return kind === 'query' && value === retryReply
}

function inputOf({ kind, source, data }: Input, isRequest: boolean): Cause {
  if (kind === 'timer') return { kind, name: source, args: bytesText(data) }
  if (isRequest) return { kind: 'input', name: '', args: 'several calls' }
  const message = source === '' || sourceKindOf(source) === 'sender' ? '' : unpackMessage(data)
  if (typeof message === 'string') return { kind: 'input', name: source, args: bytesText(data) }
  return { kind: 'message', name: message.topic, args: bytesText(message.payload) }
}

function bytesText(data: Uint8Array): string {
  const start = Buffer.from(data.subarray(0, maxKeptLength + 1))
  return kept(isUtf8(data) ? JSON.stringify(start.toString()) : `hex ${start.toString('hex')}`)
}

function kept(text: string): string {
  if (text.length <= maxKeptLength) return text
  // A copy, because a slice would keep the whole text in memory.
  return `${Buffer.from(text.slice(0, maxKeptLength)).toString()}…`
}
