/**
 * The operator's side of a member: a small HTTP server in its process, which shows the status model
 * and takes a wish for a switchover. It decides nothing about the pair.
 *
 * What load balancers ask (`/healthz`, `/readyz`, `/primary`, `/standby`) is answered to everybody
 * who reaches it, with one word. Everything else is guarded. No GET changes anything.
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { ClosedError, NativeError } from '../../api/errors.js'
import type { Member } from '../../api/member.js'
import type { ClockPort } from '../../ports/clock.js'
import { systemClock } from '../../runtime/clock.js'
import { OperatorClient } from '../client.js'
import { EventLog } from '../event-log.js'
import { logActions } from '../log.js'
import { type OperatorOptions, type OperatorSettings, operatorSettings } from '../options.js'
import type { Served } from '../status.js'
import { Lately } from '../status.js'
import { Authorizer, Refusals } from './auth.js'
import { PeerStatus } from './peer-status.js'
import { Requests } from './routes.js'
import { Switching } from './switchover.js'

/** What `serveOperator` returns. */
export interface Operator {
  /** Where it listens: `http://127.0.0.1:7480`. */
  readonly url: string
  /** Ends it; the member goes on. Idempotent. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

/** Longest that a request may take to arrive: it is a few hundred bytes. */
const requestMs = 5_000
/** How often that is looked at: by itself Node.js does so every half minute. */
const lookMs = 1_000
/** Headers of a browser with many cookies for this host. */
const headerBytes = 32_768
/** Connections at once: some pages, a balancer, a scraper, and room for the rest. */
const mostConnections = 200

/**
 * Serves status, events, metrics, a page and switchovers of `member` over HTTP.
 *
 * @throws ConfigError before anything is opened; NativeError `ERR_HOTPAIR_ADDRESS_IN_USE` or
 * `ERR_HOTPAIR_ADDRESS` when it cannot listen.
 */
export async function serveOperator<State>(
  member: Member<State>,
  options: OperatorOptions = {},
): Promise<Operator> {
  const settings = operatorSettings(options)
  return serveWith(member, settings, new EventLog(member, member.status().member))
}

/**
 * The same with a chronicle that was begun before, so that who follows it sees what operators do.
 * It is closed with the server.
 */
export async function serveWith(
  member: Served,
  settings: OperatorSettings,
  eventLog: EventLog,
): Promise<Operator> {
  if (settings.logger) logActions(eventLog, member, settings.logger)
  const side = new OperatorSide(member, settings, { eventLog, clock: systemClock })
  await side.open()
  return side
}

class OperatorSide implements Operator {
  readonly #settings: OperatorSettings
  readonly #eventLog: EventLog
  readonly #lately: Lately
  readonly #refusals: Refusals
  readonly #requests: Requests
  readonly #server: Server
  #closing: Promise<void> | undefined

  constructor(
    member: Served,
    settings: OperatorSettings,
    { eventLog, clock }: { readonly eventLog: EventLog; readonly clock: ClockPort },
  ) {
    const { member: id } = member.status()
    const { token, peer } = settings
    const other = peer && new OperatorClient(peer, token)
    this.#settings = settings
    this.#eventLog = eventLog
    this.#lately = new Lately(member, clock)
    this.#refusals = new Refusals(eventLog, clock)
    this.#requests = new Requests({
      member,
      clock,
      eventLog,
      lately: this.#lately,
      guard: new Authorizer(token, peer, clock),
      refusals: this.#refusals,
      neighbour: new PeerStatus(other, clock),
      switching: new Switching({ member, id }, eventLog, { other, clock }),
      peer,
    })
    const limits = {
      requestTimeout: requestMs,
      connectionsCheckingInterval: lookMs,
      maxHeaderSize: headerBytes,
    }
    this.#server = createServer(limits, (request, response) => this.#answer(request, response))
    this.#server.maxConnections = mostConnections
  }

  get url(): string {
    const found = this.#server.address()
    // A text is the path of a socket file, which this one never has.
    if (found === null || typeof found === 'string') throw new ClosedError()
    const { address, port, family } = found
    return `http://${family === 'IPv6' ? `[${address}]` : address}:${port}`
  }

  open(): Promise<void> {
    const { host, port } = this.#settings
    return new Promise((resolve, reject) => {
      this.#server.on('error', (cause: NodeJS.ErrnoException) => {
        // A failed accept (EMFILE, ENOMEM) affects one connection only.
        if (this.#server.listening) return
        void this.close()
        const isTaken = cause.code === 'EADDRINUSE'
        const code = isTaken ? 'ERR_HOTPAIR_ADDRESS_IN_USE' : 'ERR_HOTPAIR_ADDRESS'
        reject(
          new NativeError(code, `cannot listen on ${host}:${port}: ${cause.message}`, { cause }),
        )
      })
      this.#server.listen({ host, port }, resolve)
    })
  }

  close(): Promise<void> {
    this.#closing ??= new Promise((resolve) => {
      this.#eventLog.close()
      this.#lately.close()
      this.#refusals.close()
      this.#server.close(() => resolve())
      this.#server.closeAllConnections()
    })
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #answer(request: IncomingMessage, response: ServerResponse): void {
    // A connection that breaks off is nobody's fault here.
    response.on('error', () => {})
    void this.#requests.answer(request, response)
  }
}
