/** Gives a member what it needs to run, copy and store a service with tables. */

import { PairError, reasonOf } from '../../api/errors.js'
import type { IncomingPages, StatePages, TableProgram, WaitingWork } from '../../api/program.js'
import { Codec } from '../../calls/codec.js'
import { readRequest, requestTypes } from '../../calls/messages.js'
import type { RowStore } from '../../ports/rows.js'
import { Database } from '../../tables/database.js'
import { HeapRowStore } from '../../tables/heap-store.js'
import { continueRecordings } from '../../tables/import-progress.js'
import { KeptWork } from '../../tables/kept.js'
import { Maintenance } from '../../tables/maintenance.js'
import type { RoomLimits } from '../../tables/room.js'
import { tablesOf } from '../../tables/table.js'
import { isOlderRelease, readsMessageQueue } from '../../tables/versions.js'
import { attempt } from '../../util/attempt.js'
import { isThenable } from '../../util/thenable.js'
import { sourceKindOf } from '../../wire/broker-input.js'
import type { ParsedService, ParsedTables } from '../definition.js'
import { type Bookkeeping, createBookkeeping, endOf } from '../replicated/bookkeeping.js'
import { StateClasses } from '../replicated/classes/state-classes.js'
import type { ServiceState } from '../replicated/handlers.js'
import { applyOutcome, malformedOutcome, Outcome } from '../replicated/outcome.js'
import { keptSourcePrefix } from '../replicated/table-state.js'
import { capturePages, PageLoader } from './pages.js'

export interface TableHost {
  openStore(): RowStore
  /** What the process may use. */
  memoryBytes(): number
  /** See `DatabaseOptions`. */
  readonly isDevelopment?: boolean
}

export const heapTableHost: TableHost = {
  openStore: () => new HeapRowStore(),
  memoryBytes: () => Infinity,
  isDevelopment: true,
}

/** The rest is for the store's overhead and reserve, what a snapshot keeps, and the heap. */
const defaultMemoryShare = 0.4
/** What a member takes without rows. */
const processBytes = 64 * 1_048_576
/** Of the rest, the store may take the first share, or up to the second under a high `tableBytes`. */
const storeShares = [0.65, 0.8] as const
const usualOverhead = 1.25

function roomOf(given: number | undefined, memoryLimit: number): Required<RoomLimits> {
  const tableBytes = given ?? Math.floor(defaultMemoryShare * memoryLimit)
  const available = Math.max(memoryLimit / 2, memoryLimit - processBytes)
  const [least, most] = [storeShares[0] * available, storeShares[1] * available]
  return { tableBytes, memoryBytes: Math.min(most, Math.max(least, usualOverhead * tableBytes)) }
}

const codec = new Codec()
/** The primary's own barrier runs a step of maintenance. */
const stepInput = codec.messages.encode([requestTypes.barrier]).slice()

type Root = Required<ServiceState<unknown>>

interface ProgramParts extends ParsedTables {
  readonly service: Pick<ParsedService<unknown>, 'limits'> & {
    readonly hooks: { readonly version?: string | undefined }
  }
  readonly code: string
  readonly host: TableHost
  /** Of the service's `migrate`. */
  readonly migrateDigest: string | undefined
}

export class ServiceTables implements TableProgram<Root> {
  readonly #parts: ProgramParts
  #peerNames: ReadonlySet<string> | undefined
  /** It outlasts the peer's names, so that a restart of that peer changes no format. */
  #hasOlderPeer = false
  #peerReadsQueue = true

  constructor(parts: ProgramParts) {
    this.#parts = parts
  }

  get peerNames(): ReadonlySet<string> | undefined {
    return this.#peerNames
  }

  set peerNames(names: ReadonlySet<string> | undefined) {
    this.#peerNames = names
    if (names === undefined) return
    this.#hasOlderPeer = isOlderRelease(names)
    this.#peerReadsQueue = readsMessageQueue(names)
  }

  init(): Root {
    return this.#rootOf(this.#parts.host.openStore(), createBookkeeping())
  }

