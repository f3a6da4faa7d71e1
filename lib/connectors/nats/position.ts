/**
 * Decides where a member continues in its input stream, and refuses to pass over a loss.
 *
 * The position is that of a source named `$hotpair/stream/FIRST/GENERATION/CREATED/STREAM`, whose
 * `seq` is the stream's sequence number. A loss that an operator accepts begins the next generation.
 */

import type { StoredMsg, StreamInfo } from '@nats-io/jetstream'
import type { ConnectorHost } from '../../api/connector.js'
import { PairError } from '../../api/errors.js'
import { packMessage, streamSourcePrefix } from '../../wire/broker-input.js'
import type { NatsLink } from './link.js'
import { placementOf } from './message.js'
import type { NatsConfig, NatsInput } from './options.js'
import { gapCauses, isFilteredMirror } from './stream-settings.js'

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
  /** When the broker stored the message before `seq`, if the state knows that. */
  readonly previousTime?: number | undefined
  readonly info: StreamInfo
}

interface Loss {
  readonly cause: string
  /** Where to continue if the loss is accepted. */
  readonly resumeAt: number
  /** Nothing tells the messages that the pair has read from the new ones. */
  readonly isGuess?: boolean
  /** The messages were never in this stream, because it mirrors only some subjects. */
  readonly isFiltered?: boolean
}

/** A stream, and how far the member's state has read it. */
interface Reading {
  readonly link: NatsLink
  readonly host: ConnectorHost
  readonly config: NatsConfig
  readonly info: StreamInfo
  readonly source: StreamSource | undefined
  readonly position: number
  /** When the broker stored the message at `position`. A state of 0.2.0 lacks it. */
  readonly time: number | undefined
}

/** The newest generation of `stream` in the member's state. */
export function currentSource(host: ConnectorHost, stream: string): StreamSource | undefined {
  return sourcesOf(host, stream)[0]
}

/** Newest first. */
function sourcesOf(host: ConnectorHost, stream: string): StreamSource[] {
  const sources = host.streamSources().flatMap((name) => {
    const [first, generation, created, own] = name.slice(streamSourcePrefix.length).split('/')
    if (own !== stream) return []
    return { name, first: Number(first), generation: Number(generation), created: Number(created) }
  })
  return sources.sort((one, other) => other.generation - one.generation)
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
  const time = source && host.brokerTime(source.name)
  const info = await openStream(link, input)
  const reading = { link, host, config, info, source, position, time }
  const loss = (await findLostEnd(reading)) ?? (await findGap(reading))
  // The pair may have read the messages, and the broker removed them, during these requests.
  const hasMoved = source !== undefined && host.position(source.name) !== position
  if (loss !== undefined && hasMoved) return findStart(link, host, config, input)
  if (source !== undefined && loss === undefined)
    return { source: source.name, seq: position + 1, previousTime: time, info }
  const seq = loss === undefined ? 1 : acceptedStart(reading, loss)
  if (host.role() !== 'primary') return undefined
  const parts = [seq, (source?.generation ?? 0) + 1, Date.parse(info.created), stream]
  return { source: streamSourcePrefix + parts.join('/'), seq, info }
}

