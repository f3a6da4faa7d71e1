/**
 * The witness server: a minimal arbiter that stores one record file per pair, and its log tail if it has one.
 *
 * It accepts connections, authenticates them and passes their requests to the pair's
 * `RecordKeeper`. It makes no role decisions. A connection can access only the pair whose key it
 * used, and all queues and timeouts are bounded. Signals and the process belong to
 * `cli/commands/witness.ts`.
 */

import { createServer, type Server, type Socket } from 'node:net'
import type { OverwritingFiles } from '../../files/write-ahead-file.js'
import type { ClockPort } from '../../ports/clock.js'
import { positionOf } from '../../util/claim-id.js'
import { type Address, boundAddress, formatAddress, listen } from '../../util/net.js'
import type { Refusal } from '../../wire/hello.js'
import { type ArbiterRecord, decodeRecord } from '../../wire/record.js'
import { Admission } from './admission.js'
import { RecordKeeper } from './record-keeper.js'
import { Session, type SessionHost } from './session.js'
import type { TailPlace } from './tail-files.js'
import { defaultTailBytes, TailKeeper } from './tail-keeper.js'
import { PairKeys } from './tls.js'

/** Connections still in their handshake. As on the data port, one more evicts the oldest. */
const maxHandshakes = 8

/** Leaves room for a member's own connection, a dead one not yet detected, and an operator's. */
const maxSessionsPerMember = 4

export interface WitnessPair {
  readonly name: string
  /** The pair's secret, or two during a rotation. May be empty only on loopback. */
  readonly secrets: readonly string[]
  /** The quota of its log tail. */
  readonly tailBytes?: number
}

interface WitnessOptions {
  readonly clock: ClockPort
  readonly files: OverwritingFiles
  /** Holds the record files. It must exist and be locked by this process. */
  readonly folder: string
  /** For the log tails in the same folder. Without it, members with two copies are refused. */
  readonly tails?: Omit<TailPlace, 'folder'>
  readonly pairs: readonly WitnessPair[]
  readonly onEvent: (event: WitnessEvent) => void
}

/** Printed as JSON log lines, so the keys and `type` values are public. */
export type WitnessEvent =
  | { readonly type: 'record'; readonly pair: string; readonly record: ArbiterRecord }
  | {
      readonly type: 'member'
      readonly pair: string
      readonly member: 'a' | 'b'
      readonly address: string
      readonly isConnected: boolean
    }
  | ({ readonly type: 'refused'; readonly address: string } & Refusal)
  | { readonly type: 'unwritable'; readonly pair: string; readonly message: string }
  | { readonly type: 'damaged'; readonly pair: string; readonly message: string }
  /** The pair's file could not be loaded at startup. Its requests fail until that is fixed. */
  | ({ readonly type: 'unreadable'; readonly pair: string } & Refusal)

interface ServedPair {
  readonly keeper: RecordKeeper
  /** Oldest first. */
  readonly sessions: Set<Session>
}

export class Witness implements SessionHost {
  readonly clock: ClockPort
  readonly keys: PairKeys | undefined
  readonly #emit: (event: WitnessEvent) => void
  readonly #pairs = new Map<string, ServedPair>()
  readonly #admission: Admission
  readonly #servers: Server[] = []
  /** Sessions still in their handshake, oldest first. */
  readonly #handshaking = new Set<Session>()
  /** The pair of each admitted session. */
  readonly #pairOf = new Map<Session, string>()
  #isClosed = false

