/**
 * A load on its way in: asked for by number, put together beside the state that is there.
 *
 * A load is taken only if it answers the newest ask. One that nobody asked for would overwrite what
 * rules here; one that answers an earlier ask comes before words of a pairing that the later ask
 * has ended. Nothing is installed here, and what is given up leaves nothing behind.
 */

import { asPairError, PairError } from '../../api/errors.js'
import type { RegionProgress } from '../../api/status.js'
import type { ChunkReader, SnapshotPort } from '../../ports/outbox.js'
import type { PeerLink } from '../../ports/peer.js'
import type { RegionArrival, RegionBasis, RegionPort, SideStream } from '../../ports/region.js'
import type { Epoch, HistoryId } from '../../util/branded.js'
import type { BeginLoadMessage, Message } from '../../wire/message.js'
import type { Replica } from '../replica/replica.js'

/** What a load is put together from. */
export interface LoadParts {
  readonly snapshot: SnapshotPort
  /** Of a shared state. */
  readonly pages?: PageReceiver | undefined
}

export interface LoadHeader {
  /** The question that it answers. */
  readonly ask: number
  readonly epoch: Epoch
  readonly history: HistoryId
  readonly frameNo: number
  readonly imageBytes: number
}

/** A load that is whole. */
export interface Load {
  readonly header: LoadHeader
  readonly image: Uint8Array
}

export class SnapshotStaging {
  readonly #parts: LoadParts
  readonly #mostBytes: number
  #asked = 0
  /** The ask whose load has not begun. */
  #awaited: number | undefined
  #load: { readonly reader: ChunkReader; readonly header: LoadHeader } | undefined

  constructor(parts: LoadParts, mostBytes: number) {
    this.#parts = parts
    this.#mostBytes = mostBytes
  }

  /** Pages come beside the link, and end with it. */
  detach(): void {
    this.#parts.pages?.giveUp()
  }

  /** A load is asked for: the number of the ask. What was under way is given up. */
  ask(): number {
    this.giveUp()
    this.#asked += 1
    this.#awaited = this.#asked
    return this.#asked
  }

  giveUp(): void {
    this.#parts.pages?.giveUp()
    this.#drop()
  }

  /** The number of the newest ask. */
  get newest(): number {
    return this.#asked
  }

  /**
   * Takes the next part of a load, and has the load installed when it is whole: returns its header
   * then, or what is wrong with it.
   */
  take(
    message: Extract<Message, { type: 'begin-pages' | 'begin-load' | 'chunk' }>,
    link: PeerLink | undefined,
    install: (image: Uint8Array, header: LoadHeader) => void,
  ): LoadHeader | PairError | undefined {
    if (message.type === 'begin-pages') return this.#beginPages(message.ask, link)
    try {
      const load = message.type === 'chunk' ? this.#put(message.bytes) : this.#begin(message)
      if (load !== undefined) install(load.image, load.header)
      return load?.header
    } catch (cause) {
      return asPairError(cause, 'ERR_HOTPAIR_LOAD')
    }
  }

  #beginPages(ask: number, link: PeerLink | undefined): undefined {
    if (ask !== this.#awaited || link === undefined) return
    this.#parts.pages?.begin(ask, link)
  }

  #drop(): void {
    this.#awaited = undefined
    this.#load?.reader.close()
    this.#load = undefined
  }

  /** Begins the load that was asked for, and no other. Throws when it cannot be staged. */
  #begin(message: BeginLoadMessage): undefined {
    if (message.ask !== this.#awaited) return
    this.#drop()
    const { ask, epoch, history, frameNo, imageBytes } = message
    if (imageBytes > this.#mostBytes) {
      const text = `a load of ${imageBytes} bytes is above the bound of ${this.#mostBytes} (limits.stateBytes)`
      throw new PairError('ERR_HOTPAIR_LOAD', text, { cause: new RangeError(text) })
    }
    const header: LoadHeader = { ask, epoch, history, frameNo, imageBytes }
    this.#load = { reader: this.#parts.snapshot.stage(imageBytes), header }
  }

  /**
   * Takes a chunk; returns the load when it was the last that was missing. Throws when it is
   * corrupt. Chunks of a load that was given up are still on their way and are passed over.
   */
  #put(chunk: Uint8Array): Load | undefined {
    const load = this.#load
    const verdict = load?.reader.put(chunk)
    if (load === undefined || verdict === 'ok') return undefined
    if (verdict !== 'complete') {
      throw new PairError('ERR_HOTPAIR_LOAD', `a chunk of the load is ${verdict}`)
    }
    return { header: load.header, image: load.reader.take() }
  }
}

