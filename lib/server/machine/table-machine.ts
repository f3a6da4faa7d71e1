/** The tables of a service (docs/PROTOCOL.md#tables). Their snapshot has only a digest, and follows the rows. */

import { serialize } from 'node:v8'
import type { PlainApp } from '../../api/options.js'
import type { WaitingWork } from '../../api/program.js'
import { type IncomingPages, programOf, type TableProgram } from '../../api/program.js'
import { digestOf } from '../inspect/digest.js'
import type { LoggedFrame } from '../replica/frame-log.js'
import {
  deserializeSnapshot,
  digestMismatch,
  packMeta,
  type SnapshotMeta,
  snapshotRejected,
  unpackMeta,
} from '../replica/snapshot.js'
import type { Suspects, SuspectsOptions } from '../replica/suspects.js'
import type { TimerTable } from '../replica/timers.js'
import type {
  PageReceiver,
  ReceivedPages,
  ReceiverParts,
  SenderParts,
  TransferMethod,
} from '../transfer/method.js'
import { HeapMachine } from './heap-machine.js'
import { RowReceiver, RowSender } from './row-transfer.js'
import type { ProcessFrame } from './state-machine.js'
import {
  type OtherProgram,
  type PageLoader,
  type RestoredSnapshot,
  StateMachine,
  type StoredPages,
  type Traits,
} from './state-machine.js'
import { TableSuspects } from './suspect-handlers.js'

const traits: Traits = {
  replicates: 'outcomes',
  changesInput: false,
  userKey: 'state',
  isInSnapshot: false,
  hasIncrementalDigest: false,
  logsResults: false,
  storesBy: 'view',
}

export class TableMachine<State> extends StateMachine<State> {
  readonly #app: PlainApp<State>
  readonly #tables: TableProgram<State>

  constructor(app: PlainApp<State>, tables: TableProgram<State>) {
    super(app, traits)
    this.#app = app
    this.#tables = tables
  }

  init(): State {
    return this.#app.init()
  }

  override release(state: State): void {
    this.#tables.close(state)
  }

  override isReadableWhen(stage: 'closed' | 'released'): boolean {
    return stage === 'closed'
  }

  // Frames

  override apply(state: State, frame: LoggedFrame, process: ProcessFrame): void {
    this.#tables.replay(state, frame.outcome, () => process(frame))
  }

  override execute(state: State, frame: LoggedFrame, process: ProcessFrame): Uint8Array {
    return this.#tables.execute(state, () => process(frame))
  }

  override nextStep(state: State): Uint8Array | undefined {
    return this.#tables.nextStep(state)
  }

  override admits(state: State, work: WaitingWork): boolean {
    return this.#tables.admits(state, work)
  }

  override isPreparing(state: State): boolean {
    return this.#tables.isBuilding(state)
  }

  override needsPeersCode(state: State): boolean {
    return this.#tables.needsPeersCode(state)
  }

  override fitsPeer(state: State): boolean {
    return this.#tables.fitsPeer(state)
  }

  override onPeerNames(names: ReadonlySet<string> | undefined): void {
    this.#tables.peerNames = names
  }

  override createSuspects(options: Omit<SuspectsOptions, 'calls'>): Suspects {
    return new TableSuspects({ ...options, calls: programOf(this.app)?.calls })
  }

  // Snapshots

  override dataOf(state: State): unknown {
    return this.#tables.summary(state)
  }

  digest(state: State | undefined, timers: TimerTable): bigint {
    return digestOf([state && this.dataOf(state), timers.settings, timers.entries.length])
  }

  snapshot(meta: Omit<SnapshotMeta, 'digest'>, state: State | undefined): Uint8Array {
    return serialize(packMeta({ ...meta, digest: this.digest(state, meta.timers) }))
  }

  /** A `version` means that the snapshot is that of a service with `init`. */
  restore(
    snapshot: Uint8Array,
    check: (meta: SnapshotMeta) => void,
    pages: ReceivedPages<State> | undefined,
    { version }: OtherProgram = {},
  ): RestoredSnapshot<State> {
    if (version !== undefined) {
      const former = new HeapMachine(this.#app, { isMigrated: true })
      const { meta, state } = former.restore(snapshot, check, undefined)
      return { meta, state: this.#tables.migrate(state, version) }
    }
    const meta = unpackMeta(deserializeSnapshot(snapshot))
    check(meta)
    if (!pages || !('take' in pages)) throw snapshotRejected('its pages have not arrived')
    const verify = (state: State) => {
      if (this.digest(state, meta.timers) !== meta.digest) throw digestMismatch(meta)
    }
    return { meta, state: pages.take(verify) }
  }

  // Transfers and storage

  createSender({ snapshots, replica }: SenderParts<State>): TransferMethod {
    return new RowSender(
      snapshots,
      () => replica.current && this.#tables.capture(replica.current.state),
    )
  }

  override createReceiver(parts: ReceiverParts<State>): PageReceiver<State> {
    return new RowReceiver(() => this.#tables.receive(), parts)
  }

  override receivedBytes(state: State | undefined): number {
    return state === undefined ? 0 : this.#tables.memoryBytes(state)
  }

  override capturePages(state: State): StoredPages {
    return { before: [], pages: this.#tables.capture(state) }
  }

  /** The snapshot of a service with `init` has no pages. */
  override openLoader(): PageLoader<State> {
    let pages: IncomingPages<State> | undefined
    return {
      push: ({ bytes }) => {
        pages ??= this.#tables.receive()
        pages.push(bytes)
      },
      complete: (snapshot) => ({ snapshot, pages }),
      close: () => pages?.close(),
    }
  }
}
