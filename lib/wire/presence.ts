/**
 * The presence in a heartbeat: 128 bytes that describe the sender's role. The addon carries them,
 * and uses only the fields in native/heartbeat/presence_layout.hpp.
 *
 *       0 u8 version (1)   1 u8 role   2 u8 mode   3 u8 flags (1: empty member)   4 u32 zero
 *       8 u64 epoch                       16 16 bytes history (zero: none)
 *      32 u64 draw                        40 u64 draw echo
 *      48 u64 in-sync incarnation         56 u64 epoch stepped down from
 *      64 u64 step-down request (epoch)   72 u64 settings digest
 *      80 u8 resync reason (0: none)      81 u8 consecutive resyncs   82 u16 zero
 *      84 u32 resync delay in ms
 *      88 u64 split brain: the peer's epoch (0: none)    96 u64 inputs accepted while solo
 *     104 u64 frames before going solo   112 u64 frames in total
 *     120 u64 claimed epoch
 *
 * A starting member with `storage` uses fields that 0.1.0 ignores in that role:
 *
 *      48 u48 stored frames   54 u8 kind of stored state (from 1)
 *      55 u8 flags (1: complete or stalled, 2: solo or salvageable, 4: closed or a damaged copy,
 *                  8: restored, 16: solo or in sync, 64: has given way)
 *      48 u48 lost epoch, if the disk is empty and flag 1 is set
 *      16 u48 epoch of the last frame, if the state is unusable
 *
 * While it recovers, flag 4 says that the epoch, the frames and flags 2 and 16 are those of its log's
 * end. Releases before 0.6.0 read only that epoch.
 *
 * Version 1 of the quorum fields (docs/PROTOCOL.md#two-of-three) uses bytes that 0.3.0 ignores in each role:
 *
 *     starting:  88 u48 epoch of the consent   96 u48 highest epoch   104 u8 version
 *                flag 32 at 55: claim permit
 *     others:    40 u8 version   41 u8 flags (1: claim permit, 2: honours it)   44 u32 repair nonce
 *
 * A member with two copies (docs/PROTOCOL.md#two-copies) sets flag 4 at 41, or flag 128 at 55 while it
 * is starting. It gives no consent, and has version 2 at 104 for its ballot:
 *
 *     88 u48 highest epoch   96 u48 vote   112 u48 the witness's folder epoch
 *
 * As primary, it sets flag 16 at 41 once its peer's folder has joined its history.
 *
 * A primary or follower sets flag 8 at 41 if its peer has two copies. One with two copies also does so if its
 * peer has set that flag. It then has in place of the split brain:
 *
 *     96 3 × u48 folder epochs   114 u48 last epoch of the log that a loading member has brought
 *     flag 32 at 41: the vote file of a loading member had no folder epochs
 *
 * Little-endian. Reserved bytes must be zero, so that a later version can use them.
 */

import type { Mode, ResyncReason, Role, SplitBrainWork } from '../api/events.js'
import type { Presence, ResyncInfo, StoredState } from '../core/state.js'
import { type Epoch, epochOf, incarnationOf, millis } from '../util/branded.js'
import { folderParties, readFolderEpochs } from '../util/folder-epochs.js'
import { bitsOf, epochAt, historyFromBytes, historyToBytes, safeIntegerAt } from './fields.js'
import { maxU48 } from './packet.js'

/** A test compares this with the addon's `facts.presenceBytes`. */
export const presenceBytes = 128

const version = 1
const roles: readonly Role[] = ['starting', 'loading', 'standby', 'primary', 'fenced', 'stopped']
const modes: readonly (Mode | undefined)[] = [undefined, 'solo', 'paired', 'waiting']
const reasons: readonly (ResyncReason | undefined)[] = [
  undefined,
  'gap',
  'divergence',
  'overflow',
  'lag',
  'state',
  'protocol',
  'asked',
  'dropped',
  'refused',
]
const emptyFlag = 1
const quorumVersion = 1
const startingPermitFlag = 32
const givenWayFlag = 64
const twoCopiesFlag = 128
const foldersFlag = 8
const sharedHistoryFlag = 16
const firstJoinFlag = 32
const ballotVersion = 2
const storedKinds = [undefined, 'recovering', 'empty', 'recovered', 'unusable'] as const

