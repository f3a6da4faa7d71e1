/**
 * Fuzzes every decoder of external input with mutations of valid bytes. Each may fail only in its
 * declared way, and must not read outside its input.
 *
 * FUZZ_SECONDS runs each case that long, with a seed that fast-check prints. The default is a few
 * hundred runs.
 */

import { isDeepStrictEqual } from 'node:util'
import { serialize } from 'node:v8'
import t from 'tap'
import { isPairError } from '#lib/api/errors.js'
import { parseRange, parseSwap, parseToken } from '#lib/arbiter/etcd/messages.js'
import { decodeMemberFile, encodeMemberFile } from '#lib/files/record-store.js'
import { checksum, decodeEnvelope, encodeEnvelope } from '#lib/receiver/index.js'
import { deserializeState } from '#lib/server/replica/snapshot.js'
import { epochOf, historyId, incarnationOf } from '#lib/util/branded.js'
import { crc32c } from '#lib/wire/crc32c.js'
import {
  decodeHello,
  decodeRefusal,
  decodeSide,
  encodeHello,
  encodeRefusal,
  encodeSide,
} from '#lib/wire/hello.js'
import { blockHeader, type JournalEntry, journalStart, writeEntry } from '#lib/wire/journal.js'
import { type Message, writeMessage } from '#lib/wire/message.js'
import { PacketDecoder, PacketWriter, packetHeaderBytes } from '#lib/wire/packet.js'
import { decodePresence, encodePresence } from '#lib/wire/presence.js'
import { readJournalEntries } from '#lib/wire/read-journal.js'
import { readMessage } from '#lib/wire/read-message.js'
import { decodeRecord, encodeRecord } from '#lib/wire/record.js'
import { decodeRecordFile, encodeRecordFile } from '#lib/wire/record-file.js'
import { decodeWitnessRequest, decodeWitnessResponse, encodeWitness } from '#lib/wire/witness.js'
import { fc } from '../support/fast-check.js'
import { change, changed, effort, fuzzSeconds } from './changes.js'

const history = historyId('0123456789abcdef0123456789abcdef')
const epoch = epochOf(101)
const data = Uint8Array.from({ length: 40 }, (_, index) => index)

function bodiesOf(...messages: readonly Message[]): readonly Uint8Array[] {
  const writer = new PacketWriter(100_000)
  for (const message of messages) writeMessage(writer, message)
  const bodies: Uint8Array[] = []
  new PacketDecoder(100_000).push(writer.take(), (body) => bodies.push(Uint8Array.from(body)))
  return bodies
}

const bodyOf = (packet: Uint8Array): Uint8Array => packet.subarray(packetHeaderBytes)
const hello = {
  protocol: 1,
  oldestProtocol: 1,
  pair: 'line-4',
  member: 'b',
  incarnation: incarnationOf(9n),
  settings: { node: '20', zone: 'UTC' },
} as const
const origin = { kind: 'input', source: 'gauge', seq: 7, data } as const
const processed = { isSkipped: false, outputCount: 1, fault: '' } as const
const notice = { channel: 3, number: 4, bytes: 5, digest: 6 }
const record = {
  history,
  epoch,
  primary: 'a',
  inSync: [{ member: 'a', incarnation: incarnationOf(2n) }],
  claim: 1n,
} as const
const recordBytes = encodeRecord(record)
const presence = encodePresence({
  role: 'primary',
  mode: 'paired',
  isBlank: false,
  epoch,
  history,
  draw: 0n,
  drawEcho: 0n,
  inSync: incarnationOf(20n),
  renounced: epochOf(0),
  claimed: epochOf(0),
  askRenounce: epoch,
  lost: undefined,
  weight: undefined,
  settings: 77n,
})
const output = { pair: 'line-4', history, epoch: 5, firstOfEpoch: 51, channel: 'alarm', number: 53 }
const envelope = encodeEnvelope({ ...output, digest: checksum(data), data, isRepeat: true })
const state = {
  list: [1, -2.5, 'three'],
  map: new Map([[1n, new Uint16Array([4, 5])]]),
  at: new Date(6),
}

function journalBody(...entries: readonly JournalEntry[]): Uint8Array {
  const writer = new PacketWriter(100_000)
  for (const entry of entries) writeEntry(writer, entry)
  return writer.take()
}

/** The entries of a journal that has this block, whose checksum is right. */
function entriesIn(body: Uint8Array): readonly JournalEntry[] {
  const file = Buffer.concat([journalStart, blockHeader(body, crc32c(body)), body])
  return [...readJournalEntries((at, length) => file.subarray(at, at + length))]
}

/** What each question makes of one answer, whatever its status; nothing where it is no JSON. */
function answersOfEtcd(bytes: Uint8Array): unknown {
  let body: unknown
  try {
    body = JSON.parse(Buffer.from(bytes).toString())
  } catch {
    // As the gateway's client hands it on.
  }
  return [200, 401].flatMap((status) =>
    [parseRange, parseSwap, parseToken].map((read) => read(status, body)),
  )
}

/** One decoder, bytes that it takes, and what it may throw. */
interface Case {
  readonly name: string
  readonly good: readonly Uint8Array[]
  readonly decode: (bytes: Uint8Array) => unknown
  readonly isDeclared?: (error: unknown) => boolean
}

