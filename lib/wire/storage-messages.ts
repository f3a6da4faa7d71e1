/** The data link's messages about `storage` (docs/PROTOCOL.md#storage). All need protocol version 2, those about files 3, `turn` and `rows` 4, `held` 5, and `archive` 6. */

import { type Epoch, epochOf, type HistoryId } from '../util/branded.js'
import type { BodyReader } from './body.js'
import { bitsOf, historyToBytes, readHistory } from './fields.js'
import { maxU48, type PacketWriter } from './packet.js'

const messageType = {
  durable: 36,
  position: 37,
  log: 38,
  'log-read': 39,
  'end-log': 40,
  'begin-files': 46,
  files: 47,
  turn: 52,
  rows: 55,
  held: 56,
  archive: 59,
} as const

/**
 * - `offer` precedes `ask-load`: the follower can build a state from the primary's files.
 * - `needs-base` answers `begin-files` in place of `log-read`: the follower needs the snapshot.
 * - `save` tells the follower to serialize that state now. It answers with `log-read`.
 */
const fileSteps = ['offer', 'needs-base', 'save'] as const
/** Indexed by the byte on the wire, as are `fileSteps`. The last needs protocol version 5. */
const causes = [
  {},
  { cause: 'failover' },
  { cause: 'override' },
  { cause: 'override', isUncompared: true },
] as const satisfies readonly EpochMarks[]

interface EpochMarks {
  readonly cause?: 'failover' | 'override'
  readonly isUncompared?: true
}

/** Precedes `ask-load`: the follower has a state that the primary's log may continue. */
export interface PositionMessage {
  readonly type: 'position'
  readonly ask: number
  readonly history: HistoryId
  /** The series of its output numbers, as `Channels.numbering` gives it. */
  readonly series: HistoryId
  readonly epoch: Epoch
  /** How many frames since `init()` it has processed, and how many are in its log. */
  readonly processed: number
  readonly logged: number
}

/** Precedes `ask-load`: what the follower would give up for the primary's state. See `HeldFrames`. */
export interface HeldMessage {
  readonly type: 'held'
  readonly ask: number
  readonly history: HistoryId | undefined
  readonly frames: number
  readonly committed: number | undefined
  readonly areAccepted: boolean
  readonly isUnread: boolean
  readonly hasArbiter: boolean
  readonly isRestored: boolean
  readonly epochs: readonly { readonly epoch: number; readonly at: number }[]
}

/** The follower now has the state as of `frameNo`, and the stream continues from there. */
export interface EndLogMessage {
  readonly type: 'end-log'
  readonly ask: number
  readonly epoch: Epoch
  readonly frameNo: number
  /** Pair time. */
  readonly stamp: number
}

/** The `log` messages of this transfer build a new state. */
export interface BeginFilesMessage {
  readonly type: 'begin-files'
  readonly ask: number
  /** If the follower's own files lead to this many frames, the log alone is enough. */
  readonly cut: number | undefined
  /** The primary's epoch history, whose causes no log has. */
  readonly epochs: readonly (EpochMarks & { readonly epoch: number; readonly at: number })[]
}

/** Which archive the sender uses. Its `id` is empty while that is unknown. */
export interface ArchiveMessage {
  readonly type: 'archive'
  readonly hasArchive: boolean
  readonly id: string
}

const maxArchiveIdBytes = 64

/** Asks the peer for the turn to compact, or grants its request. */
export interface TurnMessage {
  readonly type: 'turn'
  readonly ask: number
  readonly isGrant: boolean
}

/** A page of a service's tables or a part of one, as a view of the packet. `log-read` answers it. */
export interface RowsMessage {
  readonly type: 'rows'
  readonly ask: number
  readonly endsPage: boolean
  readonly bytes: Uint8Array
}

export type StorageMessage =
  /**
   * From a primary with `sync: 'always'`: its disk has the frames up to `frameNo`. From a follower,
   * once per transfer: its disk is ready for pairing.
   */
  | { readonly type: 'durable'; readonly epoch: Epoch; readonly frameNo: number }
  | PositionMessage
  | HeldMessage
  /** The next bytes of the primary's log, as a view of the packet. */
  | { readonly type: 'log'; readonly ask: number; readonly bytes: Uint8Array }
  /** The follower has applied one `log` message. */
  | { readonly type: 'log-read'; readonly ask: number }
  | EndLogMessage
  | BeginFilesMessage
  | TurnMessage
  | ArchiveMessage
  | RowsMessage
  | { readonly type: 'files'; readonly ask: number; readonly step: (typeof fileSteps)[number] }

