/** What `status().service` reports (docs/HTTP.md#metrics-of-a-service). Types only. */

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

/** An index that the stored table has, or that this member's code declares. */
export interface IndexStatus {
  readonly name: string
  readonly fields: readonly string[]
  readonly isUnique: boolean
  /** False while it is built, or while a rewrite changes its entries. */
  readonly isReady: boolean
  /** Rows from before `unique` have the same values. */
  readonly hasDuplicates: boolean
}

/** A table that the state has, or that this member's code declares. */
export interface TableStatus {
  readonly name: string
  readonly rows: number
  /** Of the stored table. */
  readonly version: number
  /** In this member's code; undefined if that lacks the table. */
  readonly declaredVersion: number | undefined
  /** Some rows have yet to be rewritten to `version`. */
  readonly isRewriting: boolean
  /** The rows for which `migrate` has failed in the last rewrite. */
  readonly failedRows: number
  readonly indexes: readonly IndexStatus[]
}

/** Rows that have the same problem in a rehearsal. */
export interface RehearsalFinding {
  /** Absent for `size`, which concerns all tables. */
  readonly table?: string
  /** `index`: an indexed field holds no valid key. Later releases may add kinds. */
  readonly kind: 'migrate' | 'schema' | 'index' | 'duplicate' | 'size'
  /** False for a warning. */
  readonly isFailure: boolean
  readonly rows: number
  /** Those of the first five rows, as text. */
  readonly keys: readonly string[]
  /** About the first row. */
  readonly message: string
}

/** How this member's changed declarations fare on its rows (docs/TABLES.md#the-rehearsal). */
export interface RehearsalStatus {
  /** It is `failed` from the first failure on, until an operator has `accepted` that. */
  readonly state: 'running' | 'passed' | 'failed' | 'accepted'
  /** Every row has been tried. */
  readonly isComplete: boolean
  /** Those tried so far. */
  readonly rows: number
  /** An estimate of `DatabaseStatus.bytes` after the change. */
  readonly bytes: Usage
  /** The failures first. */
  readonly findings: readonly RehearsalFinding[]
}

/** One member's copy of the `tables` of a service. */
export interface DatabaseStatus {
  /** All keys, rows and index entries, of `limits.tableBytes`. */
  readonly bytes: Usage
  /** The memory that they take, with what a running snapshot keeps. */
  readonly memoryBytes: number
  readonly tables: readonly TableStatus[]
  /** Present if this member's declarations differ from those that the tables have, or had. */
  readonly rehearsal?: RehearsalStatus
}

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
  /** Subscriptions, watches and live queries that read from this member, including those of viewers. */
  readonly subscriptions: number
  /** How long the oldest due live query has waited for its run. Absent without `strict` or tables, and before 0.5.0. */
  readonly liveLagMs?: number
  /** Events sent since the member was opened, counted once for each subscription. */
  readonly eventsDelivered: number
  /** Connections and HTTP requests that were refused before they became calls. */
  readonly refused: Readonly<Record<RefusalReason, number>>
  /**
   * Calls that did not run under load, including those that clients have reported: `refused` after
   * `maxQueueMs`, or `dropped` because nobody would get the answer. Absent before 0.4.0.
   */
  readonly shed?: Readonly<Record<'refused' | 'dropped', number>>
  /** The replicated sessions, keys, events and effects. They count as empty while this member has no state. */
  readonly tables: Readonly<Record<ServiceTable, Usage>>
  /** Present if the service declares `tables`, and this member has a state. */
  readonly database?: DatabaseStatus
  /** Undefined without the option `tls`. */
  readonly certificate: CertificateStatus | undefined
}
