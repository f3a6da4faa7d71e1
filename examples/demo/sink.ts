/**
 * The sink: the external system that receives the outputs, and a model for writing a receiver.
 *
 * Members connect and send envelopes. The sink deduplicates them with `hotpair/receiver` and
 * records each new output with its arrival time. It never waits for a member and does not need to
 * know which one is the primary.
 *
 * It replies to each envelope with one line:
 *   confirmed HISTORY NUMBER CHANNEL
 *   refused HISTORY NUMBER CHANNEL
 */

import { createServer, type Server, type Socket } from 'node:net'
import {
  createReceiver,
  decodeEnvelope,
  type Envelope,
  envelopeBytes,
  type Verdict,
} from 'hotpair/receiver'

/** An output that passed deduplication. */
export interface DeliveredOutput {
  readonly number: number
  readonly data: string
  /** The arrival time, from `performance.now()`. */
  readonly at: number
}

/** Counts of the receiver's verdicts other than `new`, of new histories and of malformed data. */
export interface SinkCounts {
  known: number
  gap: number
  stale: number
  fork: number
  newHistory: number
  malformed: number
}

/** Larger envelopes are refused, to bound the memory used by a connection. */
const maxEnvelopeBytes = 16 * 1024 * 1024

export class Sink {
  readonly delivered: DeliveredOutput[] = []
  readonly counts: SinkCounts = { known: 0, gap: 0, stale: 0, fork: 0, newHistory: 0, malformed: 0 }
  /** The arrival times of outputs from an epoch older than the newest one seen. */
  readonly late: number[] = []
  /** Receives a log line for the first output of each epoch and for each anomaly. */
  readonly #onNote: (note: string) => void
  readonly #receiver = createReceiver()
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #epoch = 0

  /** Called with every envelope and the receiver's verdict on it. */
  readonly #onEnvelope: (envelope: Envelope, verdict: Verdict) => void

  constructor(
    onNote: (note: string) => void,
    onEnvelope: (envelope: Envelope, verdict: Verdict) => void = () => {},
  ) {
    this.#onNote = onNote
    this.#onEnvelope = onEnvelope
    this.#server = createServer({ noDelay: true }, (socket) => this.#accept(socket))
  }

  /** Listens on a free port and returns it. */
  async listen(host = '127.0.0.1'): Promise<number> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen(0, host, resolve)
    })
    const address = this.#server.address()
    if (address === null || typeof address === 'string') throw new Error('the sink has no port')
    return address.port
  }

  /** Drops all recorded outputs but the last, to bound memory in long runs. */
  trim(): void {
    this.delivered.splice(0, this.delivered.length - 1)
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy()
    this.#server.close()
  }

  /** The longest time without an output between two `performance.now()` timestamps. */
  longestGap(from: number, until: number): number {
    let longest = 0
    let last = from
    for (let i = this.#firstAfter(from); i < this.delivered.length; i++) {
      const at = Math.min(this.delivered[i]?.at ?? until, until)
      longest = Math.max(longest, at - last)
      last = at
    }
    return Math.max(longest, until - last)
  }

  #firstAfter(time: number): number {
    let index = this.delivered.length
    while (index > 0 && (this.delivered[index - 1]?.at ?? 0) > time) index--
    return index
  }

  #accept(socket: Socket): void {
    this.#sockets.add(socket)
    socket.on('close', () => this.#sockets.delete(socket))
    socket.on('error', () => {})
    let rest: Buffer = Buffer.alloc(0)
    socket.on('data', (chunk: Buffer) => {
      try {
        rest = this.#takeAll(socket, rest.length === 0 ? chunk : Buffer.concat([rest, chunk]))
      } catch (error) {
        this.counts.malformed++
        this.#onNote(`closed a connection: ${error instanceof Error ? error.message : error}`)
        socket.destroy()
      }
    })
  }

  /** Handles every complete envelope and returns the remaining bytes. */
  #takeAll(socket: Socket, bytes: Buffer): Buffer {
    let start = 0
    socket.cork()
    for (;;) {
      const length = envelopeBytes(bytes.subarray(start))
      if (length === undefined || start + length > bytes.length) break
      this.#take(socket, decodeEnvelope(bytes.subarray(start, start + length)))
      start += length
    }
    socket.uncork()
    const rest = bytes.subarray(start)
    if ((envelopeBytes(rest) ?? 0) > maxEnvelopeBytes)
      throw new Error(`envelope exceeds ${maxEnvelopeBytes} bytes`)
    return rest
  }

  #take(socket: Socket, envelope: Envelope): void {
    const { history, number, channel, epoch } = envelope
    const verdict = this.#receiver.take(envelope)
    if (verdict.type === 'new') this.#record(envelope)
    else this.counts[verdict.type]++
    this.#onEnvelope(envelope, verdict)
    if (verdict.type === 'new' && verdict.formerHistory !== undefined) {
      this.counts.newHistory++
      this.#onNote(`a new history begins with output ${number}`)
    }
    if (epoch < this.#epoch) this.late.push(performance.now())
    if (verdict.type === 'gap')
      this.#onNote(`gap: received output ${number}, expected ${verdict.expected}`)
    if (verdict.type === 'stale')
      this.#onNote(`stale: refused output ${number} of old epoch ${epoch}`)
    if (verdict.type === 'fork')
      this.#onNote(`fork: output ${number} of epoch ${epoch} differs from its first copy`)
    // Repeats are confirmed too. Otherwise the primary would keep resending them.
    const isConfirmed = verdict.type !== 'gap' && verdict.type !== 'stale'
    const reply = isConfirmed ? 'confirmed' : 'refused'
    socket.write(`${reply} ${history} ${number} ${channel}\n`)
  }

  #record({ number, epoch, data }: Envelope): void {
    const at = performance.now()
    this.delivered.push({ number, data: Buffer.from(data).toString('utf8'), at })
    if (epoch <= this.#epoch) return
    this.#epoch = epoch
    this.#onNote(`received the first output of epoch ${epoch} (number ${number})`)
  }
}
