/**
 * Decides what a standby's link thread acknowledges, without I/O or time. It is the model of
 * native/datalink/acknowledger.cpp, and a test compares the two.
 *
 * A *position* counts the bytes of the link's packets, with their headers.
 */

import type { AckDelegation, Acknowledged } from '../ports/peer.js'
import { epochOf } from '../util/branded.js'
import { type Message, messageType, streamTypes } from '../wire/message.js'
import { packetHeaderBytes } from '../wire/packet.js'
import { readMessage } from '../wire/read-message.js'

const askIndexType = 53
/** The thread passes the other `streamTypes` without reading them. */
const checkedTypes: readonly number[] = [messageType.frame, messageType.progress, askIndexType]

export class AckRules {
  acked: Acknowledged = { frameNo: 0, progressNo: 0 }
  /** The end of the last packet that `acked` may cover. */
  ackedPosition = 0
  answeredAsk = 0
  #delegation: AckDelegation | undefined
  #isHalted = false
  #maxPosition = 0
  /** The next packet to follow, and the stream up to there. */
  #position = 0
  #received = 0
  #progressNo = 0
  #awaitedProgressNo = 0
  #ask = 0

  get isDelegated(): boolean {
    return this.#delegation !== undefined
  }

  /** Whether only another delegation lets it acknowledge everything that has arrived. */
  get needsRenewal(): boolean {
    return this.#isHalted || this.acked.frameNo < this.#received
  }

  /** The follower has been given the packets up to the position `taken`, and `queued` follow. */
  delegate(delegation: AckDelegation, taken: number, queued: Iterable<Uint8Array>): void {
    const isFirst = !this.isDelegated
    this.#delegation = { ...delegation }
    this.#maxPosition = taken + delegation.roomBytes
    if (isFirst) {
      this.acked = { frameNo: delegation.acked.frameNo, progressNo: delegation.acked.progressNo }
      this.ackedPosition = taken
      this.#ask = this.answeredAsk
    } else if (this.#position >= taken) return
    this.#isHalted = false
    this.#position = taken
    this.#received = delegation.received
    this.#progressNo = delegation.progressNo
    this.#awaitedProgressNo = delegation.awaitedProgressNo
    for (const packet of queued) this.follow(packet)
  }

  revoke(): void {
    this.#delegation = undefined
  }

  /** Takes each packet, with its header, as it arrives. */
  follow(packet: Uint8Array): void {
    if (this.#delegation === undefined || this.#isHalted) return
    this.#isHalted = !this.#accept(packet.subarray(packetHeaderBytes), this.#delegation.epoch)
    if (!this.#isHalted) this.#position += packet.length
  }

  /** The messages that are due. They count as sent. */
  takeReplies(): Message[] {
    if (this.#delegation === undefined) return []
    const { maxFrameNo, processed } = this.#delegation
    const epoch = epochOf(this.#delegation.epoch)
    const replies: Message[] = []
    const frameNo = this.#position <= this.#maxPosition ? Math.min(this.#received, maxFrameNo) : 0
    if (frameNo > this.acked.frameNo || this.#awaitedProgressNo > this.acked.progressNo) {
      this.acked = { frameNo: Math.max(frameNo, this.acked.frameNo), progressNo: this.#progressNo }
      this.ackedPosition = this.#position
      replies.push({ type: 'acknowledge', epoch, ...this.acked })
    }
    if (this.#ask > this.answeredAsk) {
      this.answeredAsk = this.#ask
      replies.push({ type: 'index', epoch, ask: this.#ask, frameNo: processed })
    }
    return replies
  }

  #accept(body: Uint8Array, epoch: number): boolean {
    const type = body[0] ?? 0
    if (!checkedTypes.includes(type)) return streamTypes.includes(type)
    const message = readMessage(body)
    if (message === undefined || !('epoch' in message) || message.epoch !== epoch) return false
    if (message.type === 'frame') {
      if (message.frameNo !== this.#received + 1) return false
      this.#received += 1
    } else if (message.type === 'progress') {
      if (message.progressNo !== this.#progressNo + 1 || message.done > this.#received) return false
      this.#progressNo += 1
      if (message.sent.length > 0) this.#awaitedProgressNo = this.#progressNo
    } else if (message.type === 'ask-index') this.#ask = message.ask
    return true
  }
}
