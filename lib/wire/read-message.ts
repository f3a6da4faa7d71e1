/**
 * Decodes the messages of the data link.
 *
 * Input may be truncated or forged. Decoding never throws, and allocates in proportion to the bytes
 * received, not to a claimed count or length.
 */

import { epochOf, incarnationOf } from '../util/branded.js'
import { BodyReader } from './body.js'
import { readHistory } from './fields.js'
import { maxSourceNameBytes } from './limits.js'
import { readLongMessage } from './long-queries.js'
import {
  frameKinds,
  type Message,
  maxReasonBytes,
  messageType,
  outcomeBit,
  type SentNotice,
  type StateDigest,
} from './message.js'
import { readMixedProgress, readNumbers } from './mixed-version.js'
import { readIndexMessage } from './read-index.js'
import { readStorageMessage } from './storage-messages.js'
import { readUpgradeMessage } from './upgrade-messages.js'
import { readVerificationMessage } from './verification.js'

const sharedReader = new BodyReader()

/**
 * Returns undefined if `body` is invalid, in which case the caller must close the link. The `data`
 * and `bytes` of a message are views of `body`.
 */
export function readMessage(body: Uint8Array): Message | undefined {
  const reader = sharedReader.of(body)
  const message = readFields(reader.u8(), reader)
  return message !== undefined && reader.isComplete ? message : undefined
}

function readFields(type: number, reader: BodyReader): Message | undefined {
  switch (type) {
    case messageType.frame:
      return readFrame(reader)
    case messageType.acknowledge:
      return {
        type: 'acknowledge',
        epoch: epochOf(reader.u48()),
        frameNo: reader.u48(),
        progressNo: reader.u48(),
      }
    case messageType.progress:
      return readProgress(reader)
    case messageType.askLoad:
      return { type: 'ask-load', ask: reader.u48(), highest: epochOf(reader.u48()) }
    case messageType.beginPages:
      return { type: 'begin-pages', ask: reader.u48() }
    case messageType.beginLoad:
      return readBeginLoad(reader)
    case messageType.chunk:
      return { type: 'chunk', bytes: reader.rest() }
    case messageType.refuseLoad:
      return { type: 'refuse-load', ask: reader.u48(), reason: reader.string(maxReasonBytes) }
    case messageType.inSync:
      return readInSync(reader)
    case messageType.askResume:
      return readAskResume(reader)
    case messageType.resume:
      return { type: 'resume', epoch: epochOf(reader.u48()), frameNo: reader.u48() }
    case messageType.refuseResume:
      return { type: 'refuse-resume' }
    case messageType.digest:
    case messageType.digestSlice:
      return {
        type: 'digest',
        epoch: epochOf(reader.u48()),
        ...readDigest(reader, type === messageType.digestSlice),
      }
    case messageType.forward:
      return {
        type: 'forward',
        source: reader.string(maxSourceNameBytes),
        seq: reader.u48(),
        data: reader.rest(),
      }
    case messageType.refuseForward:
      return {
        type: 'refuse-forward',
        source: reader.string(maxSourceNameBytes),
        seq: reader.u48(),
        code: reader.string(maxReasonBytes),
        expected: reader.u48(),
      }
    case messageType.handOver:
      return readHandOver(reader)
    case messageType.said:
      return readMixedProgress(reader)
    case messageType.numbers:
      return readNumbers(reader)
    case messageType.problems:
      return readProblems(reader)
    default:
      return (
        readUpgradeMessage(type, reader) ??
        readVerificationMessage(type, reader) ??
        readIndexMessage(type, reader) ??
        readLongMessage(type, reader) ??
        readStorageMessage(type, reader)
      )
  }
}

export function readDigest(reader: BodyReader, isSlice: boolean): StateDigest {
  const whole = { frameNo: reader.u48(), digest: reader.u64() }
  return isSlice ? { ...whole, slice: { index: reader.u32(), work: reader.u32() } } : whole
}

function readProblems(reader: BodyReader): Message {
  const entries = Array.from({ length: reader.u8() }, () => [
    reader.string(maxReasonBytes),
    reader.string(maxReasonBytes),
  ])
  return { type: 'problems', causes: Object.fromEntries(entries) }
}

function readFrame(reader: BodyReader): Message | undefined {
  const epoch = epochOf(reader.u48())
  const frameNo = reader.u48()
  const stamp = reader.f64()
  const kindByte = reader.u8()
  const kind = frameKinds[kindByte & ~outcomeBit]
  const source = reader.string(maxSourceNameBytes)
  const seq = reader.u48()
  const outcome = kindByte & outcomeBit ? reader.raw(reader.u32()) : undefined
  const data = reader.rest()
  if (kind === undefined) return undefined
  if (outcome) return { type: 'frame', epoch, frameNo, stamp, kind, source, seq, data, outcome }
  return { type: 'frame', epoch, frameNo, stamp, kind, source, seq, data }
}

function readProgress(reader: BodyReader): Message | undefined {
  const epoch = epochOf(reader.u48())
  const progressNo = reader.u48()
  const done = reader.u48()
  const count = reader.u32()
  const sent: SentNotice[] = []
  // The count is untrusted. Reading stops at the end of the body, so a forged one costs nothing.
  for (let index = 0; index < count && reader.isValid; index += 1) {
    sent.push({
      channel: reader.u16(),
      number: reader.u48(),
      bytes: reader.u32(),
      digest: reader.u32(),
    })
  }
  return { type: 'progress', epoch, progressNo, done, sent }
}

function readBeginLoad(reader: BodyReader): Message | undefined {
  const epoch = epochOf(reader.u48())
  const history = readHistory(reader)
  const frameNo = reader.u48()
  const snapshotBytes = reader.u48()
  const ask = reader.u48()
  if (history === undefined) return undefined
  return { type: 'begin-load', epoch, history, frameNo, snapshotBytes, ask }
}

function readInSync(reader: BodyReader): Message | undefined {
  const epoch = epochOf(reader.u48())
  const incarnation = reader.u64()
  if (incarnation === 0n) return undefined
  return { type: 'in-sync', epoch, incarnation: incarnationOf(incarnation) }
}

function readAskResume(reader: BodyReader): Message | undefined {
  const epoch = epochOf(reader.u48())
  const history = readHistory(reader)
  const frameNo = reader.u48()
  if (history === undefined) return undefined
  return { type: 'ask-resume', epoch, history, frameNo }
}

function readHandOver(reader: BodyReader): Message | undefined {
  const former = epochOf(reader.u48())
  const epoch = epochOf(reader.u48())
  const history = readHistory(reader)
  const frameNo = reader.u48()
  const outputs = reader.u48()
  const ask = reader.u48()
  if (history === undefined) return undefined
  return { type: 'hand-over', former, epoch, history, frameNo, outputs, ask }
}