export function writeStorageMessage(writer: PacketWriter, message: StorageMessage): void {
  writer.begin(messageType[message.type])
  if (message.type === 'durable') writer.u48(message.epoch).u48(message.frameNo)
  else if (message.type === 'archive') writer.u8(Number(message.hasArchive)).string(message.id)
  else writer.u48(message.ask)
  if (message.type === 'position') {
    writer.raw(historyToBytes(message.history)).raw(historyToBytes(message.series))
    writer.u48(message.epoch).u48(message.processed).u48(message.logged)
  }
  if (message.type === 'held') writeHeld(writer, message)
  if (message.type === 'rows') writer.u8(Number(message.endsPage)).raw(message.bytes)
  if (message.type === 'log') writer.raw(message.bytes)
  if (message.type === 'end-log') writer.u48(message.epoch).u48(message.frameNo).u48(message.stamp)
  if (message.type === 'turn') writer.u8(Number(message.isGrant))
  if (message.type === 'files') writer.u8(fileSteps.indexOf(message.step))
  if (message.type === 'begin-files') {
    writer.u48(message.cut ?? maxU48).u8(message.epochs.length)
    for (const { epoch, at, cause, isUncompared } of message.epochs) {
      const isSame = (each: EpochMarks) =>
        each.cause === cause && each.isUncompared === isUncompared
      writer.u48(epoch).u48(at).u8(causes.findIndex(isSame))
    }
  }
  writer.end()
}

export function readStorageMessage(type: number, reader: BodyReader): StorageMessage | undefined {
  if (type === messageType.archive)
    return { type: 'archive', hasArchive: reader.u8() === 1, id: reader.string(maxArchiveIdBytes) }
  const first = reader.u48()
  switch (type) {
    case messageType.durable:
      return { type: 'durable', epoch: epochOf(first), frameNo: reader.u48() }
    case messageType.position:
      return readPosition(first, reader)
    case messageType.held:
      return readHeld(first, reader)
    case messageType.log:
      return { type: 'log', ask: first, bytes: reader.rest() }
    case messageType.rows: {
      const endsPage = [false, true][reader.u8()]
      return endsPage === undefined
        ? undefined
        : { type: 'rows', ask: first, endsPage, bytes: reader.rest() }
    }
    case messageType['log-read']:
      return { type: 'log-read', ask: first }
    case messageType['end-log']: {
      const epoch = epochOf(reader.u48())
      return { type: 'end-log', ask: first, epoch, frameNo: reader.u48(), stamp: reader.u48() }
    }
    case messageType['begin-files']:
      return readBeginFiles(first, reader)
    case messageType.files: {
      const step = fileSteps[reader.u8()]
      return step && { type: 'files', ask: first, step }
    }
    case messageType.turn: {
      const isGrant = [false, true][reader.u8()]
      return isGrant === undefined ? undefined : { type: 'turn', ask: first, isGrant }
    }
    default:
      return undefined
  }
}

function readBeginFiles(ask: number, reader: BodyReader): BeginFilesMessage | undefined {
  let isValid = true
  const cut = reader.u48()
  const epochs = reader.list(reader.u8(), () => {
    const [start, code] = [{ epoch: reader.u48(), at: reader.u48() }, reader.u8()]
    isValid &&= code < causes.length
    return { ...start, ...causes[code] }
  })
  if (!isValid) return undefined
  return { type: 'begin-files', ask, cut: cut === maxU48 ? undefined : cut, epochs }
}

function readPosition(ask: number, reader: BodyReader): PositionMessage | undefined {
  const [history, series] = [readHistory(reader), readHistory(reader)]
  const end = { epoch: epochOf(reader.u48()), processed: reader.u48(), logged: reader.u48() }
  return history && series && { type: 'position', ask, history, series, ...end }
}

function writeHeld(writer: PacketWriter, held: HeldMessage): void {
  const { history, frames, committed = maxU48, epochs } = held
  writer.raw(historyToBytes(history)).u48(frames).u48(committed)
  const flags = bitsOf([held.areAccepted, held.isUnread, held.hasArbiter, held.isRestored])
  writer.u8(flags).u8(epochs.length)
  for (const { epoch, at } of epochs) writer.u48(epoch).u48(at)
}

function readHeld(ask: number, reader: BodyReader): HeldMessage | undefined {
  const [history, frames, committed] = [readHistory(reader), reader.u48(), reader.u48()]
  const flags = reader.u8()
  if (flags > 15) return undefined
  return {
    ...{ type: 'held', ask, history, frames },
    committed: committed === maxU48 ? undefined : committed,
    areAccepted: (flags & 1) > 0,
    isUnread: (flags & 2) > 0,
    hasArbiter: (flags & 4) > 0,
    isRestored: (flags & 8) > 0,
    epochs: reader.list(reader.u8(), () => ({ epoch: reader.u48(), at: reader.u48() })),
  }
}
