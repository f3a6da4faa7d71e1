/**
 * One client connection at a witness. After its handshake, it can access the record of one pair.
 *
 * If the witness has keys, it answers nothing before TLS has authenticated the client. Until then a
 * client holds only a handshake slot and a kilobyte of buffer. A member that has too many requests
 * outstanding, or does not read its responses, is disconnected.
 */

import type { Socket } from 'node:net'
import { asPairError } from '../../api/errors.js'
import { type PacketReceiver, PacketSocket } from '../../peer/packet-socket.js'
import type { ClockPort, Timer } from '../../ports/clock.js'
import { millis } from '../../util/branded.js'
import type { Refusal } from '../../wire/hello.js'
import { decodeRecord } from '../../wire/record.js'
import {
  decodeWitnessRequest,
  encodeWitness,
  maxTailPacketBytes,
  maxWitnessPacketBytes,
  type Ping,
  tailProtocol,
  type WitnessRequest,
  type WitnessResponse,
  witnessProtocol,
} from '../../wire/witness.js'
import type { RecordKeeper } from './record-keeper.js'
import type { RecordRequest } from './requests.js'
import type { TailKeeper } from './tail-keeper.js'
import { carriesPings, type PairKeys, secureAsWitness } from './tls.js'

/** A member sends its first bytes without waiting for the witness. */
const firstBytesTimeoutMs = millis(1_000)
/** The rest takes a round trip, which may be slow. New clients evict those that linger. */
const handshakeTimeoutMs = millis(10_000)

/** Bounds memory and the disk queue. A member normally has two or three requests outstanding. */
const maxPendingRequests = 16

/** Output buffered for a member that does not read: about 400 responses. */
const maxUnreadBytes = 65_536

/** The witness, as seen by a session. */
export interface SessionHost {
  readonly clock: ClockPort
  /** Undefined: clients are not authenticated, which is allowed only on loopback. */
  readonly keys: PairKeys | undefined
  keeperOf(pair: string): RecordKeeper | undefined
  /** The sessions of the other member of the pair. */
  peersOf(session: Session): readonly Session[]
  /** The session has completed its handshake. */
  admitted(session: Session, pair: string): void
  /** The session has ended. `reason` is set if the client was refused. */
  ended(session: Session, reason: Refusal | undefined): void
}

export class Session implements PacketReceiver {
  readonly address: string
  /** As stated by the client. Undefined until the handshake is complete. */
  member: 'a' | 'b' | undefined
  readonly #raw: Socket
  readonly #host: SessionHost
  #handshakeTimer: Timer
  #channel: PacketSocket | undefined
  /** The pair that TLS authenticated; undefined without TLS. */
  #authenticatedPair: string | undefined
  #keeper: RecordKeeper | undefined
  /** The last record that this member stored. It needs no notification of that. */
  #ownRecord: Uint8Array | undefined
  #carriesPings = false
  #maxUnreadBytes = maxUnreadBytes
  /** Set if the member has asked for `tailProtocol`. */
  #tail: TailKeeper | undefined
  #pendingCount = 0
  #isClosed = false

