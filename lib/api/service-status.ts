/** What `status().service` reports (docs/MONITORING.md#services). Types only. */

import type { CertificateStatus, Usage } from './status.js'

export type { Usage }

/** The calls of one command or query that this member has answered since it was opened. */
export interface CallStatus {
  readonly kind: 'command' | 'query'
  /** Empty for all names that the service lacks or does not expose. */
  readonly name: string
  readonly count: number
  /** Of `count`, those that failed. */
  readonly errors: number
  /** The time from the submission of each call to the pair until its answer, in total. */
  readonly totalMs: number
  /** For each of `latencyBoundsMs`, the calls that took at most that long. */
  readonly latencyCounts: readonly number[]
}

/** The name of a table's limit in `ServiceLimits`. `answerBytes` is bounded by `replyBytes`. */
export type ServiceTable =
  | 'sessions'
  | 'replyBytes'
  | 'keys'
  | 'keyBytes'
  | 'events'
  | 'eventBytes'
  | 'effects'
  | 'effectBytes'
  | 'answerBytes'

/** A missing or wrong credential, too many wrong tokens, a reached limit, or a malformed request. */
export type RefusalReason = 'unauthorized' | 'throttled' | 'overloaded' | 'invalid'

/** One member's view of its service. Clients cannot add to any of its names. */
export interface ServiceStatus {
  /** Every command and query, also those that were never called. */
  readonly calls: readonly CallStatus[]
  readonly latencyBoundsMs: readonly number[]
  /** Whether it has a `listen` or `http` address. */
  readonly acceptsClients: boolean
  /** Connections of `hotpair/client`, of `maxClients`. A client connects to both members. */
  readonly clients: Usage
  /** Watches over HTTP, of `maxViewers`. */
  readonly viewers: Usage
  /** Bytes reserved for the bodies of HTTP requests. */
  readonly bodyBytes: Usage
  /** Subscriptions and watches that are reading from this member, including those of viewers. */
  readonly subscriptions: number
  /** Events sent since the member was opened, counted once for each subscription. */
  readonly eventsDelivered: number
  /** Connections and HTTP requests that were refused before they became calls. */
  readonly refused: Readonly<Record<RefusalReason, number>>
  /**
   * Calls that did not run under load, including those that clients have reported: `refused` after
   * `maxQueueMs`, or `dropped` because nobody would get the answer. Absent before 0.4.0.
   */
  readonly shed?: Readonly<Record<'refused' | 'dropped', number>>
  /** The replicated tables. They count as empty while this member has no state. */
  readonly tables: Readonly<Record<ServiceTable, Usage>>
  /** Undefined without the option `tls`. */
  readonly certificate: CertificateStatus | undefined
}