  #rootOf(store: RowStore, bookkeeping: Bookkeeping): Root {
    const { schema, limits, service, code, host, migrateDigest: migrate } = this.#parts
    const { version = '' } = service.hooks
    const database = new Database(store, schema, {
      ...{ ...limits, ...roomOf(limits.tableBytes, host.memoryBytes()), code },
      openStore: () => host.openStore(),
      isDevelopment: host.isDevelopment,
      // Not a fault, because a released program may treat each fault as fatal.
      warn: (error) => process.emitWarning(Object.assign(error, { name: 'HotpairWarning' })),
    })
    const maintenance = new Maintenance(database, {
      ...{ limits: service.limits, version, migrate },
      peerNames: () => this.#peerNames,
      hasOlderPeer: () => this.#hasOlderPeer,
    })
    // A primary replaces the writer with its first frame.
    const formerWriter = database.catalog.writer
    const ignoresMigrate = () =>
      [formerWriter, database.catalog.writer].some(
        (writer) => writer && migrate && writer.version !== version && writer.migrate !== migrate,
      )
    const kept = new KeptWork(database)
    const rows = {
      database,
      maintenance,
      kept,
      keptTimers: new Map(),
      ignoresMigrate,
      isPeerAfter05: () => this.#peerReadsQueue,
      tailRoom: Infinity,
      outcome: undefined,
    }
    return { state: tablesOf(database), tables: bookkeeping, rows }
  }

  migrate(data: unknown, fromVersion: string): Root {
    const { service, host } = this.#parts
    const { tables: bookkeeping }: ServiceState<unknown> = Object(data)
    const root = this.#rootOf(host.openStore(), bookkeeping)
    const { database, maintenance } = root.rows
    try {
      const migrate: unknown = Reflect.get(service.hooks, 'migrate')
      if (!bookkeeping?.sessions) throw new Error('that version is not a service')
      if (typeof migrate !== 'function') throw new Error('define migrate(state, version, tables)')
      maintenance.step()
      database.begin('migration')
      database.handler = Object(migrate)
      const returned: unknown = new StateClasses(undefined).migrate(Object(data), (state) =>
        migrate.call(service.hooks, state, fromVersion, root.state),
      )
      database.end(true)
      if (returned === undefined || returned === root.state) return root
      // An unhandled rejection would end the process.
      if (isThenable(returned)) returned.then(undefined, () => {})
      throw new Error(
        'migrate must fill the tables in its third argument at once, and return nothing',
      )
    } catch (cause) {
      database.end(true)
      this.close(root)
      const text = `the state of version ${JSON.stringify(fromVersion)} cannot be moved into tables: ${reasonOf(cause)}`
      throw new PairError('ERR_HOTPAIR_MIGRATE', text, { cause })
    }
  }

  close({ rows }: Root): void {
    rows.database.close()
  }

  // Frames

  execute({ rows, tables: bookkeeping }: Root, process: () => void): Uint8Array {
    const last = bookkeeping.rules?.epoch
    const outcome = new Outcome()
    rows.outcome = outcome
    process()
    const to = bookkeeping.rules?.epoch
    if (to !== last && to !== undefined) {
      // A peer of release 0.5.0 may have been primary meanwhile without a frame.
      const from = rows.isPeerAfter05() ? last : undefined
      outcome.addChanges(continueRecordings(rows.database, { from, to }))
    }
    rows.outcome = undefined
    return outcome.encode()
  }

  replay({ rows }: Root, outcome: Uint8Array | undefined, process: () => void): void {
    if (outcome === undefined) throw malformedOutcome()
    const notes = applyOutcome(rows.database, outcome)
    rows.outcome = notes
    process()
    rows.outcome = undefined
    if (!notes.isUsedUp) throw malformedOutcome()
  }

  /** The input that must precede any other, if there is one. */
  urgentStep({ rows }: ServiceState<unknown>): Uint8Array | undefined {
    return rows?.maintenance.isUrgent ? stepInput : undefined
  }

  nextStep({ rows }: Root): Uint8Array | undefined {
    return rows.maintenance.hasWork ? stepInput : undefined
  }

  /** Timers and messages keep their order, so all wait if the tables would obstruct some. */
  admits({ rows }: Root, input: WaitingWork): boolean {
    const { maintenance, kept } = rows
    const { isOutdated } = maintenance
    if (input === 'timer') return !isOutdated && !maintenance.hasPendingIndex
    const { source = '', data } = input
    if (sourceKindOf(source) === 'sender')
      return !isOutdated || attempt(() => readRequest(codec, data))?.type !== 'result'
    if (source.startsWith(keptSourcePrefix)) return true
    return !isOutdated && !maintenance.hasPendingIndex && !kept.holdsAllMessages
  }

  isBuilding({ rows }: Root): boolean {
    return rows.maintenance.isBuilding
  }

  needsPeersCode({ rows }: Root): boolean {
    return rows.maintenance.needsPeersCode
  }

  fitsPeer({ rows }: Root): boolean {
    return !rows.maintenance.isRepairingForPeer
  }

  // Copies

  memoryBytes({ rows }: Root): number {
    return rows.database.store.memoryBytes
  }

  /** Snapshots hold a digest of this, so keep it as it is. */
  summary({ tables: bookkeeping, rows }: Root): unknown {
    const { sessions, replyBytes, keys, keyBytes, events, effects } = bookkeeping
    const { pending, waiting, answers } = effects ?? {}
    const sizes = [sessions, keys, pending, waiting, answers].map((map) => map?.size ?? 0)
    const counts = [
      ...sizes,
      replyBytes,
      keyBytes,
      events.topics.length,
      endOf(events),
      events.bytes,
    ]
    return { state: rows.database.store.digest(), counts }
  }

  capture({ tables: bookkeeping, rows }: Root): StatePages {
    return capturePages(bookkeeping, rows.database.store)
  }

  receive(): IncomingPages<Root> {
    const store = this.#parts.host.openStore()
    const loader = new PageLoader(store)
    let isTaken = false
    return {
      push: (page) => loader.push(page),
      take: (check) => {
        const root = this.#rootOf(store, loader.bookkeeping)
        check(root)
        isTaken = true
        return root
      },
      close: () => (isTaken ? undefined : store.close()),
    }
  }
}