  constructor(raw: Socket, host: SessionHost) {
    this.#raw = raw
    this.#host = host
    this.address = raw.remoteAddress ?? 'unknown'
    this.#handshakeTimer = host.clock.setTimer(firstBytesTimeoutMs, () => {
      if (raw.bytesRead === 0) this.close()
      else this.#handshakeTimer = host.clock.setTimer(handshakeTimeoutMs, () => this.close())
    })
    raw.setNoDelay(true)
    raw.setKeepAlive(true, 1_000)
    // The channel or the TLS socket reports errors. Without a listener they would be fatal.
    raw.on('error', () => {})
    if (host.keys === undefined) this.#openChannel(raw)
    else this.#secure(host.keys)
  }

  /** Notifies the member of a changed record. */
  sendChange(record: Uint8Array): void {
    if (record !== this.#ownRecord) this.#send({ type: 'record', number: 0, record })
  }

  close(): void {
    this.#end(undefined)
  }

  #secure(keys: PairKeys): void {
    secureAsWitness(this.#raw, keys, (outcome, pair) => {
      if (this.#isClosed) return
      if (typeof outcome !== 'string') {
        this.#authenticatedPair = pair
        this.#carriesPings = carriesPings(outcome)
        this.#openChannel(outcome)
        return
      }
      const message = "authentication failed; check the client's pair name and secret"
      const isAuthFailure = outcome !== 'ended'
      this.#end(isAuthFailure ? { code: 'ERR_HOTPAIR_PEER_SECRET', message } : undefined)
    })
  }

  #openChannel(socket: Socket): void {
    this.#channel = new PacketSocket(socket, maxWitnessPacketBytes, this.#host.clock, this)
  }

  body(body: Uint8Array): void {
    const request = decodeWitnessRequest(body)
    if (request === undefined) this.#protocolError()
    else if (request.type === 'ask') this.#handshake(request)
    else if (this.#keeper === undefined) this.#protocolError()
    else if (request.type === 'ping' || request.type === 'pong') this.#forward(request)
    else this.#serve(this.#keeper, request)
  }

  fault(): void {
    this.#protocolError()
  }

  drained(): void {}

  ended(): void {
    this.#end(undefined)
  }

  #handshake({ protocol, pair, member }: WitnessRequest & { readonly type: 'ask' }): void {
    if (this.#keeper !== undefined) return this.#protocolError()
    const keeper = this.#host.keeperOf(pair)
    const hasTail = protocol === tailProtocol && (keeper === undefined || keeper.tail !== undefined)
    if (protocol !== witnessProtocol && !hasTail) {
      const message = `the witness speaks version ${witnessProtocol}, the member ${protocol}`
      return this.#refuse({ code: 'ERR_HOTPAIR_PEER_VERSION', message })
    }
    if (keeper === undefined || (this.#authenticatedPair ?? pair) !== pair) {
      const message = `pair ${JSON.stringify(pair)} is not served here`
      return this.#refuse({ code: 'ERR_HOTPAIR_PEER_PAIR', message })
    }
    this.#handshakeTimer.clear()
    this.#keeper = keeper
    this.member = member
    if (hasTail && this.#channel) {
      this.#tail = keeper.tail
      this.#channel.limit = maxTailPacketBytes
      this.#maxUnreadBytes += 2 * maxTailPacketBytes
    }
    this.#send({ type: 'welcome' })
    this.#host.admitted(this, pair)
  }

  #serve(keeper: RecordKeeper, request: RecordRequest): void {
    const { number } = request
    const isInvalid = request.type === 'swap' && decodeRecord(request.next) === undefined
    if (isInvalid || this.#pendingCount >= maxPendingRequests) return this.#protocolError()
    this.#pendingCount += 1
    const respond = (response: WitnessResponse): void => {
      this.#pendingCount -= 1
      this.#send(response)
    }
    const onStored = (record: Uint8Array): void => {
      this.#ownRecord = record
      respond({ type: 'swapped', number })
    }
    this.#run(keeper, request, onStored).then(
      (response) => response && respond(response),
      (error: unknown) => {
        const { code, message } = asPairError(error, 'ERR_HOTPAIR_ARBITER_UNKNOWN')
        respond({ type: 'failed', number, code, message })
      },
    )
  }

  /** Arguments are copied, because the packet buffer is reused after this call. */
  async #run(
    keeper: RecordKeeper,
    message: RecordRequest,
    onStored: (record: Uint8Array) => void,
  ): Promise<WitnessResponse | undefined> {
    const [{ number }, tail, { member }] = [message, this.#tail, this]
    if (message.type === 'read') return { type: 'record', number, record: await keeper.read() }
    if (message.type === 'swap') {
      const [expected, next] = [new Uint8Array(message.expected), new Uint8Array(message.next)]
      const record = await keeper.swap(expected, next, onStored, message.log)
      return record && { type: 'record', number, record }
    }
    if (tail === undefined || member === undefined) return void this.#protocolError()
    const given = message.request
    const request =
      'piece' in given
        ? { ...given, piece: { ...given.piece, bytes: new Uint8Array(given.piece.bytes) } }
        : given
    const reply = await keeper.withRecord((record) => tail.serve(record, member, request))
    return { type: 'tail', number, reply }
  }

  #forward(message: Ping): void {
    if (!this.#carriesPings) return this.#protocolError()
    const peers = this.#host.peersOf(this)
    const capable = peers.filter((peer) => peer.#carriesPings)
    // The silence of an older member would mean nothing.
    if (message.type === 'ping' && capable.length === peers.length)
      this.#send({ type: 'pinged', number: message.number })
    for (const peer of capable) peer.#send(message)
  }

  #send(response: WitnessResponse): void {
    const channel = this.#channel
    if (this.#isClosed || channel === undefined) return
    channel.write(encodeWitness(response))
    if (channel.bufferedBytes > this.#maxUnreadBytes) this.#end(undefined)
  }

  #protocolError(): void {
    const message = 'the client violated the witness protocol; check that it is a hotpair member'
    this.#end({ code: 'ERR_HOTPAIR_PEER_PROTOCOL', message })
  }

  #refuse(reason: Refusal): void {
    this.#send({ type: 'refuse', ...reason })
    this.#channel?.finish()
    this.#channel = undefined
    this.#end(reason, true)
  }

  #end(reason: Refusal | undefined, isFlushing = false): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#handshakeTimer.clear()
    this.#channel?.destroy()
    if (!isFlushing) this.#raw.destroy()
    this.#host.ended(this, reason)
  }
}
