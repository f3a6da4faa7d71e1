/**
 * The operator server: a small HTTP server in the member's process that serves status, events,
 * metrics and the status page, and accepts switchover requests. The pair does not depend on it.
 */

import { createServer, type Server } from 'node:http'
import { ClosedError } from '../../api/errors.js'
import type { Member } from '../../api/member.js'
import { rowsControl } from '../../api/rows.js'
import { systemClock as clock } from '../../runtime/clock.js'
import { type Address, boundAddress, formatAddress, listen } from '../../util/net.js'
import { RepeatFilter } from '../../util/repeat-filter.js'
import { OperatorClient } from '../client.js'
import { EventLog } from '../event-log.js'
import { logActions } from '../log.js'
import { type OperatorOptions, type OperatorSettings, operatorSettings } from '../options.js'
import { RecentHeartbeats, type ServedMember } from '../status.js'
import { Authorizer, RefusalLog } from './auth.js'
import { EffectsHandler } from './effects.js'
import { PeerProxy } from './peer-proxy.js'
import { acceptRehearsal } from './rehearsal.js'
import { Router } from './routes.js'
import { SwitchoverHandler } from './switchover.js'

/** A running operator server. */
export interface Operator {
  /** The address it listens on, such as `http://127.0.0.1:7480`. */
  readonly url: string
  /** Stops the server, but not the member. Idempotent. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

const serverOptions = {
  // A request is a few hundred bytes, or a batch of an import.
  requestTimeout: 5_000,
  // By default, Node.js enforces that timeout only every 30 s.
  connectionsCheckingInterval: 1_000,
  // A browser may send many cookies for this host.
  maxHeaderSize: 32_768,
}
/** Ample for a few open pages, a load balancer and a scraper. */
const maxConnections = 200

/**
 * Serves the status, events, metrics and status page of `member` over HTTP, and accepts switchover
 * requests.
 *
 * @throws ConfigError for invalid options, before anything is opened.
 * @throws NativeError `ERR_HOTPAIR_ADDRESS_IN_USE` or `ERR_HOTPAIR_ADDRESS` if it cannot listen.
 */
export async function serveOperator<State>(
  member: Member<State>,
  options: OperatorOptions = {},
): Promise<Operator> {
  const settings = operatorSettings(options)
  return serveWithEventLog(member, settings, new EventLog(member, member.status().member))
}

/**
 * Like `serveOperator`, with the caller's event log, so that its listeners also receive operator
 * actions. Closing the server closes the log.
 */
export async function serveWithEventLog(
  member: ServedMember,
  settings: OperatorSettings,
  eventLog: EventLog,
): Promise<Operator> {
  if (settings.logger) logActions(eventLog, member, settings.logger)
  const server = new OperatorServer(member, settings, eventLog)
  await server.listen(settings)
  return server
}

class OperatorServer implements Operator {
  readonly #eventLog: EventLog
  readonly #heartbeats: RecentHeartbeats
  readonly #refusalLog: RefusalLog
  readonly #server: Server
  #closing: Promise<void> | undefined

  constructor(member: ServedMember, { token, peer, rows }: OperatorSettings, eventLog: EventLog) {
    const peerClient = peer && new OperatorClient(peer, token)
    this.#eventLog = eventLog
    this.#heartbeats = new RecentHeartbeats(member, clock)
    this.#refusalLog = new RefusalLog(eventLog, clock)
    const imports = new RepeatFilter()
    const router = new Router({
      member,
      clock,
      eventLog,
      heartbeats: this.#heartbeats,
      authorizer: new Authorizer(token, peer, clock),
      refusalLog: this.#refusalLog,
      peer: new PeerProxy(peerClient, clock),
      rows: {
        access: rows,
        control: Reflect.get(member, rowsControl),
        onImport(table, by) {
          const reason = `table ${JSON.stringify(table)}`
          if (imports.admits(`${by} ${table}`, clock.now()))
            eventLog.recordAction({ at: clock.wall(), what: 'import-rows', by, reason })
        },
      },
      effects: new EffectsHandler({ member, eventLog, peerClient, clock }),
      acceptRehearsal: (body, by) =>
        acceptRehearsal({ member, eventLog, peerClient, clock }, body, by),
      switchovers: new SwitchoverHandler({ member, eventLog, peerClient, clock }),
    })
    this.#server = createServer(serverOptions, (request, response) => {
      // A client that disconnects must not crash the member.
      response.on('error', () => {})
      void router.handle(request, response)
    })
    this.#server.maxConnections = maxConnections
  }

  get url(): string {
    const bound = boundAddress(this.#server)
    if (bound === undefined) throw new ClosedError()
    return `http://${formatAddress(bound)}`
  }

  async listen(address: Address): Promise<void> {
    try {
      await listen(this.#server, address, `the operator address ${formatAddress(address)}`)
    } catch (error) {
      void this.close()
      throw error
    }
  }

  close(): Promise<void> {
    this.#closing ??= new Promise((resolve) => {
      this.#eventLog.close()
      this.#heartbeats.close()
      this.#refusalLog.close()
      this.#server.close(() => resolve())
      this.#server.closeAllConnections()
    })
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
