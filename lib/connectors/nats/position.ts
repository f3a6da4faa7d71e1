/**
 * Decides where a member continues in its input stream, and refuses to pass over a loss.
 *
 * The position is that of a source named `$hotpair/stream/FIRST/GENERATION/CREATED/STREAM`, whose
 * `seq` is the stream's sequence number. A loss that an operator accepts begins the next generation.
 */

import type { StoredMsg, StreamInfo } from '@nats-io/jetstream'
import type { ConnectorHost } from '../../api/connector.js'
import { PairError } from '../../api/errors.js'
import {
  type BrokerMessage,
  packMessage,
  packSkipped,
  streamSourcePrefix,
} from '../../wire/broker-input.js'
import type { NatsLink } from './link.js'
import type { NatsConfig, NatsInput } from './options.js'

export interface StreamSource {
  readonly name: string
  readonly first: number
  readonly generation: number
  /** When the stream was created. Some servers lose that time, so it is only a hint. */
  readonly created: number
}

export interface Start {
  readonly source: string
  readonly seq: number
}

interface Loss {
  readonly cause: string
  /** Where to continue if the loss is accepted. */
  readonly resumeAt: number
}

/** The newest generation of `stream` in the member's state. */
export function currentSource(host: ConnectorHost, stream: string): StreamSource | undefined {
  const sources = host.streamSources().flatMap((name) => {
    const [first, generation, created, own] = name.slice(streamSourcePrefix.length).split('/')
    if (own !== stream) return []
    return { name, first: Number(first), generation: Number(generation), created: Number(created) }
  })
  return sources.sort((one, other) => other.generation - one.generation)[0]
}

/** The nanoseconds within the second at which the broker stored a message, from its RFC 3339 time. */
function tagOf(timestamp: string): number {
  return Number((/\.(\d+)/.exec(timestamp)?.[1] ?? '').padEnd(9, '0'))
}

/** Resolves with undefined if this member must wait for the primary to begin a source. */
export async function findStart(
  link: NatsLink,
  host: ConnectorHost,
  config: NatsConfig,
  input: NatsInput,
): Promise<Start | undefined> {
  const { stream } = input
  const source = currentSource(host, stream)
  const position = (source && host.position(source.name)) ?? 0
  const token = `${stream}:${source?.generation ?? 0}:${position}`
  const isAccepted = config.acceptLoss.includes(token)
  const info = await openStream(link, input)
  const loss = await findLoss(link, info, { source, position }, ({ subject, data, timestamp }) => {
    // A skipped message leaves only a placeholder to compare with.
    if (config.partition?.misrouting(subject) !== undefined) return true
    const packed = packMessage(
      { topic: subject, payload: data, tag: tagOf(timestamp) },
      host.inputBytes,
    )
    return packed === undefined || host.matchesLast(source?.name ?? '', position, packed)
  })
  // The pair may have read the messages, and the broker removed them, during these requests.
  const hasMoved = source !== undefined && host.position(source.name) !== position
  if (loss !== undefined && hasMoved) return findStart(link, host, config, input)
  if (loss !== undefined && !isAccepted) {
    const text = `input stream ${stream} ${loss.cause}; restore it, or continue at message ${loss.resumeAt} with acceptLoss: ["${token}"]`
    throw new PairError('ERR_HOTPAIR_INPUTS_LOST', text)
  }
  if (source !== undefined && loss === undefined) return { source: source.name, seq: position + 1 }
  if (host.role() !== 'primary') return undefined
  const seq = loss?.resumeAt ?? 1
  const parts = [seq, (source?.generation ?? 0) + 1, Date.parse(info.created), stream]
  return { source: streamSourcePrefix + parts.join('/'), seq }
}

/** Creates the stream if it is missing and `input` gives its subjects. */
export async function openStream(
  link: NatsLink,
  { stream, subjects }: NatsInput,
): Promise<StreamInfo> {
  const info = await link.findStream(stream)
  if (info !== undefined) return info
  if (subjects !== undefined) return link.createStream(stream, subjects)
  const text = `input stream ${stream} does not exist; create it, or set nats.input.subjects`
  throw new PairError('ERR_HOTPAIR_STREAM', text)
}

async function findLoss(
  link: NatsLink,
  info: StreamInfo,
  { source, position }: { readonly source: StreamSource | undefined; readonly position: number },
  matches: (stored: StoredMsg) => boolean,
): Promise<Loss | undefined> {
  const { name } = info.config
  const { first_seq: first, last_seq: last } = info.state
  const stored = position === 0 ? undefined : await link.messageAt(name, position)
  if (last < position || (stored !== undefined && !matches(stored))) {
    if (source?.created !== Date.parse(info.created)) {
      return {
        cause: `was recreated after the pair read message ${position}`,
        resumeAt: first || 1,
      }
    }
    const cause = `has lost messages up to ${position}, which the pair has read`
    return { cause, resumeAt: Math.min(position, last) + 1 }
  }
  if (last === position) return undefined
  const resumeAt = (await link.messageFrom(name, position + 1))?.seq ?? last + 1
  if (resumeAt === position + 1) return undefined
  const cause = `no longer has the unread messages ${position + 1} to ${resumeAt - 1}`
  return { cause, resumeAt }
}

/** The data of the frame for a stored message. `tag` is as `tagOf` returns it. */
export function packStored(
  { inputBytes }: ConnectorHost,
  { partition, input }: NatsConfig,
  message: BrokerMessage,
  seq: number,
): Uint8Array {
  const misrouting = partition?.misrouting(message.topic)
  const data = misrouting === undefined ? packMessage(message, inputBytes) : undefined
  if (data !== undefined) return data
  const cause =
    misrouting ?? `its ${message.payload.length} bytes exceed limits.inputBytes = ${inputBytes}`
  return packSkipped(`message ${seq} of stream ${input?.stream} was skipped: ${cause}`)
}
