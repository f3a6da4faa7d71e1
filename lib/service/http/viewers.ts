/**
 * The event streams of one member. Each is a subscription of the member's own client, which asks for
 * more only when the connection has taken what it has.
 *
 * A viewer talks to one member, and cannot see that it is cut off from the pair. So a heartbeat is
 * sent only after the pair has answered a call, and the streams end if it does not.
 */

import type { ServerResponse } from 'node:http'
import { CallError, isPairError } from '../../api/errors.js'
import type { ProblemMessages } from '../../api/problems.js'
import type { Usage } from '../../api/service-status.js'
import type { ServiceClient } from '../../client/client.js'
import type { Feed } from '../../client/subscription.js'
import type { Timer } from '../../ports/clock.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import { heartbeatMs } from '../../web/protocol.js'
import type { Backlog, Reader } from '../gateway/events/backlog.js'
import { broadcast, requestCost, type TurnBudget } from '../gateway/turn-budget.js'
import {
  EventConverter,
  type EventId,
  formatEvents,
  formatFailure,
  formatStart,
  heartbeat,
} from './event-format.js'
import { isTagged, Refusal, readerOf, stringify } from './responses.js'
import { Semaphore } from './semaphore.js'

const confirmMs = 5_000
/** The own client's calls run in order, so more queries at once would hold up its commands. */
const maxJoining = 16

const streamHeaders = {
  'content-type': 'text/event-stream',
  // These keep compression middleware and nginx from buffering.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
  'x-content-type-options': 'nosniff',
}

export interface WatchRequest {
  readonly topic: string
  readonly query: { readonly name: string; readonly args: () => unknown } | undefined
  readonly lastId: EventId | undefined
  readonly caller: string | undefined
  readonly timeoutMs: number
}

interface ViewersOptions {
  readonly client: Pick<ServiceClient, 'follow' | 'locate'>
  readonly backlog: Backlog
  readonly budget: TurnBudget
  readonly maxViewers: number
}

