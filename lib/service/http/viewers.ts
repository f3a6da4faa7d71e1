/**
 * The watches over HTTP of one member. Each is a subscription of the member's own client, which asks for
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
import { forHttp } from '../../client/pending-call.js'
import type { Feed } from '../../client/subscription.js'
import type { Timer } from '../../ports/clock.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import { heartbeatMs } from '../../web/protocol.js'
import type { Backlog } from '../gateway/events/backlog.js'
import { Slots } from '../gateway/slots.js'
import { broadcast, requestCost, type TurnBudget } from '../gateway/turn-budget.js'
import { EventConnection, type Viewer } from './event-connection.js'
import {
  EventConverter,
  type EventId,
  formatEvents,
  formatResult,
  formatStart,
  positionFields,
} from './event-format.js'
import { Refusal, stringify } from './responses.js'
import { Semaphore } from './semaphore.js'
import { SharedStreams } from './shared-streams.js'

const confirmMs = 5_000
/** The own client's calls run in order, so more queries at once would hold up its commands. */
const maxJoining = 16

export interface WatchRequest {
  readonly topic: string
  readonly query: { readonly name: string; readonly args: () => unknown } | undefined
  readonly lastId: EventId | undefined
  readonly caller: string | undefined
  readonly timeoutMs: number
}

export interface LiveWatch extends Pick<WatchRequest, 'caller' | 'timeoutMs'> {
  readonly name: string
  readonly args: unknown
  /** Until its token expires. */
  readonly validForMs: number | undefined
}

interface ViewersOptions {
  readonly client: Pick<ServiceClient, 'follow' | 'followQuery' | 'locate'>
  readonly backlog: Backlog
  readonly budget: TurnBudget
  readonly maxViewers: number
}

export class Viewers {
  readonly shared: SharedStreams = new SharedStreams()
  readonly #connections = new Set<EventConnection>()
  readonly #options: ViewersOptions
  readonly #viewers: Slots<Viewer>
  readonly #joining = new Semaphore(maxJoining)
  readonly #converter = new EventConverter()
  #confirming: Promise<unknown> | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: ViewersOptions) {
    this.#options = options
    this.#viewers = new Slots(options.maxViewers, (viewer) => viewer.stop(this.#tooMany()))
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
      .locate(undefined, { ...forHttp, timeoutMs: confirmMs })
      .finally(() => {
        this.#confirming = undefined
      })
    return this.#confirming
  }

  /** Gives `response` heartbeats from its first message until it closes. Throws a Refusal. */
  connect(response: ServerResponse): EventConnection {
    const { backlog, budget } = this.#options
    this.checkOpen()
    const connection = new EventConnection(response, backlog)
    const leave = () => {
      this.#connections.delete(connection)
      connection.stop()
    }
    this.#connections.add(connection)
    if (response.destroyed) leave()
    // All viewers leave at once when a proxy restarts.
    else response.on('close', () => void budget.take(requestCost).then(leave))
    this.#timer ??= systemClock.setTimer(millis(heartbeatMs), this.#beat)
    return connection
  }

  /** Streams until the viewer leaves. Any other end rejects with CallError, and leaves the response open. */
  async serve(viewer: Viewer, watch: WatchRequest | LiveWatch): Promise<void> {
    const { client } = this.#options
    const { response } = viewer.connection
    if (viewer.signal.aborted) return
    if (!this.#viewers.take(viewer, watch.caller)) throw this.#tooMany()
    const expiry = 'topic' in watch ? undefined : stopAtExpiry(viewer, watch)
    try {
      const chunks =
        'topic' in watch
          ? client.follow(this.#feedOf(watch, response), viewer.signal)
          : this.#resultsOf(watch, viewer)
      // A `for await` would keep the last chunk, which may be a large state, while the topic is quiet.
      while (await chunks.next().then(({ done, value }) => !done && viewer.write(value)));
    } catch (error) {
      throw isPairError(error) && !(error instanceof CallError)
        ? new CallError(error.code, 'not-executed', error.message)
        : error
    } finally {
      expiry?.clear()
      this.#viewers.delete(viewer)
      viewer.stop()
    }
    if (viewer.signal.reason) throw viewer.signal.reason
    if (response.destroyed || !viewer.connection.isStopped) return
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
    broadcast(systemClock, this.#connections, (connection) => connection.stop())
  }

  #tooMany(): Refusal {
    const text = `this member has ${this.#options.maxViewers} viewers (maxViewers)`
    return new Refusal(503, text, 'ERR_HOTPAIR_TOO_MANY_CLIENTS')
  }

  #resultsOf(
    { name, args, caller, timeoutMs }: LiveWatch,
    { connection, signal }: Viewer,
  ): AsyncIterator<Buffer> {
    let count = 0
    const read = (reply: string) =>
      formatResult(this.#converter.toJson(reply, connection.response.req), count++ === 0)
    // A copy for each viewer could take gigabytes, and the web client drops repeats itself.
    const reading = { read, mayRepeat: true }
    return this.#options.client.followQuery({ name, args }, { caller, timeoutMs, signal }, reading)
  }

  #feedOf(watch: WatchRequest, { req: request }: ServerResponse): Feed<Buffer> {
    const { topic, query, lastId } = watch
    const position = positionFields(request)
    let count = lastId?.count ?? 0
    const join: Feed<Buffer>['start'] = async (signal) => {
      const { cursor, state } = await this.#locate(watch, signal)
      count = 0
      return {
        cursor,
        values: [
          formatStart(
            { ...cursor, count },
            { position, state: query && stringify(state, request) },
          ),
        ],
      }
    }
    const resume = async (cursor: EventId) => {
      await this.confirm()
      await this.#options.budget.take(requestCost)
      return { cursor, values: [formatStart(cursor, { position })] }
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
            { start, next, position },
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
    let isJoining = false
    const enter = async () => {
      isJoining = await this.#joining.acquire(1, signal, caller)
      if (!isJoining) throw signal.reason
      await new Promise<void>((resolve) => backlog.run(resolve))
    }
    const leave = () => {
      if (isJoining) this.#joining.release(1, caller)
      isJoining = false
    }
    try {
      await enter()
      const call = query && { name: query.name, args: query.args() }
      return await client.locate(call, { ...forHttp, caller, timeoutMs, signal }, (ready) => {
        leave()
        return ready.then(enter)
      })
    } finally {
      leave()
    }
  }

  readonly #beat = (): void => {
    this.#converter.clear()
    const finish = (isLive: boolean) => {
      broadcast(systemClock, this.#connections, (connection) => connection.onInterval(isLive))
      const goesOn = this.#connections.size > 0 && !this.#isClosed
      this.#timer = goesOn ? systemClock.setTimer(millis(heartbeatMs), this.#beat) : undefined
    }
    this.confirm().then(
      () => finish(true),
      () => finish(false),
    )
  }
}

/** After a 401, a client would give up without asking for a fresh token. */
function stopAtExpiry(viewer: Viewer, { validForMs }: LiveWatch): Timer | undefined {
  if (validForMs === undefined) return undefined
  const stop = () =>
    viewer.stop(
      new CallError(
        'ERR_HOTPAIR_TRY_AGAIN',
        'not-executed',
        'the token has expired; connect again with a fresh one',
      ),
    )
  return systemClock.setTimer(millis(validForMs), stop)
}
