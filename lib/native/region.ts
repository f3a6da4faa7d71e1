/**
 * Implements `RegionPort` with the addon: memory that JavaScript writes in place and that a native
 * thread transfers over a side connection.
 *
 * With plain TCP the thread gets a duplicate of the descriptor, and no data passes through
 * JavaScript. Otherwise `SidePipe` relays it. The addon's notifications carry no data: the handler
 * reads the current phase, so a late notification from a cancelled transfer is harmless.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { RegionProgress } from '../api/status.js'
import type {
  IncomingTransfer,
  OutgoingTransfer,
  RegionBasis,
  RegionHandlers,
  RegionPort,
  SideStream,
} from '../ports/region.js'
import type { Binding, RegionFacts, RegionHandle, RegionOptions } from './binding.js'
import { callNative } from './failure.js'
import { loadBinding } from './load.js'
import { SidePipe } from './side-pipe.js'

export interface RegionSettings {
  /** 1 to 2^46, rounded up to a multiple of 64 KiB. */
  readonly bytes: number
  /** The secret 16-byte key of the digests, equal on both members. */
  readonly key: Uint8Array
  /** Finds modified pages with a shadow copy instead of write protection. Default false. */
  readonly isShadow?: boolean
}

interface Transfer {
  readonly type: 'sending' | 'receiving'
  readonly side: SideStream
  readonly handlers: RegionHandlers
  /** Undefined if the thread uses the connection directly. */
  pipe: SidePipe | undefined
  /** Its final handler was called, or it was cancelled. No callback follows. */
  hasEnded: boolean
  /** The final progress, saved when it ended. */
  progress: RegionProgress | undefined
}

/** A region whose digest key can be replaced. */
export interface KeyedRegion extends RegionPort {
  /** Replaces the 16-byte key and cancels any transfer. Does nothing if the key is the same. */
  rekey(key: Uint8Array): void
}

/**
 * Opens a zero-filled region. With the memory for transfers it takes twice `bytes`, or three times
 * with a shadow copy. All of it is touched, which takes about 0.5 s for 1 GiB.
 *
 * @throws NativeError `ERR_HOTPAIR_SHARED_MEMORY`, stating the total size required, if the memory
 * is not available, and `ERR_HOTPAIR_NATIVE` for other failures of the addon or the operating
 * system.
 */
export function openRegion({ bytes, key, isShadow = false }: RegionSettings): KeyedRegion {
  return new NativeRegion(loadBinding(), { bytes, key, isShadow })
}

class NativeRegion implements KeyedRegion {
  readonly #binding: Binding
  readonly #facts: RegionFacts
  readonly #handle: RegionHandle
  #transfer: Transfer | undefined
  #key: Uint8Array

  constructor(binding: Binding, options: RegionOptions) {
    this.#binding = binding
    this.#key = options.key
    this.#facts = binding.facts.region
    this.#handle = callNative(
      () => binding.openRegion(options, () => this.#onPhaseChange()),
      () => `cannot allocate ${options.bytes} bytes of shared state`,
    )
  }

  get buffer(): ArrayBuffer {
    return this.#handle.buffer
  }

  get way(): 'write-protection' | 'shadow' {
    return this.#handle.isWriteProtected ? 'write-protection' : 'shadow'
  }

  get refusal(): string | undefined {
    return this.#handle.refusal
  }

  get marked(): number | undefined {
    return this.#handle.marked()
  }