export function encodePresence(presence: Presence): Uint8Array {
  const bytes = new Uint8Array(presenceBytes)
  const view = new DataView(bytes.buffer)
  view.setUint8(0, version)
  view.setUint8(1, roles.indexOf(presence.role))
  view.setUint8(2, modes.indexOf(presence.mode))
  view.setUint8(3, presence.isBlank ? emptyFlag : 0)
  view.setBigUint64(8, BigInt(presence.epoch), true)
  bytes.set(historyToBytes(presence.history), 16)
  view.setBigUint64(32, presence.draw, true)
  view.setBigUint64(40, presence.drawEcho, true)
  view.setBigUint64(48, presence.inSync ?? 0n, true)
  view.setBigUint64(56, BigInt(presence.renounced), true)
  view.setBigUint64(64, BigInt(presence.askRenounce), true)
  view.setBigUint64(120, BigInt(presence.claimed), true)
  view.setBigUint64(72, presence.settings, true)
  const { lost } = presence
  if (lost) {
    view.setUint8(80, reasons.indexOf(lost.reason))
    view.setUint8(81, lost.inARow)
    view.setUint32(84, lost.wait, true)
  }
  const { weight } = presence
  if (weight) {
    view.setBigUint64(88, BigInt(weight.against), true)
    view.setBigUint64(96, BigInt(weight.alone), true)
    view.setBigUint64(104, BigInt(weight.from), true)
    view.setBigUint64(112, BigInt(weight.whole), true)
  }
  if (presence.stored) writeStored(Buffer.from(bytes.buffer), presence.stored)
  writeQuorum(Buffer.from(bytes.buffer), presence)
  return bytes
}

/** Whether the quorum fields of a member that is not starting take the place of its draw echo. */
export function hasQuorumFields(presence: Presence): boolean {
  return quorumFlagsOf(presence) !== 0 || Boolean(presence.repairNonce)
}

function quorumFlagsOf(presence: Presence): number {
  const { hasClaimPermit, honoursPermit, hasTwoCopies, folders } = presence
  const notes = [folders !== undefined, presence.isHistoryShared, presence.isFirstJoin]
  return bitsOf([hasClaimPermit, honoursPermit, hasTwoCopies, ...notes])
}

function writeQuorum(bytes: Buffer, presence: Presence): void {
  const { role, stored, consent, hasClaimPermit, repairNonce = 0 } = presence
  const { hasTwoCopies, ballot, folders, logEpoch = 0 } = presence
  if (role === 'starting' && hasTwoCopies) bytes.writeUInt8(bytes.readUInt8(55) | twoCopiesFlag, 55)
  if (role !== 'starting') {
    if (!hasQuorumFields(presence)) return
    bytes.set([quorumVersion, quorumFlagsOf(presence)], 40)
    bytes.writeUInt32LE(repairNonce, 44)
    const epochs = folders ? [...folderParties.map((party) => folders[party]), logEpoch] : []
    for (const [index, epoch] of epochs.entries())
      bytes.writeUIntLE(Math.min(epoch, maxU48), 96 + 6 * index, 6)
  } else if (ballot && ballot.highest <= maxU48) {
    bytes.writeUIntLE(ballot.highest, 88, 6)
    bytes.writeUIntLE(ballot.vote, 96, 6)
    bytes.writeUInt8(ballotVersion, 104)
    bytes.writeUIntLE(Math.min(ballot.witnessEpoch, maxU48), 112, 6)
  } else if (consent && consent.highest <= maxU48) {
    bytes.writeUIntLE(consent.epoch, 88, 6)
    bytes.writeUIntLE(consent.highest, 96, 6)
    bytes.writeUInt8(quorumVersion, 104)
  } else if (hasClaimPermit && stored)
    bytes.writeUInt8(bytes.readUInt8(55) | startingPermitFlag, 55)
}

