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
import type { ConnectorHost } from '../../api/connector.js'
import { PairError } from '../../api/errors.js'
import type { Output } from '../../api/options.js'
import type { NatsLink } from './link.js'
import type { NatsConfig } from './options.js'
import { currentSource } from './position.js'

export const outputHeader = 'Hotpair-Output'
const noInput = '-'
/** Messages that are fetched at once. They all share one timeout. */
const maxCompared = 64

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
  /** Sequence number minus output number at the last acknowledgement, for when that has expired. */
  #anchor: { readonly history: string; readonly offset: number } | undefined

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

  onAcknowledged({ history, number }: Output, seq: number): void {
    this.#anchor = { history, offset: seq - number }
  }

  /** `outputs` are consecutive, and start with the first that is not known to be stored. */
  async locate(link: NatsLink, outputs: readonly [Output, ...Output[]]): Promise<Continuation> {
    const [head] = outputs
    this.#readLineage()
    const total = this.#lineage.former + head.number
    const info =
      (await link.findStream(this.name)) ?? (await link.createStream(this.name, [this.subject]))
    const { max_msg_size: maxBytes, subjects = [] } = info.config
    if (!subjects.some((pattern) => covers(pattern, this.subject))) {
      const text = `output stream ${this.name} lacks the subject ${this.subject}; add it, or use another nats.output`
      throw new PairError('ERR_HOTPAIR_STREAM', text)
    }
    this.maxBytes = maxBytes > 0 ? maxBytes : Number.POSITIVE_INFINITY
    const lastSeq = info.state.last_seq
    const append = { storedCount: 0, lastSeq }
    if (lastSeq === 0) return total === 1 ? append : this.#locateInNew(total)
    const last = await this.#markAt(link, lastSeq)
    if (last === 'foreign') return this.#conflict('has a second writer', lastSeq, lastSeq)
    if (last === undefined) return this.#locateUnmarked(head, lastSeq)
    const isSameHistory = last.history === head.history
    if (!isSameHistory && !this.#isRelated(last)) {
      if (head.number > 1) return this.#conflict('has a second writer', lastSeq, lastSeq)
      if (this.#config.input) this.#reportRepeats('its messages stem from an unrelated state')
      return append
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
      outputs
        .slice(0, Math.min(storedCount, maxCompared))
        .map(async (output, index): Promise<Finding> => {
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

  /** The token names the output, so that it does not also accept a later deletion. */
  #locateInNew(total: number): Continuation {
    const problem = `lacks outputs 1 to ${total - 1}, because it is new or was recreated`
    this.#requireToken(`${this.name}:0:${total}`, problem)
    return { storedCount: 0, lastSeq: 0 }
  }

  /**
   * The last message has expired or was removed, so only its sequence number is left. It may have
   * been a second writer's, so no output counts as stored.
   */
  #locateUnmarked({ history, number, isRepeat }: Output, lastSeq: number): Continuation {
    const anchor = this.#anchor
    const mayRepeat =
      anchor?.history === history
        ? lastSeq >= anchor.offset + number
        : (isRepeat || number === 1) && lastSeq >= this.#lineage.former + number
    if (mayRepeat) this.#reportRepeats('its last message has expired or was removed')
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
    this.#requireToken(`${this.name}:${seq}`, `${problem} at message ${seq}`)
    if (seq < lastSeq) this.#reportRepeats(`it has some of them after message ${seq}`)
    return { storedCount: 0, lastSeq }
  }

  #requireToken(token: string, problem: string): void {
    if (this.#config.acceptLoss.includes(token)) return
    const text = `output stream ${this.name} ${problem}; remove the cause, and continue with acceptLoss: ["${token}"]`
    throw new PairError('ERR_HOTPAIR_OUTPUT_CONFLICT', text)
  }

  #reportRepeats(cause: string): void {
    const text = `output stream ${this.name} may get outputs again, because ${cause}`
    this.#host.report(new PairError('ERR_HOTPAIR_OUTPUTS_REPEATED', text))
  }
}

/** Whether a stream's subject, which may have wildcards, includes `subject`. */
function covers(pattern: string, subject: string): boolean {
  const [wanted, tokens] = [pattern.split('.'), subject.split('.')]
  const fits =
    wanted.at(-1) === '>' ? wanted.length <= tokens.length : wanted.length === tokens.length
  return fits && wanted.every((token, at) => token === tokens[at] || token === '*' || token === '>')
}

function shortHash(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 12)
}

/** A channel name as part of a subject and of a stream's name, which becomes a directory. */
function escapeToken(name: string): string {
  const safe = name.replace(/[^\w-]/g, '_')
  return safe === name ? name : `${safe}-${shortHash(JSON.stringify(name))}`
}