/** Throws unless `acceptLoss` has the token of `loss`. `TOKEN@N` chooses the message. */
function acceptedStart({ config, info, source, position }: Reading, loss: Loss): number {
  const { name } = info.config
  const token = `${name}:${source?.generation ?? 0}:${position}`
  const choice = config.acceptLoss.find((each) => each.startsWith(`${token}@`))
  if (choice !== undefined) {
    const seq = Number(choice.slice(token.length + 1))
    const [min, max] = [info.state.first_seq || 1, info.state.last_seq + 1]
    if (Number.isInteger(seq) && seq >= min && seq <= max) return seq
    const text = `input stream ${name} ${loss.cause}; the number after ${token}@ in nats.acceptLoss must be from ${min} to ${max}`
    throw new PairError('ERR_HOTPAIR_INPUTS_LOST', text)
  }
  if (config.acceptLoss.includes(token)) return loss.resumeAt
  if (loss.isFiltered) {
    const text = `input stream ${name} is a mirror with a subject filter, which leaves gaps in its numbers; use a stream that has the filter in its sources instead`
    throw new PairError('ERR_HOTPAIR_STREAM', text)
  }
  const warning = loss.isGuess
    ? '. The pair cannot tell which messages are new, so this may skip unread ones or repeat others; to continue at message N, append @N to the token'
    : ''
  const text = `input stream ${name} ${loss.cause}; restore it, or continue at message ${loss.resumeAt} with acceptLoss: ["${token}"]${warning}`
  throw new PairError('ERR_HOTPAIR_INPUTS_LOST', text)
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

/**
 * A stream that has lost its end, or was recreated, gives the same numbers to new messages. Those are
 * younger than the last one that the pair has read, unless the broker's clock has gone back.
 */
async function findLostEnd(reading: Reading): Promise<Loss | undefined> {
  const { link, info, source, position, time } = reading
  if (source === undefined || position === 0) return undefined
  const { first_seq: first, last_seq: last } = info.state
  const stored = await link.messageAt(info.config.name, position)
  const storedTime = stored && placementOf(stored).time
  const isSame =
    stored === undefined ||
    ((time ?? storedTime) === storedTime && mayMatch(reading, source, stored))
  if (last >= position && isSame) return undefined
  const isRecreated =
    source.created !== Date.parse(info.created) && !(await hasKnownMessage(reading))
  const recreated = `was recreated after the pair read message ${position}`
  const truncated = `has lost messages up to ${position}, which the pair has read`
  if (time !== undefined && (storedTime === undefined || storedTime > time)) {
    const resumeAt = await firstAfter(reading, time)
    if (resumeAt <= 1) return { cause: isRecreated ? recreated : truncated, resumeAt }
    // Older messages where the pair began, which it does not know, are those of another stream.
    if (!isRecreated || first > 1) return { cause: truncated, resumeAt }
  }
  if (isRecreated) return { cause: recreated, resumeAt: first || 1, isGuess: true }
  return { cause: truncated, resumeAt: Math.min(position, last + 1), isGuess: true }
}

/** False only if the pair is known to have read another message under that number. */
function mayMatch({ host, config }: Reading, source: StreamSource, stored: StoredMsg): boolean {
  const { subject: topic, data: payload, seq } = stored
  // A skipped message leaves only a placeholder to compare with.
  if (config.partition?.misrouting(topic) !== undefined) return true
  const packed = packMessage({ topic, payload, tag: placementOf(stored).tag }, host.inputBytes)
  return packed === undefined || host.matches(source.name, seq, packed)
}

/** Whether the stream still has a message with which the pair began to read it. */
async function hasKnownMessage(reading: Reading): Promise<boolean> {
  const { name } = reading.info.config
  for (const source of sourcesOf(reading.host, name)) {
    const stored = await reading.link.messageAt(name, source.first)
    if (stored !== undefined && mayMatch(reading, source, stored)) return true
  }
  return false
}

/** The first message that was stored after `time`, or else the number that the next one will get. */
async function firstAfter({ link, info }: Reading, time: number): Promise<number> {
  let found = info.state.last_seq + 1
  let [low, high] = [info.state.first_seq || 1, found]
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    const stored = await link.messageFrom(info.config.name, middle)
    if (stored !== undefined && placementOf(stored).time <= time) low = stored.seq + 1
    else [high, found] = [middle, stored?.seq ?? found]
  }
  return found
}

async function findGap({ link, info, position }: Reading): Promise<Loss | undefined> {
  const { first_seq: first, last_seq: last } = info.state
  if (last === position) return undefined
  const resumeAt = (await link.messageFrom(info.config.name, position + 1))?.seq ?? last + 1
  if (resumeAt === position + 1) return undefined
  const causes = gapCauses(info.config)
  return {
    cause: `no longer has the unread messages ${position + 1} to ${resumeAt - 1}${causes && ` (it ${causes})`}`,
    resumeAt,
    isFiltered: isFilteredMirror(info.config) && (position === 0 || resumeAt > first),
  }
}
