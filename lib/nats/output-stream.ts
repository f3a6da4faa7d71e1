/**
 * Finds out from an output stream which of a channel's pending outputs it has already, and after
 * which sequence number the others belong (docs/BROKERS.md#outputs-exactly-once).
 *
 * Each message has the header `Hotpair-Output`, whose format must not change:
 *
 *     HISTORY NUMBER TOTAL DIGEST ORIGIN INPUT PAIR
 *
 * TOTAL counts the channel's outputs since `init()`, across histories. Two histories give the same
 * TOTAL to the same output if they have the same ORIGIN, as after a crash of both members, or have
 * both read the stream INPUT from its beginning.
 */

import { createHash } from 'node:crypto'
import type { StreamInfo } from '@nats-io/jetstream'
import type { ConnectorHost } from '../api/connector.js'
import { PairError } from '../api/errors.js'
import type { Output } from '../api/options.js'
import type { NatsLink } from './link.js'
import type { NatsConfig } from './options.js'
import { currentSource } from './position.js'

export const outputHeader = 'Hotpair-Output'
const noInput = '-'

interface Mark {
  readonly history: string
  readonly number: number
  readonly total: number
  readonly digest: number
  readonly origin: string
  readonly input: string
}

/** How to continue with a list of pending outputs. */
export interface Continuation {
  /** How many at its front are in the stream. */
  readonly storedCount: number
  /** The sequence number that the next one follows; undefined if more may be stored. */
  readonly lastSeq: number | undefined
}

type Finding = 'stored' | 'different' | 'foreign'

export class OutputStream {
  readonly name: string
  readonly subject: string
  /** The stream's own limit for a message, as of the last `locate`. */
  maxBytes: number = Number.POSITIVE_INFINITY
  readonly #host: ConnectorHost
  readonly #config: NatsConfig
  readonly #channel: string
  readonly #pair: string
  #lineage = { former: 0, origin: '', input: noInput }
  /** The last output that the broker acknowledged here, for when it has expired from the stream. */
  #anchor: { readonly output: Output; readonly seq: number } | undefined

  constructor(host: ConnectorHost, config: NatsConfig, channel: string) {
    const token = escapeToken(channel)
    this.#host = host
    this.#config = config
    this.#channel = channel
    this.#pair = escapeToken(host.pair)
    this.subject = `${config.output}.${token}`
    this.name = this.subject.replaceAll('.', '_')
  }

  /** Valid after `locate`, within the same history. */
  headerOf({ history, number, digest }: Output): string {
    const { former, origin, input } = this.#lineage
    return `${history} ${number} ${former + number} ${digest} ${origin} ${input} ${this.#pair}`
  }

  onAcknowledged(output: Output, seq: number): void {
    this.#anchor = { output, seq }
  }

  /** `outputs` are consecutive, and start with the first that is not known to be stored. */
  async locate(link: NatsLink, outputs: readonly [Output, ...Output[]]): Promise<Continuation> {
    const [head] = outputs
    this.#readLineage()
    const total = this.#lineage.former + head.number
    const info =
      (await link.findStream(this.name)) ?? (await link.createStream(this.name, [this.subject]))
    const { max_msg_size: maxBytes } = info.config
    this.maxBytes = maxBytes > 0 ? maxBytes : Number.POSITIVE_INFINITY
    const lastSeq = info.state.last_seq
    const append = { storedCount: 0, lastSeq }
    if (lastSeq === 0) {
      return total === 1 ? append : this.#conflict(`lacks outputs 1 to ${total - 1}`, 0, lastSeq)
    }
    const last = await this.#markAt(link, lastSeq)
    if (last === 'foreign') return this.#conflict('has a second writer', lastSeq, lastSeq)
    if (last === undefined) return this.#locateInEmpty(outputs, lastSeq)
    const isSameHistory = last.history === head.history
    if (!isSameHistory && !this.#isRelated(last)) {
      return head.number === 1 ? append : this.#conflict('has a second writer', lastSeq, lastSeq)
    }
    const storedCount = isSameHistory ? last.number - head.number + 1 : last.total - total + 1
    if (storedCount > 0) return this.#compare(link, info, outputs, { storedCount, isSameHistory })
    // Another application version may have produced fewer outputs before this history began.
    if (storedCount === 0 || (!isSameHistory && head.number === 1)) return append
    return this.#conflict(`has lost ${-storedCount} acknowledged outputs`, lastSeq, lastSeq)
  }