export class Viewers {
  readonly #options: ViewersOptions
  readonly #viewers = new Set<Viewer>()
  readonly #joining = new Semaphore(maxJoining)
  readonly #converter = new EventConverter()
  #confirming: Promise<unknown> | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: ViewersOptions) {
    this.#options = options
  }

  get usage(): Usage {
    return { used: this.#viewers.size, limit: this.#options.maxViewers }
  }

  /** Only a warning, or clients could keep the pair from switching over. */
  get problems(): ProblemMessages {
    const { used, limit } = this.usage
    if (used <= limit / 2) return {}
    return {
      'many-viewers': `over half of maxViewers (${limit}) is in use, so one member may not hold the viewers of both; raise it`,
    }
  }

  /** Throws a Refusal once the member is closing. */
  checkOpen(): void {
    if (this.#isClosed)
      throw new Refusal(503, 'this member is closing; use the other', 'ERR_HOTPAIR_CLOSED')
  }

  /** Resolves once the pair has answered a call of this member. Rejects with CallError. */
  confirm(): Promise<unknown> {
    this.#confirming ??= this.#options.client
      .locate(undefined, { timeoutMs: confirmMs })
      .finally(() => {
        this.#confirming = undefined
      })
    return this.#confirming
  }

  /** Streams until the viewer leaves. Any other end rejects with CallError, and leaves `response` open. */
  async serve(response: ServerResponse, watch: WatchRequest): Promise<void> {
    const { client, backlog, budget, maxViewers } = this.#options
    this.checkOpen()
    if (response.destroyed) return
    if (this.#viewers.size >= maxViewers) {
      throw new Refusal(
        503,
        `this member has ${maxViewers} viewers (maxViewers)`,
        'ERR_HOTPAIR_TOO_MANY_CLIENTS',
      )
    }
    const viewer = new Viewer(response, backlog)
    this.#viewers.add(viewer)
    // All viewers leave at once when a proxy restarts.
    response.on('close', () => void budget.take(requestCost).then(() => viewer.stop()))
    this.#timer ??= systemClock.setTimer(millis(heartbeatMs), this.#beat)
    try {
      const chunks = client.follow(this.#feedOf(watch, response), viewer.signal)
      // A `for await` would keep the last chunk, which may be a large state, while the topic is quiet.
      while (await chunks.next().then(({ done, value }) => !done && viewer.write(value)));
    } catch (error) {
      throw isPairError(error) && !(error instanceof CallError)
        ? new CallError(error.code, 'not-executed', error.message)
        : error
    } finally {
      this.#viewers.delete(viewer)
      viewer.stop()
    }
    if (response.destroyed) return
    this.checkOpen()
    throw new CallError(
      'ERR_HOTPAIR_UNREACHABLE',
      'not-executed',
      'this member gets no answer from a primary',
    )
  }

  /** Sends the viewers to the peer. */
  close(): void {
    this.#isClosed = true
    this.#timer?.clear()
    broadcast(systemClock, this.#viewers, (viewer) => viewer.stop())
  }

  #feedOf(watch: WatchRequest, { req: request }: ServerResponse): Feed<Buffer> {
    const { topic, query, lastId } = watch
    let count = lastId?.count ?? 0
    const join: Feed<Buffer>['start'] = async (signal) => {
      const { cursor, state } = await this.#locate(watch, signal)
      count = 0
      return {
        cursor,
        values: [formatStart({ ...cursor, count }, query && stringify(state, request))],
      }
    }
    const resume = async (cursor: EventId) => {
      await this.confirm()
      await this.#options.budget.take(requestCost)
      return { cursor, values: [formatStart(cursor)] }
    }
    return {
      topic,
      isLazy: true,
      start: lastId ? () => resume(lastId) : join,
      restart: query && join,
      read: (events, cursor, next) => {
        const start = { ...cursor, count }
        count = Math.max(0, count - events.length)
        return [
          formatEvents(
            events.map((event) => this.#converter.toJson(event, request)),
            { start, next },
          ),
        ]
      },
    }
  }

  async #locate(
    { query, caller, timeoutMs }: WatchRequest,
    signal: AbortSignal,
  ): ReturnType<ServiceClient['locate']> {
    const { client, backlog } = this.#options
    if (!(await this.#joining.acquire(1, signal))) throw signal.reason
    try {
      await new Promise<void>((resolve) => backlog.run(resolve))
      return await client.locate(query && { name: query.name, args: query.args() }, {
        caller,
        timeoutMs,
        signal,
      })
    } finally {
      this.#joining.release(1)
    }
  }

  readonly #beat = (): void => {
    this.#converter.clear()
    const finish = (isLive: boolean) => {
      broadcast(systemClock, this.#viewers, (viewer) => viewer.onInterval(isLive))
      const goesOn = this.#viewers.size > 0 && !this.#isClosed
      this.#timer = goesOn ? systemClock.setTimer(millis(heartbeatMs), this.#beat) : undefined
    }
    this.confirm().then(
      () => finish(true),
      () => finish(false),
    )
  }
}

class Viewer {
  readonly #response: ServerResponse
  readonly #backlog: Backlog
  readonly #reader: Reader
  readonly #stopping = new AbortController()
  #writtenAt = systemClock.now()
  #onDrain: ((goesOn: boolean) => void) | undefined

  constructor(response: ServerResponse, backlog: Backlog) {
    this.#response = response
    this.#backlog = backlog
    this.#reader = readerOf(response)
    response.on('drain', () => this.#onDrain?.(true))
  }

  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  /** Gives true once the connection takes more, or false if the stream is over. */
  write(chunk: Buffer): boolean | Promise<boolean> {
    const response = this.#response
    if (this.signal.aborted || response.writableEnded) return false
    if (!response.headersSent) response.writeHead(200, streamHeaders)
    this.#writtenAt = systemClock.now()
    const takesMore = response.write(chunk)
    this.#backlog.add(this.#reader, chunk.length)
    if (takesMore) return true
    return new Promise((resolve) => {
      this.#onDrain = resolve
    })
  }

  onInterval(isLive: boolean): void {
    const { headersSent, writableEnded, writableLength } = this.#response
    if (writableEnded || systemClock.now() - this.#writtenAt < heartbeatMs / 2) return
    if (!isLive) this.stop()
    else if (headersSent && writableLength === 0) this.#response.write(heartbeat)
  }

  stop(): void {
    this.#stopping.abort(null)
    this.#onDrain?.(false)
  }
}

/**
 * Ends a stream with a `failure` event. Returns false if the problem should be an ordinary response.
 * An `EventSource` gives up for good at any status but 200, so it gets a passing problem as a stream.
 */
export function failStream(
  response: ServerResponse,
  problem: { readonly status: number; readonly text: string },
): boolean {
  if (!response.headersSent) {
    const isEventSource =
      response.req.headers.accept === 'text/event-stream' && !isTagged(response.req)
    if (!isEventSource || ![429, 503, 504].includes(problem.status)) return false
    response.writeHead(200, streamHeaders)
  }
  // A viewer that does not read would keep its connection, and so the application's server, open.
  if (response.writableNeedDrain) response.destroy()
  else if (!response.writableEnded) response.end(formatFailure(problem))
  return true
}
