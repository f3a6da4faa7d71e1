/**
 * The source: sends numbered records to both members at a steady rate. It is a model for writing a
 * sender.
 *
 * It keeps each record until a member has accepted it, and resends from the first unaccepted record
 * when a member reconnects, so a member's failure loses nothing. Each connection has its own
 * position and back-pressure, so a slow or dead member does not delay its peer. The source pauses
 * when too many records are unaccepted.
 *
 * The protocol is line-based:
 *   to a member     source NAME   once, after connecting
 *                   SEQ JSON      one record
 *   from a member   SEQ           all records up to SEQ are accepted
 *                   wants SEQ     resend from SEQ, although the peer had accepted it;
 *                                 happens only after a split brain
 */

import { connect, type Socket } from 'node:net'
import { onLines } from './lines.js'
import type { Address } from './ports.js'

export interface SourceOptions {
  /** Identifies this run of the source. Sequence numbers start at 1 for each name. */
  readonly name: string
  readonly records: readonly string[]
  /** Records per second. */
  readonly rate: number
  /** The addresses of the members' input servers. */
  readonly addresses: readonly Address[]
  /** Maximum unaccepted records. Default: 16,384, which is 3.3 s at the default rate. */
  readonly window?: number
}

/** The interval at which due records are sent. */
const tickMs = 2
/** The reconnect delay, well below a member's startup time. */
const retryMs = 20
/** Stop writing to a socket that has this many bytes buffered. */
const maxBufferedBytes = 256 * 1024
/** Maximum records per write. */
const batchSize = 256

/** The connection to one member. `next` is the index of the next record to send. */
interface Connection {
  readonly address: Address
  socket: Socket | undefined
  next: number
  /** The member asked for records that its peer had already accepted. */
  isBehind: boolean
}

/** Replays the records. `finished` resolves when all are accepted. */
export class Source {
  readonly finished: Promise<void>
  /** The `seq` of each record added by `insert`. */
  readonly inserted: number[] = []
  readonly #options: SourceOptions
  readonly #records: string[]
  readonly #window: number
  readonly #connections: Connection[]
  #ticker: NodeJS.Timeout | undefined
  #retries = new Set<NodeJS.Timeout>()
  #startedAt = 0
  #produced = 0
  #accepted = 0
  #isClosed = false
  #finish: () => void = () => {}

  constructor(options: SourceOptions) {
    this.#options = options
    this.#records = [...options.records]
    this.#window = options.window ?? 16_384
    this.#connections = options.addresses.map((address) => ({
      address,
      socket: undefined,
      next: 0,
      isBehind: false,
    }))
    this.finished = new Promise((resolve) => {
      this.#finish = resolve
    })
  }

  /** The number of records accepted so far, without gaps. */
  get accepted(): number {
    return this.#accepted
  }

  /** The number of records released for sending so far. */
  get produced(): number {
    return this.#produced
  }

  /** The duration of the part of the stream that is not yet accepted. */
  get remainingMs(): number {
    return ((this.#records.length - this.#accepted) / this.#options.rate) * 1000
  }

  /** Iterates lazily over the records, including any that are inserted meanwhile. */
  *replay(): Generator<string> {
    for (const record of this.#records) yield record
  }

  /** Inserts a record as the next one to be released, and returns its `seq`. */
  insert(record: string): number {
    this.#records.splice(this.#produced, 0, record)
    const seq = this.#produced + 1
    this.inserted.push(seq)
    return seq
  }

  /** Ends the stream after the records released so far. */
  stop(): void {
    this.#records.length = this.#produced
    if (this.#accepted === this.#produced) this.#finish()
  }

  start(): void {
    this.#startedAt = performance.now()
    for (const connection of this.#connections) this.#connect(connection)
    this.#ticker = setInterval(() => this.#tick(), tickMs)
  }

  close(): void {
    this.#isClosed = true
    clearInterval(this.#ticker)
    for (const retry of this.#retries) clearTimeout(retry)
    for (const connection of this.#connections) connection.socket?.destroy()
  }

  /** Computes the due records from the elapsed time, so that a late tick catches up. */
  #tick(): void {
    const due = Math.floor(((performance.now() - this.#startedAt) * this.#options.rate) / 1000)
    this.#produced = Math.min(due, this.#records.length, this.#accepted + this.#window)
    for (const connection of this.#connections) this.#sendDue(connection)
  }

  #connect(connection: Connection): void {
    const socket = connect({ ...connection.address, noDelay: true })
    socket.on('connect', () => {
      connection.socket = socket
      if (!connection.isBehind) connection.next = this.#accepted
      socket.write(`source ${this.#options.name}\n`)
      this.#sendDue(connection)
    })
    onLines(socket, (line) => this.#onLine(connection, line))
    socket.on('drain', () => this.#sendDue(connection))
    socket.on('error', () => {})
    socket.on('close', () => {
      connection.socket = undefined
      if (this.#isClosed) return
      const retry = setTimeout(() => {
        this.#retries.delete(retry)
        this.#connect(connection)
      }, retryMs)
      this.#retries.add(retry)
    })
  }

  #sendDue(connection: Connection): void {
    const { socket } = connection
    if (socket === undefined) return
    if (connection.next >= this.#accepted) connection.isBehind = false
    if (!connection.isBehind) connection.next = Math.max(connection.next, this.#accepted)
    while (connection.next < this.#produced && socket.writableLength < maxBufferedBytes) {
      const end = Math.min(connection.next + batchSize, this.#produced)
      let lines = ''
      for (let i = connection.next; i < end; i++) lines += `${i + 1} ${this.#records[i]}\n`
      connection.next = end
      socket.write(lines)
    }
  }

  #onLine(connection: Connection, line: string): void {
    if (!line.startsWith('wants ')) {
      this.#onAccepted(Number(line))
      return
    }
    const seq = Number(line.slice('wants '.length))
    if (!(seq >= 1 && seq <= this.#accepted)) return
    connection.isBehind = true
    connection.next = seq - 1
    connection.socket?.destroy()
  }

  #onAccepted(seq: number): void {
    if (!(seq > this.#accepted && seq <= this.#produced)) return
    this.#accepted = seq
    if (seq === this.#records.length) this.#finish()
  }
}