function quorumAt(bytes: Buffer, role: Role): Partial<Presence> {
  if (role === 'starting') {
    const [first, second] = [epochOf(bytes.readUIntLE(88, 6)), epochOf(bytes.readUIntLE(96, 6))]
    if (bytes[104] === quorumVersion)
      return { weight: undefined, consent: { epoch: first, highest: second } }
    const ballot = { highest: first, vote: second, witnessEpoch: bytes.readUIntLE(112, 6) }
    return {
      ...(bytes.readUInt8(55) & startingPermitFlag && { hasClaimPermit: true }),
      ...(bytes.readUInt8(55) & twoCopiesFlag && { hasTwoCopies: true }),
      ...(bytes[104] === ballotVersion && { weight: undefined, ballot }),
    }
  }
  if (bytes[40] !== quorumVersion) return {}
  const [flags, repairNonce] = [bytes.readUInt8(41), bytes.readUInt32LE(44)]
  return {
    drawEcho: 0n,
    ...(flags & 1 && { hasClaimPermit: true }),
    ...(flags & 2 && { honoursPermit: true }),
    ...(flags & 4 && { hasTwoCopies: true }),
    ...(flags & sharedHistoryFlag && { isHistoryShared: true }),
    ...(flags & firstJoinFlag && { isFirstJoin: true }),
    ...(repairNonce && { repairNonce }),
    ...(flags & foldersFlag && {
      folders: readFolderEpochs((index) => bytes.readUIntLE(96 + 6 * index, 6)),
      ...(role === 'loading' && { logEpoch: bytes.readUIntLE(114, 6) }),
    }),
  }
}

function writeStored(bytes: Buffer, stored: StoredState): void {
  bytes.writeUInt8(storedKinds.indexOf(stored.kind), 54)
  if (stored.kind === 'empty' && stored.lostEpoch !== undefined) {
    bytes.writeUIntLE(Math.min(stored.lostEpoch, maxU48), 48, 6)
    bytes.writeUInt8(1, 55)
  }
  if (stored.kind === 'recovering') {
    const { isStalled, end } = stored
    bytes.writeUIntLE(end?.frames ?? 0, 48, 6)
    bytes.writeUInt8(
      bitsOf([isStalled, end?.isSolo, end !== undefined, false, end?.areAccepted]),
      55,
    )
  }
  if (!('frames' in stored)) return
  const flags =
    stored.kind === 'recovered'
      ? [stored.isComplete, stored.isSolo, stored.isClosed, stored.isRestored, stored.areAccepted]
      : [stored.isComplete, stored.isSalvageable, stored.isDamagedCopy]
  bytes.writeUIntLE(stored.frames, 48, 6)
  bytes.writeUInt8(bitsOf(flags) | ('hasGivenWay' in stored ? givenWayFlag : 0), 55)
  if (stored.kind === 'unusable') bytes.writeUIntLE(stored.frameEpoch, 16, 6)
}

/** The fields of a starting member with `storage`; none if there are no valid ones. */
function storedAt(bytes: Buffer, epoch: Epoch): Partial<Presence> {
  const kind = storedKinds[bytes.readUInt8(54)]
  const has = (bit: number) => (bytes.readUInt8(55) & bit) > 0
  const [isComplete, hasFlag] = [has(1), has(2)]
  const end = { epoch, frames: bytes.readUIntLE(48, 6), isComplete }
  const history = historyFromBytes(bytes.subarray(16, 32))
  if (kind === 'unusable') {
    const frameEpoch = epochOf(bytes.readUIntLE(16, 6))
    const damage = has(4) && { isDamagedCopy: true as const }
    const stored = { kind, ...end, frameEpoch, isSalvageable: hasFlag, ...damage }
    return { stored, inSync: undefined, history: undefined }
  }
  if (kind === 'empty' && has(1)) {
    return { stored: { kind, lostEpoch: epochOf(end.frames) }, inSync: undefined }
  }
  if (kind === 'empty') return { stored: { kind }, inSync: undefined }
  if (kind === 'recovering') {
    const announced = { epoch, frames: end.frames, isSolo: hasFlag, areAccepted: has(16) }
    const notes = { ...(has(1) && { isStalled: true as const }), ...(has(4) && { end: announced }) }
    return { stored: { kind, ...notes }, inSync: undefined }
  }
  if (kind === undefined || history === undefined) return {}
  const notes = {
    ...(has(4) && { isClosed: true as const }),
    ...(has(8) && { isRestored: true as const }),
    ...(has(16) && { areAccepted: true as const }),
    ...(has(givenWayFlag) && { hasGivenWay: true as const }),
  }
  return { stored: { kind, ...end, history, isSolo: hasFlag, ...notes }, inSync: undefined }
}