/* MERGED pages-in.ts:
 * The pages of a shared state on their way in, beside the region in use: they arrive before the
 * load that speaks of them, on a side connection of its number.
 *
 * One at a time. What is given up leaves the region in use as it was; pages that came whole are
 * kept where the next load may need them.
 */

export interface PageReceiverOwner {
  /** What this member holds already. */
  basis(): RegionBasis
  /** They will not arrive. */
  failed(error: PairError): void
  /** The side connection did not come up. */
  unreachable(reason: string): void
}

export class PageReceiver {
  readonly #region: RegionPort
  readonly #owner: PageReceiverOwner
  #ask: number | undefined
  #takeBack: () => void = () => {}
  #arrival: RegionArrival | undefined

  constructor(region: RegionPort, owner: PageReceiverOwner) {
    this.#region = region
    this.#owner = owner
  }

  get progress(): RegionProgress | undefined {
    return this.#arrival?.progress()
  }

  /** The pages of the load `ask` come over a connection beside `link`. */
  begin(ask: number, link: PeerLink): void {
    this.giveUp()
    this.#ask = ask
    this.#takeBack = link.openSide({
      ask,
      end: 'receiver',
      opened: (side) => this.#receive(ask, side),
      failed: (reason) => this.#owner.unreachable(reason),
    })
  }

  /** What has come for the load `ask`. */
  of(ask: number): RegionArrival | undefined {
    return ask === this.#ask ? this.#arrival : undefined
  }

  /** Nothing more comes of it. Idempotent. */
  giveUp(): void {
    this.#ask = undefined
    this.#takeBack()
    this.#takeBack = () => {}
    this.#arrival?.cancel()
    this.#arrival = undefined
  }

  #receive(ask: number, side: SideStream): void {
    this.#arrival = this.#region.receive(ask, side, this.#owner.basis(), {
      // Looked at when the load itself has come, which is later.
      done: () => {},
      failed: (error) => this.#owner.failed(error),
    })
  }
}

/* MERGED arriving.ts:
 * What a member that loads a shared state holds of it already, so that only the rest has to come.
 *
 * Who was cut off holds the state of a moment at which both were equal, but for what either has
 * changed since; who is not sure of that compares digests, page by page; who holds nothing keeps
 * what came of loads that broke off. A basis that was of no use is not tried twice.
 */

export class Arriving<State> {
  readonly pages: PageReceiver
  readonly #region: RegionPort
  readonly #replica: Replica<State>
  /** Loads that failed since one was put in place. */
  #failures = 0

  constructor(region: RegionPort, replica: Replica<State>, failed: (error: PairError) => void) {
    this.#region = region
    this.#replica = replica
    const fail = (error: PairError) => {
      this.failed()
      failed(error)
    }
    this.pages = new PageReceiver(region, {
      basis: () => this.#basis(),
      failed: fail,
      unreachable: (reason) => fail(new PairError('ERR_HOTPAIR_LOAD', reason)),
    })
  }

  failed(): void {
    this.#failures += 1
  }

  installed(): void {
    this.#failures = 0
  }

  #basis(): RegionBasis {
    const mark = this.#region.marked
    const isHeld = this.#replica.held !== undefined
    if (isHeld && mark !== undefined && this.#failures === 0) return { type: 'changed', mark }
    // Whatever goes wrong with what is held, at some time all of it comes anew.
    if (this.#failures % 4 === 3) return { type: 'nothing' }
    return { type: 'digests', withLive: isHeld }
  }
}
