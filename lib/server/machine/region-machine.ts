/** A shared state in a memory region. Its snapshot has only a digest, and its pages travel separately. */

import { serialize } from 'node:v8'
import { PairError } from '../../api/errors.js'
import type { SharedApp } from '../../api/options.js'
import type { SharedStatus } from '../../api/status.js'
import type { RegionPort } from '../../ports/region.js'
import { Hash64 } from '../../util/hash64.js'
import { partBytes } from '../../wire/limits.js'
import type { StorageEntry } from '../../wire/storage-entries.js'
import { digestOf } from '../inspect/digest.js'
import {
  deserializeSnapshot,
  digestMismatch,
  formatError,
  packMeta,
  partsOf,
  type SnapshotMeta,
  type SnapshotVersion,
  snapshotRejected,
  unpackMeta,
} from '../replica/snapshot.js'
import type { TimerTable } from '../replica/timers.js'
import type {
  PageReceiver,
  ReceivedPages,
  ReceiverParts,
  SenderParts,
  TransferMethod,
} from '../transfer/method.js'
import { RegionReceiver, RegionSender, sealSnapshot } from './region-transfer.js'
import {
  callInit,
  type PageLoader,
  type RestoredSnapshot,
  StateMachine,
  type StoredPages,
  type Traits,
} from './state-machine.js'

const traits: Traits = {
  replicates: 'inputs',
  changesInput: true,
  userKey: undefined,
  isInSnapshot: false,
  hasIncrementalDigest: true,
  logsResults: false,
  storesBy: 'copy',
}

/** A mark is a nonzero 48-bit number. If two marks collide, the full digest exposes it. */
const markCount = 2n ** 48n - 1n

const regionPageBytes = 65_536
const zeros = new Uint8Array(partBytes)

/** The checksums of the file stand in for the digest of the pages. */
const storedPages = { arrived: 0n, install: () => {} }

/** A member has a whole region. A replay transfers nothing, and needs only its memory. */
export type StateMemory = RegionPort | Pick<RegionPort, 'buffer' | 'digest' | 'mark'>

export class RegionMachine<State> extends StateMachine<State> {
  readonly #app: SharedApp<State>
  readonly #region: StateMemory
  readonly #state: State
  readonly #canonicalise: () => void
  #isZeroed = true

  constructor(app: SharedApp<State>, region: StateMemory) {
    super(app, traits)
    const { state, canonicalise } = app.state.open(region.buffer)
    this.#app = app
    this.#region = region
    this.#state = state
    this.#canonicalise = canonicalise
  }

  init(): State {
    if (!this.#isZeroed) this.clearPages()
    this.#isZeroed = false
    const returned: unknown = callInit(() => this.#app.init?.(this.#state))
    if (returned === undefined) return this.#state
    throw new PairError(
      'ERR_HOTPAIR_STATE',
      'init() of a shared state must return nothing; fill in the state that is passed to it',
    )
  }

  get #port(): RegionPort {
    if ('send' in this.#region) return this.#region
    throw new PairError('ERR_HOTPAIR_INVARIANT', 'a replay has no region')
  }

  override close(): void {
    this.#port.close()
  }

  override isReadableWhen(): boolean {
    return false
  }

  digest(_state: State | undefined, timers: TimerTable): bigint {
    this.#canonicalise()
    return digestOf([this.#region.digest(), timers])
  }

  override mark(point: unknown): void {
    this.#region.mark(Number(digestOf(point) % markCount) + 1)
  }

  snapshot(
    meta: Omit<SnapshotMeta, 'digest'>,
    _state: unknown,
    maxVersion?: SnapshotVersion,
  ): Uint8Array {
    return serialize(packMeta({ ...meta, digest: digestOf([meta.timers]) }, maxVersion))
  }

  restore(
    snapshot: Uint8Array,
    check: (meta: SnapshotMeta) => void,
    received: ReceivedPages | undefined,
  ): RestoredSnapshot<State> {
    const pages = received && 'arrived' in received ? received : undefined
    const [packed, digest] = partsOf(snapshot)
    if (!(packed instanceof Uint8Array) || typeof digest !== 'bigint') throw formatError()
    const meta = unpackMeta(deserializeSnapshot(packed))
    check(meta)
    if (digestOf([meta.timers]) !== meta.digest) throw digestMismatch(meta)
    if (pages?.arrived !== digest) {
      const what = pages?.arrived === undefined ? 'have not arrived' : 'do not match its digest'
      throw snapshotRejected(`its pages ${what}`)
    }
    pages.install()
    this.#isZeroed = false
    return { meta, state: this.#state }
  }

  // Transfers

  createSender(parts: SenderParts<State>): TransferMethod {
    return new RegionSender({ ...parts, region: this.#port })
  }

  override createReceiver(parts: ReceiverParts<State>): PageReceiver<State> {
    return new RegionReceiver(this.#port, parts)
  }

  /** The region stages its pages by itself, and cannot be dropped to make room. */
  override receivedBytes(): number {
    return 0
  }

  override status(load: SharedStatus['load']): SharedStatus {
    const { buffer, way, refusal } = this.#port
    return { bytes: buffer.byteLength, way, refusal, load }
  }

  // Storage

  override copyBytes(): number {
    return this.#region.buffer.byteLength
  }

  override capturePages(): StoredPages {
    return { before: [...pagesOf(this.#region.buffer)] }
  }

  override openLoader(): PageLoader<State> {
    return {
      push: (entry) => {
        if (entry.type === 'pages')
          new Uint8Array(this.#region.buffer).set(entry.bytes, entry.offset)
      },
      complete: (snapshot) => ({
        snapshot: sealSnapshot(snapshot, storedPages.arrived),
        pages: storedPages,
      }),
      close: () => {},
    }
  }

  /** A snapshot omits the pages that are zero. */
  override clearPages(): void {
    new Uint8Array(this.#region.buffer).fill(0)
  }
}

function* pagesOf(region: ArrayBuffer): Generator<StorageEntry> {
  for (let offset = 0; offset < region.byteLength; offset += partBytes) {
    const bytes = new Uint8Array(region, offset, Math.min(partBytes, region.byteLength - offset))
    if (Buffer.compare(bytes, zeros.subarray(0, bytes.length)) === 0) continue
    yield { type: 'pages', offset, bytes: bytes.slice() }
  }
}

/** Zero-filled memory for a shared state, in place of the addon's region. */
export function allocateMemory(bytes: number): StateMemory {
  // A stored snapshot holds all of a member's region, which is a whole number of pages.
  const buffer = new ArrayBuffer(Math.ceil(bytes / regionPageBytes) * regionPageBytes)
  return {
    buffer,
    digest() {
      const hash = new Hash64()
      hash.bytes(new Uint8Array(buffer))
      return hash.digest()
    },
    mark: () => {},
  }
}
