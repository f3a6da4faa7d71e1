/**
 * Detects, from the receiver's side, that both members' gates were open at once.
 *
 * After a takeover, an output of an older epoch may still arrive, because it was in flight or its
 * `deliver` had begun. The new primary must have known of it: either its number is below the first
 * of the new epoch, so it was confirmed, or the takeover listed it as in doubt. Any other late
 * output, and any whose bytes differ from the stream's, came from a member that was no longer
 * allowed to send.
 *
 * A new epoch of the same member does not count as a second sender.
 */

import type { Envelope } from 'hotpair/receiver'

interface EpochInfo {
  readonly epoch: number
  /** The first number that this epoch sends, by channel. */
  readonly firsts: Map<string, number>
  /** The outputs that its takeover listed as in doubt, as `channel number`. */
  readonly inDoubt: Set<string>
}

/** An output that arrived after one of a newer epoch. */
interface LateOutput {
  readonly epoch: number
  readonly channel: string
  readonly number: number
  readonly digest: number
}

/** The number of digests kept: far more than can be in flight. */
const maxDigests = 16_384
/** The number of epochs kept. Late outputs are checked only against these. */
const maxEpochs = 64

export class GateCheck {
  /** Descriptions of outputs that should not have been sent. */
  readonly offences: string[] = []
  readonly #epochs = new Map<number, EpochInfo>()
  /** The digests of delivered outputs, by `channel number`. */
  readonly #digests = new Map<string, number>()
  #late: LateOutput[] = []
  #highest = 0

  /** Records a takeover that a member reported. */
  onTakeover(epoch: number, inDoubt: readonly { channel: string; number: number }[]): void {
    const info = this.#epochInfo(epoch)
    for (const { channel, number } of inDoubt) info.inDoubt.add(`${channel} ${number}`)
  }

  /** Records an envelope. `isNew` means that it passed deduplication. */
  onArrival(envelope: Envelope, isNew: boolean): void {
    const { epoch, channel, number, digest, firstOfEpoch } = envelope
    if (isNew) this.#remember(`${channel} ${number}`, digest)
    const { firsts } = this.#epochInfo(epoch)
    if (!firsts.has(channel)) firsts.set(channel, firstOfEpoch)
    if (epoch < this.#highest) this.#late.push({ epoch, channel, number, digest })
    this.#highest = Math.max(this.#highest, epoch)
  }

  /**
   * Checks the late outputs. Call it once all takeovers so far have been reported. `isExcused`
   * discards them instead: without an arbiter, a partition can have two senders.
   */
  checkLateOutputs(isExcused = false): void {
    for (const late of isExcused ? [] : this.#late) this.#check(late)
    this.#late = []
  }

  #check({ epoch, channel, number, digest }: LateOutput): void {
    const expected = this.#digests.get(`${channel} ${number}`)
    if (expected !== undefined && expected !== digest) {
      this.offences.push(`${channel} ${number} of epoch ${epoch} has different bytes`)
      return
    }
    for (const info of this.#epochs.values()) {
      const isPeer = info.epoch % 2 !== epoch % 2
      const first = info.firsts.get(channel)
      if (info.epoch <= epoch || !isPeer || first === undefined || number < first) continue
      if (info.inDoubt.has(`${channel} ${number}`)) continue
      const text = `${channel} ${number} of epoch ${epoch} arrived after epoch ${info.epoch}`
      this.offences.push(`${text} began and was neither confirmed nor in doubt`)
      return
    }
  }

  #remember(output: string, digest: number): void {
    this.#digests.set(output, digest)
    const [oldest = output] = this.#digests.keys()
    if (this.#digests.size > maxDigests) this.#digests.delete(oldest)
  }

  #epochInfo(epoch: number): EpochInfo {
    const known = this.#epochs.get(epoch)
    if (known !== undefined) return known
    const info = { epoch, firsts: new Map<string, number>(), inDoubt: new Set<string>() }
    this.#epochs.set(epoch, info)
    const [oldest = epoch] = this.#epochs.keys()
    if (this.#epochs.size > maxEpochs) this.#epochs.delete(oldest)
    return info
  }
}