  #readLineage(): void {
    const host = this.#host
    const stream = this.#config.input?.stream
    const source = stream === undefined ? undefined : currentSource(host, stream)
    const isWhole = source?.generation === 1 && source.first === 1
    this.#lineage = {
      former: host.formerOutputs(this.#channel),
      origin: host.origin().slice(0, 12),
      input: isWhole ? shortHash(source.name) : noInput,
    }
  }

  #isRelated({ origin, input }: Mark): boolean {
    return origin === this.#lineage.origin || (input !== noInput && input === this.#lineage.input)
  }

  /** The last `storedCount` messages of the stream should be the outputs from the first one on. */
  async #compare(
    link: NatsLink,
    { state }: StreamInfo,
    outputs: readonly Output[],
    { storedCount, isSameHistory }: { readonly storedCount: number; isSameHistory: boolean },
  ): Promise<Continuation> {
    const { first_seq: firstSeq, last_seq: lastSeq } = state
    const from = lastSeq - storedCount + 1
    const findings = await Promise.all(
      outputs.slice(0, storedCount).map(async (output, index): Promise<Finding> => {
        if (from + index < firstSeq) return 'stored'
        const mark = await this.#markAt(link, from + index)
        if (typeof mark !== 'object') return 'foreign'
        if (mark.digest === output.digest) return 'stored'
        if (!isSameHistory) return 'different'
        // This history matched earlier messages up to the point where it began to append.
        return mark.history !== output.history && this.#isRelated(mark) ? 'stored' : 'foreign'
      }),
    )
    const at = findings.findIndex((finding) => finding !== 'stored')
    if (at < 0) {
      const count = findings.length
      return { storedCount: count, lastSeq: count === storedCount ? lastSeq : undefined }
    }
    if (at > 0) return { storedCount: at, lastSeq: undefined }
    if (findings[0] === 'foreign') return this.#conflict('has a second writer', from, lastSeq)
    this.#reportRepeats(`its last ${storedCount} messages are of an earlier history and differ`)
    return { storedCount: 0, lastSeq }
  }

  /** Every message has expired or was purged, so only the sequence number is left. */
  #locateInEmpty(outputs: readonly [Output, ...Output[]], lastSeq: number): Continuation {
    const [{ history, number, isRepeat }] = outputs
    const anchor = this.#anchor
    if (anchor?.output.history === history) {
      const storedCount = anchor.output.number + (lastSeq - anchor.seq) - number + 1
      if (storedCount >= 0 && storedCount <= outputs.length) return { storedCount, lastSeq }
    }
    const mayRepeat = (isRepeat || number === 1) && lastSeq >= this.#lineage.former + number
    if (mayRepeat) this.#reportRepeats('its messages have expired or were purged')
    return { storedCount: 0, lastSeq }
  }

  async #markAt(link: NatsLink, seq: number): Promise<Mark | 'foreign' | undefined> {
    const stored = await link.messageAt(this.name, seq)
    if (stored === undefined) return undefined
    const fields = stored.header?.get(outputHeader).split(' ') ?? []
    const [history = '', number, total, digest, origin = '', input = '', pair] = fields
    if (pair !== this.#pair) return 'foreign'
    const counts = { number: Number(number), total: Number(total), digest: Number(digest) }
    return { history, origin, input, ...counts }
  }

  /** Throws unless an operator has accepted the conflict at `seq`. */
  #conflict(problem: string, seq: number, lastSeq: number): Continuation {
    const token = `${this.name}:${seq}`
    if (this.#config.acceptLoss.includes(token)) return { storedCount: 0, lastSeq }
    const where = seq === 0 ? ', because it is new or was recreated' : ` at message ${seq}`
    const text = `output stream ${this.name} ${problem}${where}; remove the cause, and continue with acceptLoss: ["${token}"]`
    throw new PairError('ERR_HOTPAIR_OUTPUT_CONFLICT', text)
  }

  #reportRepeats(cause: string): void {
    const text = `output stream ${this.name} may get outputs again, because ${cause}`
    this.#host.report(new PairError('ERR_HOTPAIR_OUTPUTS_REPEATED', text))
  }
}

function shortHash(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 12)
}

/** A channel name as part of a subject and of a stream's name, which becomes a directory. */
function escapeToken(name: string): string {
  const safe = name.replace(/[^\w-]/g, '_')
  return safe === name ? name : `${safe}-${shortHash(JSON.stringify(name))}`
}