  digest(): bigint {
    return callNative(() => this.#handle.digest())
  }

  rekey(key: Uint8Array): void {
    if (Buffer.compare(this.#key, key) === 0) return
    if (this.#transfer) this.#cancel(this.#transfer)
    callNative(() => this.#handle.rekey(key))
    this.#key = key
  }

  mark(n: number): void {
    callNative(() => this.#handle.mark(n))
  }

  send(request: number, side: SideStream, handlers: RegionHandlers): OutgoingTransfer {
    const transfer = this.#begin('sending', side, handlers, (descriptor) => {
      this.#handle.send(request, descriptor)
    })
    return {
      finish: () => this.#finish(transfer),
      cancel: () => this.#cancel(transfer),
      progress: () => this.#progressOf(transfer),
    }
  }

  receive(
    request: number,
    side: SideStream,
    basis: RegionBasis,
    handlers: RegionHandlers,
  ): IncomingTransfer {
    const mark = basis.type === 'changed' ? basis.mark : 0
    const transfer = this.#begin('receiving', side, handlers, (descriptor) => {
      this.#handle.receive(request, descriptor, this.#wantedBy(basis), mark)
    })
    const arrived = () => this.#arrived(transfer)
    return {
      get arrived() {
        return arrived()
      },
      install: () => {
        if (this.#transfer !== transfer) throw new RangeError('the state transfer was cancelled')
        callNative(() => this.#handle.install())
        this.#cancel(transfer)
      },
      cancel: () => this.#cancel(transfer),
      progress: () => this.#progressOf(transfer),
    }
  }

  close(): void {
    if (this.#transfer) this.#cancel(this.#transfer)
    this.#handle.close()
  }

  #wantedBy(basis: RegionBasis): number {
    switch (basis.type) {
      case 'nothing':
        return this.#facts.wantAll
      case 'digests':
        return basis.withLive ? this.#facts.wantDifference : this.#facts.wantRest
      case 'changed':
        return this.#facts.wantChanged
    }
  }

  #begin(
    type: Transfer['type'],
    side: SideStream,
    handlers: RegionHandlers,
    start: (descriptor: number) => void,
  ): Transfer {
    if (this.#transfer) this.#cancel(this.#transfer)
    const transfer: Transfer = {
      type,
      side,
      handlers,
      pipe: undefined,
      hasEnded: false,
      progress: undefined,
    }
    this.#transfer = transfer
    try {
      if (side.descriptor !== undefined) start(side.descriptor)
      else transfer.pipe = new SidePipe(this.#binding, side, start)
    } catch (cause) {
      if (!(cause instanceof Error) || !('code' in cause) || cause.code === 'ERR_HOTPAIR_CLOSED') {
        this.#cancel(transfer)
        callNative(() => {
          throw cause
        })
      }
      // Like every transfer failure, this is reported asynchronously.
      queueMicrotask(() => this.#fail(transfer, cause))
    }
    return transfer
  }

  #onPhaseChange(): void {
    const phase = this.#handle.phase()
    const transfer = this.#transfer
    if (transfer === undefined || transfer.hasEnded) return
    if (phase === this.#facts.nearly) transfer.handlers.nearly?.()
    if (phase === this.#facts.failed) this.#fail(transfer, this.#handle.failure())
    if (phase === this.#facts.done) this.#done(transfer)
  }

  #done(transfer: Transfer): void {
    const digest = this.#handle.loadDigest()
    const report = (): void => {
      if (transfer.hasEnded) return
      this.#end(transfer)
      transfer.handlers.done(digest)
    }
    // The receiver waits until its last message is relayed. The sender closes the connection.
    if (transfer.type === 'receiving' && transfer.pipe) return transfer.pipe.whenFlushed(report)
    if (transfer.type === 'sending') this.#closeSide(transfer)
    report()
  }

  #arrived(transfer: Transfer): bigint | undefined {
    if (this.#transfer !== transfer || this.#handle.phase() !== this.#facts.done) return undefined
    return this.#handle.loadDigest()
  }

  #fail(transfer: Transfer, cause: unknown): void {
    if (transfer.hasEnded) return
    this.#end(transfer)
    this.#closeSide(transfer)
    const message = `shared state transfer failed: ${reasonOf(cause)}`
    transfer.handlers.failed(new PairError('ERR_HOTPAIR_LOAD', message, { cause }))
  }

  #finish(transfer: Transfer): 'taken' | 'not-yet' | 'too-much' {
    if (this.#transfer !== transfer || transfer.hasEnded) return 'not-yet'
    const status = this.#handle.finish()
    if (status === this.#facts.taken) return 'taken'
    return status === this.#facts.tooMuch ? 'too-much' : 'not-yet'
  }

  #cancel(transfer: Transfer): void {
    this.#end(transfer)
    this.#closeSide(transfer)
    if (this.#transfer !== transfer) return
    this.#transfer = undefined
    this.#handle.cancel()
  }

  #end(transfer: Transfer): void {
    transfer.progress ??= this.#progressOf(transfer)
    transfer.hasEnded = true
  }

  #closeSide(transfer: Transfer): void {
    transfer.pipe?.close()
    transfer.side.close()
  }

  #progressOf(transfer: Transfer): RegionProgress {
    if (transfer.progress) return transfer.progress
    const { rounds, bytes, bytesPerSecond, writtenPermille, holdNs } = this.#handle.progress()
    return { rounds, bytes, bytesPerSecond, writtenPermille, holdNs }
  }
}