/**
 * Returns undefined if `bytes` is not a valid presence of this version. Without quorum fields, the draw
 * echo may hold the digest of the fixed settings, and one digest in 256 begins like those fields.
 * `fixedSettings` is the reader's digest, which a peer that can pair with it has too.
 */
export function decodePresence(bytes: Uint8Array, fixedSettings = 0n): Presence | undefined {
  if (bytes.length !== presenceBytes) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const role = roles[view.getUint8(1)]
  const flags = view.getUint8(3)
  const isReservedZero = view.getUint32(4) === 0 && view.getUint16(82) === 0
  if (view.getUint8(0) !== version || role === undefined || !isReservedZero) return undefined
  if (view.getUint8(2) >= modes.length || flags > emptyFlag) return undefined
  const epoch = epochAt(view, 8)
  const renounced = epochAt(view, 56)
  const claimed = epochAt(view, 120)
  const askRenounce = epochAt(view, 64)
  if (epoch === undefined || renounced === undefined) return undefined
  if (claimed === undefined || askRenounce === undefined) return undefined
  const hasLost = view.getUint8(80) > 0
  const isLostValid = hasLost || (view.getUint8(81) === 0 && view.getUint32(84) === 0)
  if (view.getUint8(80) >= reasons.length || !isLostValid) return undefined
  const inSync = view.getBigUint64(48, true)
  const drawEcho = view.getBigUint64(40, true)
  const hasDigest = role !== 'starting' && drawEcho === fixedSettings
  const quorum = hasDigest ? {} : quorumAt(Buffer.from(bytes), role)
  const weight = quorum.folders && view.getBigUint64(88) === 0n ? undefined : weightAt(view)
  if (weight === 'invalid') return undefined
  return {
    role,
    mode: modes[view.getUint8(2)],
    isBlank: flags === emptyFlag,
    epoch,
    history: historyFromBytes(bytes.subarray(16, 32)),
    draw: view.getBigUint64(32, true),
    drawEcho,
    inSync: inSync === 0n ? undefined : incarnationOf(inSync),
    renounced,
    claimed,
    askRenounce,
    lost: lostAt(view),
    weight,
    settings: view.getBigUint64(72, true),
    ...(role === 'starting' && storedAt(Buffer.from(bytes), epoch)),
    ...quorum,
  }
}

function lostAt(view: DataView): ResyncInfo | undefined {
  const reason = reasons[view.getUint8(80)]
  if (reason === undefined) return undefined
  return { reason, inARow: view.getUint8(81), wait: millis(view.getUint32(84, true)) }
}

function weightAt(view: DataView): SplitBrainWork | undefined | 'invalid' {
  const against = epochAt(view, 88)
  const alone = safeIntegerAt(view, 96)
  const from = safeIntegerAt(view, 104)
  const whole = safeIntegerAt(view, 112)
  if (against === undefined || alone === undefined) return 'invalid'
  if (from === undefined || whole === undefined) return 'invalid'
  if (against > 0) return { against, alone, from, whole }
  return alone === 0 && from === 0 && whole === 0 ? undefined : 'invalid'
}