  constructor(options: WitnessOptions) {
    const { clock, pairs, folder, tails } = options
    this.clock = clock
    this.#emit = options.onEvent
    this.#admission = new Admission(clock)
    const keys = new PairKeys()
    for (const { name, secrets, tailBytes: quotaBytes = defaultTailBytes } of pairs) {
      const keeper = new RecordKeeper(options, name, (record) => this.#onRecordChange(name, record))
      keeper.onUnwritable = (message) => this.#emit({ type: 'unwritable', pair: name, message })
      keeper.onDamage = (message) => this.#emit({ type: 'damaged', pair: name, message })
      const { onDamage } = keeper
      keeper.tail =
        tails && new TailKeeper({ ...tails, folder, clock, pair: name, quotaBytes, onDamage })
      this.#pairs.set(name, { keeper, sessions: new Set() })
      keys.add(name, secrets)
    }
    this.keys = pairs.some(({ secrets }) => secrets.length > 0) ? keys : undefined
  }

  /** The bound addresses, with the actual port where port 0 was requested. */
  get addresses(): Address[] {
    return this.#servers.flatMap((server) => boundAddress(server) ?? [])
  }

  /** Whether it listens. A failing disk does not count, because only a member's request retries it. */
  get isServing(): boolean {
    return !this.#isClosed && this.addresses.length > 0
  }

  get connectionCount(): number {
    return this.#pairOf.size
  }

  /** Loads every pair's file, then listens. Call `close` if it rejects. */
  async open(addresses: readonly Address[]): Promise<void> {
    for (const [pair, { keeper }] of this.#pairs) {
      await keeper.read().catch(({ code, message }: Refusal) => {
        this.#emit({ type: 'unreadable', pair, code, message })
      })
    }
    for (const address of addresses) await this.#listen(address)
  }

  /** Disconnects all clients and waits for pending writes. Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true
    const closing = this.#servers.map((server) => new Promise((done) => server.close(done)))
    for (const session of [...this.#handshaking, ...this.#pairOf.keys()]) session.close()
    await Promise.all(
      [...this.#pairs.values()].map(({ keeper }) => keeper.idle().then(() => keeper.tail?.close())),
    )
    await Promise.all(closing)
  }

  keeperOf(pair: string): RecordKeeper | undefined {
    return this.#pairs.get(pair)?.keeper
  }

  peersOf(session: Session): readonly Session[] {
    const sessions = this.#pairs.get(this.#pairOf.get(session) ?? '')?.sessions ?? []
    return [...sessions].filter(({ member }) => member !== session.member)
  }

  admitted(session: Session, pair: string): void {
    this.#handshaking.delete(session)
    const { sessions } = this.#pairs.get(pair) ?? { sessions: new Set<Session>() }
    const sameMember = [...sessions].filter(({ member }) => member === session.member)
    if (sameMember.length >= maxSessionsPerMember) sameMember[0]?.close()
    sessions.add(session)
    this.#pairOf.set(session, pair)
    this.#emitMember(session, pair, true)
  }

  ended(session: Session, reason: Refusal | undefined): void {
    this.#handshaking.delete(session)
    const pair = this.#pairOf.get(session)
    if (pair !== undefined) {
      this.#pairOf.delete(session)
      this.#pairs.get(pair)?.sessions.delete(session)
      this.#emitMember(session, pair, false)
    }
    if (reason !== undefined) {
      this.#emit({ type: 'refused', address: session.address, ...reason })
    }
  }

  #emitMember(session: Session, pair: string, isConnected: boolean): void {
    const { member, address } = session
    if (member !== undefined) this.#emit({ type: 'member', pair, member, address, isConnected })
  }

  #onRecordChange(pair: string, bytes: Uint8Array): void {
    for (const session of this.#pairs.get(pair)?.sessions ?? []) session.sendChange(bytes)
    const record = decodeRecord(bytes)
    // A primary raises its position every second, and changes nothing else with it.
    if (record && positionOf(record.claim) === 0) this.#emit({ type: 'record', pair, record })
  }

  #listen(address: Address): Promise<void> {
    const server = createServer((socket) => this.#accept(socket))
    this.#servers.push(server)
    return listen(server, address, `the witness's address ${formatAddress(address)}`)
  }

  #accept(socket: Socket): void {
    const address = socket.remoteAddress
    if (this.#isClosed || address === undefined || !this.#admission.admits(address)) {
      socket.on('error', () => {}).destroy()
      return
    }
    const [oldest] = this.#handshaking
    if (oldest !== undefined && this.#handshaking.size >= maxHandshakes) oldest.close()
    this.#handshaking.add(new Session(socket, this))
  }
}
