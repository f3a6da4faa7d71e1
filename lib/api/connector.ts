/** The contract between a member and the connector of a broker. Types only. */

import type { MemberId } from '../util/branded.js'
import type { PairError } from './errors.js'
import type { Output } from './output.js'

/**
 * The option `connector`: the result of `nats()` or `mqtt()` (docs/BROKERS.md). Its properties are
 * for hotpair's own use and may change.
 */
export interface Connector {
  readonly broker: 'nats' | 'mqtt'
  readonly hasInput: boolean
  /** Whether it takes the place of `app.deliver`. */
  readonly hasOutput: boolean
  /** Whether it may be given several outputs at once, all of which are repeated after a failure. */
  readonly takesBatches?: boolean
  create(host: ConnectorHost): OpenConnector
}

/** One member's connector. */
export interface OpenConnector {
  /** Called before the member opens. Rejects for a mistake, but not if the broker is away. */
  open(): Promise<void>
  /** Called after each change of the member's role, and when it begins to close. */
  onRole(): void
  /** Takes consecutive outputs of one channel. */
  deliver(outputs: readonly Output[], context: { readonly signal: AbortSignal }): Promise<void>
  /** Idempotent. */
  close(): Promise<void>
}

/** What a connector needs from its member. */
export interface ConnectorHost {
  readonly pair: string
  readonly member: MemberId
  readonly inputBytes: number
  /** Undefined in any other role, and once the member is closing. */
  role(): 'primary' | 'standby' | undefined
  /**
   * Whether the gate is open. Ask in the same turn as each write that only a primary may make: after
   * a freeze, `role()` and the signal of a delivery learn of a takeover too late.
   */
  maySend(): boolean
  /** Like `Member.receive`. Exactly one method of `answer` is called, possibly at once. */
  receive(
    input: { readonly data: Uint8Array; readonly source: string; readonly seq: number },
    answer: { resolve(): void; reject(error: Error): void },
  ): void
  position(source: string): number | undefined
  /** When the broker stored the message at that position, in microseconds, if that is known. */
  brokerTime(source: string): number | undefined
  /** The names of all stream sources in the state. */
  streamSources(): readonly string[]
  /** Whether the state remembers any single message. */
  hasMessages(): boolean
  /** False only if the input at `seq` is the first or last of `source` and is known to have other data. */
  matches(source: string, seq: number, data: Uint8Array): boolean
  /** The history in which `init()` made the state. */
  origin(): string
  /** How many outputs of `channel` this state sent before its current numbering began. */
  formerOutputs(channel: string): number
  /**
   * Sets or clears the lasting problem of one part of the connector. A new one is also a fault. Both
   * members run the parts `connection` and `input`, so a primary steps down if they fail only for it.
   */
  setProblem(part: string, error: PairError | undefined): void
  report(error: PairError): void
}
