/** Turns a message of the input stream into the data of a frame. */

import type { StoredMsg } from '@nats-io/jetstream'
import type { Msg, MsgHdrs } from '@nats-io/transport-node'
import type { ConnectorHost } from '../../api/connector.js'
import { PairError, reasonOf } from '../../api/errors.js'
import type { MessageHeaders } from '../../api/options.js'
import { packMessage, packSkipped } from '../../wire/broker-input.js'
import type { NatsConfig } from './options.js'

/** Where and when the broker stored a message. */
export interface Placement {
  readonly seq: number
  /** In microseconds since 1970. */
  readonly time: number
  /** The nanoseconds within the second. */
  readonly tag: number
}

/**
 * From `$JS.ACK.[domain.account.]stream.consumer.delivered.seq.consumerSeq.time.pending[.token]`. It runs
 * for every message, and so makes no substrings.
 */
export function placementIn(reply: string): Placement {
  const sixth = afterDots(reply, 0, 5)
  const seqAt = afterDots(reply, sixth, 4) === 0 ? sixth : afterDots(reply, sixth, 2)
  const timeAt = afterDots(reply, seqAt, 2)
  const end = reply.indexOf('.', timeAt)
  const tagAt = Math.max(timeAt, end - 9)
  return placement(numberIn(reply, seqAt, reply.indexOf('.', seqAt)), {
    seconds: numberIn(reply, timeAt, tagAt),
    tag: numberIn(reply, tagAt, end),
  })
}

/** The index after `count` further dots, or 0 if there are fewer. */
function afterDots(text: string, from: number, count: number): number {
  let at = from
  for (let found = 0; found < count; found += 1) {
    at = text.indexOf('.', at) + 1
    if (at === 0) break
  }
  return at
}

function numberIn(digits: string, from: number, to: number): number {
  let value = 0
  for (let at = from; at < to; at += 1) value = 10 * value + digits.charCodeAt(at) - 48
  return value
}

export function placementOf({ seq, timestamp }: StoredMsg): Placement {
  const tag = Number((/\.(\d+)/.exec(timestamp)?.[1] ?? '').padEnd(9, '0'))
  return placement(seq, { seconds: Math.floor(Date.parse(timestamp) / 1e3), tag })
}

function placement(
  seq: number,
  { seconds, tag }: { readonly seconds: number; readonly tag: number },
): Placement {
  return { seq, time: seconds * 1e6 + Math.floor(tag / 1e3), tag }
}

/** A message that fits `limits.inputBytes` by itself is never skipped because of its metadata. */
export function packDelivered(
  { host, config }: { readonly host: ConnectorHost; readonly config: NatsConfig },
  delivered: Msg,
  { seq, time, tag }: Placement,
  previousTime: number | undefined,
): Uint8Array {
  const { inputBytes } = host
  const message = { topic: delivered.subject, payload: delivered.data, tag }
  const misrouting = config.partition?.misrouting(message.topic)
  const headers = headersOf(delivered)
  if (misrouting === undefined && typeof headers !== 'string') {
    const whole = packMessage(message, inputBytes, { time, previousTime, headers })
    if (whole !== undefined) return whole
  }
  const name = `message ${seq} of stream ${config.input?.stream}`
  const excess = `exceed limits.inputBytes = ${inputBytes}`
  const times = { time, previousTime }
  const bare = packMessage(message, inputBytes, times) ?? packMessage(message, inputBytes)
  if (misrouting !== undefined || bare === undefined) {
    const cause = misrouting ?? `its ${message.payload.length} bytes ${excess}`
    return packSkipped(`${name} was skipped: ${cause}`, times)
  }
  if (headers !== undefined) {
    const cause = typeof headers === 'string' ? headers : `it would ${excess}`
    host.report(
      new PairError('ERR_HOTPAIR_MESSAGE', `${name} is processed without its headers: ${cause}`),
    )
  }
  return bare
}

/** Returns the reason instead if they are malformed, which the server does not check. */
function headersOf(message: Msg): MessageHeaders | string | undefined {
  let parsed: MsgHdrs | undefined
  try {
    parsed = message.headers
  } catch (error) {
    return reasonOf(error)
  }
  if (parsed === undefined) return undefined
  const entries = Array.from(parsed, ([name, all]) => [name, all.length === 1 ? all[0] : all])
  return entries.length === 0 ? undefined : Object.fromEntries(entries)
}