const cases: readonly Case[] = [
  { name: 'hello', good: [bodyOf(encodeHello(hello))], decode: decodeHello },
  {
    name: 'refusal',
    good: [bodyOf(encodeRefusal({ code: 'ERR_HOTPAIR_PEER_SETTINGS', message: 'they differ' }))],
    decode: decodeRefusal,
  },
  { name: 'side', good: [bodyOf(encodeSide(5))], decode: decodeSide },
  {
    name: 'message',
    good: bodiesOf(
      { type: 'frame', epoch, frameNo: 8, stamp: 9.5, ...origin },
      { type: 'progress', epoch, progressNo: 1, done: 2, sent: [notice, notice] },
      { type: 'begin-load', epoch, history, frameNo: 1, snapshotBytes: 100, ask: 1 },
      { type: 'forward', source: 'gauge', seq: 7, data },
      { type: 'refuse-load', ask: 3, reason: 'not now' },
      {
        ...{ type: 'said', epoch, from: 3, before: 5 },
        frames: [{ frameNo: 4, digest: 7 }],
        channels: [{ name: 'alarm', before: 4, begun: 9 }],
      },
      { type: 'numbers', epoch, series: history, channels: [{ name: 'alarm', sent: 9 }] },
    ),
    decode: readMessage,
  },
  { name: 'presence', good: [presence], decode: decodePresence },
  { name: 'record', good: [recordBytes], decode: decodeRecord },
  {
    name: 'witness',
    good: [
      bodyOf(encodeWitness({ type: 'swap', number: 1, expected: recordBytes, next: data })),
      bodyOf(encodeWitness({ type: 'record', number: 1, record: recordBytes })),
    ],
    decode: (bytes) => decodeWitnessRequest(bytes) ?? decodeWitnessResponse(bytes),
  },
  {
    name: 'etcd',
    good: [
      { header: {}, kvs: [{ key: 'aw==', value: 'b2xk' }], count: '1' },
      { header: {}, responses: [{ response_range: { header: {}, kvs: [{ value: 'b2xk' }] } }] },
      { code: 16, message: 'etcdserver: invalid auth token' },
    ].map((answer) => Buffer.from(JSON.stringify(answer))),
    decode: answersOfEtcd,
  },
  {
    name: 'kept by a witness',
    good: [encodeRecordFile('witness', 'line-4', recordBytes)],
    decode: (bytes) => decodeRecordFile('witness', 'line-4', bytes),
  },
  {
    name: 'kept by a member',
    good: [
      encodeMemberFile('line-4', 'a', {
        reserved: epochOf(1_007),
        record: decodeRecord(recordBytes),
      }),
    ],
    decode: (bytes) => decodeMemberFile('line-4', 'a', bytes),
  },
  {
    name: 'journal',
    good: [
      journalBody(
        { type: 'head', ...hello, begunAt: 7 },
        { type: 'begin', state: 'image', history, frameNo: 3, snapshotBytes: data.length },
        { type: 'part', bytes: data },
        { type: 'rename', history, channels: [{ name: 'alarm', number: 3 }] },
      ),
      journalBody(
        { type: 'frame', frameNo: 4, stamp: 9.5, ...origin, ...processed },
        { type: 'channel', index: 3, name: 'alarm' },
        { type: 'outputs', outputs: [{ ...notice, frameNo: 4 }] },
        { type: 'digest', frameNo: 4, digest: 5n },
        { type: 'end', reason: 'the disk is full' },
      ),
    ],
    decode: entriesIn,
  },
  {
    name: 'envelope',
    good: [envelope],
    decode: decodeEnvelope,
    isDeclared: (error) => isPairError(error) && error.code === 'ERR_HOTPAIR_ENVELOPE',
  },
  {
    name: 'image',
    good: [serialize(state)],
    // Written again, because two equal dates of no time are not equal.
    decode: (bytes) => serialize(deserializeState(bytes)),
    isDeclared: (error) => error instanceof Error,
  },
]

type Outcome = { readonly is: unknown } | { readonly message: unknown }

/** What a decoder makes of `bytes` that stand amid others, which are all `around`. */
function outcome({ decode, isDeclared }: Case, bytes: Uint8Array, around: number): Outcome {
  const memory = new Uint8Array(bytes.length + 64).fill(around)
  memory.set(bytes, 32)
  try {
    return { is: decode(memory.subarray(32, 32 + bytes.length)) }
  } catch (error) {
    if (!isDeclared?.(error)) throw error
    return { message: error instanceof Error ? error.message : error }
  }
}

t.setTimeout(60_000 + fuzzSeconds * 20_000)

for (const one of cases) {
  t.test(
    `${one.name}: what was changed is taken or refused, and nothing around it seen`,
    async (t) => {
      for (const good of one.good) {
        const taken = outcome(one, good, 0)
        t.ok('is' in taken && taken.is !== undefined, 'what is right is taken')
        t.ok(isDeepStrictEqual(taken, outcome(one, good, 255)), 'wherever it lies')
      }
      await fc.assert(
        fc.property(
          fc.constantFrom(...one.good),
          fc.array(change, { minLength: 1, maxLength: 4 }),
          (good, changes) => {
            const bytes = changed(good, changes)
            const [first, second] = [outcome(one, bytes, 0), outcome(one, bytes, 255)]
            if (!isDeepStrictEqual(first, second)) throw new Error('it has looked beyond its bytes')
          },
        ),
        effort,
      )
    },
  )
}
