/**
 * The slices by which two states are compared by value, on the data link and in a log, and the
 * messages around them (docs/PROTOCOL.md#verifying-a-service). The messages need protocol version 4.
 */

import { type Epoch, epochOf } from '../util/branded.js'
import { BodyReader } from './body.js'
import type { PacketWriter } from './packet.js'

const messageType = { compare: 48, verified: 49, diverged: 50, 'offer-load': 51 } as const

/**
 * What a pass walks, indexed by the byte on the wire: everything, all but a service's tables, the
 * application's state alone, or nothing.
 */
const digestScopes = ['all', 'data', 'state', 'none'] as const
export type DigestScope = (typeof digestScopes)[number]

/** The most numbers in `PassSlice.repeats`. At four bytes each, they fit the smallest packet. */
export const maxRepeats = 65_534

/** Checks from this number on are probes, which only ask whether the follower's event loop runs. */
export const firstProbeNo: number = 2 ** 47

/** One step of a pass, with all that another state needs to take the same step. */
export interface PassSlice {
  readonly slice: { readonly index: number; readonly work: number }
  readonly digest: bigint
  /** See `VisitedObjects`. */
  readonly repeats: readonly number[]
}

/** A slice of the primary's state after `frameNo`. */
export interface Comparison extends PassSlice {
  readonly frameNo: number
  readonly scope: DigestScope
  /** Repeated in `verified`. 0 marks a periodic pass, which gets no answer. */
  readonly checkNo: number
}

export type VerificationMessage =
  | ({ readonly type: 'compare'; readonly epoch: Epoch } & Comparison)
  /** The next slice of this check has matched, and so have all results before it. */
  | { readonly type: 'verified'; readonly checkNo: number }
  /** The follower has given up its stream because it differs. */
  | { readonly type: 'diverged' }
  /** The primary holds its input for a handover, so the follower need not wait out its back-off. */
  | { readonly type: 'offer-load' }

export function isVerificationMessage(message: {
  readonly type: string
}): message is VerificationMessage {
  return Object.hasOwn(messageType, message.type)
}

export function writeVerificationMessage(writer: PacketWriter, message: VerificationMessage): void {
  writer.begin(messageType[message.type])
  if ('checkNo' in message) writer.u48(message.checkNo)
  if (message.type === 'compare') {
    writer.u48(message.epoch).u48(message.frameNo).u8(digestScopes.indexOf(message.scope))
    writeSlice(writer, message)
  }
  writer.end()
}

/** Returns undefined for another type. The caller must check `reader.isComplete`. */
export function readVerificationMessage(
  type: number,
  reader: BodyReader,
): VerificationMessage | undefined {
  switch (type) {
    case messageType.compare: {
      const head = { checkNo: reader.u48(), epoch: epochOf(reader.u48()), frameNo: reader.u48() }
      const scope = digestScopes[reader.u8()]
      return scope && { type: 'compare', ...head, scope, ...readSlice(reader) }
    }
    case messageType.verified:
      return { type: 'verified', checkNo: reader.u48() }
    case messageType.diverged:
      return { type: 'diverged' }
    case messageType['offer-load']:
      return { type: 'offer-load' }
    default:
      return undefined
  }
}

/** A slice of a member's own state, in the scope `data`, after the frame at `position`. */
export interface LoggedSlice extends PassSlice {
  readonly position: number
  readonly isLast: boolean
}

/** Release 0.3.0 reads this as no results for frame 0, which does not exist, and ignores the rest. */
const loggedSlicePrefix = Uint8Array.of(0, 0, 0, 0, 0, 0, 1, 0, 0)
/** Increment this when the walk or the hash changes. Other versions are not compared. */
const loggedSliceVersion = 1

/** The content of a `part` entry: prefix │ u32 length │ u8 version │ u48 position │ u8 last │ slice */
export function encodeLoggedSlice(writer: PacketWriter, logged: LoggedSlice): Uint8Array {
  writer.begin(loggedSliceVersion).u48(logged.position).u8(Number(logged.isLast))
  writeSlice(writer, logged)
  writer.end()
  return Buffer.concat([loggedSlicePrefix, writer.take()])
}

/** Returns undefined if the `part` entry holds anything else. */
export function decodeLoggedSlice(bytes: Uint8Array): LoggedSlice | undefined {
  if (loggedSlicePrefix.some((byte, at) => bytes[at] !== byte)) return undefined
  const reader = new BodyReader().of(bytes.subarray(loggedSlicePrefix.length + 4))
  if (reader.u8() !== loggedSliceVersion) return undefined
  const logged = { position: reader.u48(), isLast: reader.u8() === 1, ...readSlice(reader) }
  return reader.isComplete ? logged : undefined
}

function writeSlice(writer: PacketWriter, { slice, digest, repeats }: PassSlice): void {
  writer.u32(slice.index).u32(slice.work).u64(digest).u16(repeats.length)
  for (const number of repeats) writer.u32(number)
}

function readSlice(reader: BodyReader): PassSlice {
  const slice = { index: reader.u32(), work: reader.u32() }
  return { slice, digest: reader.u64(), repeats: reader.list(reader.u16(), () => reader.u32()) }
}
