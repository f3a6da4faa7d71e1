/**
 * States and events as server-sent events. An event ID is `HISTORY.POSITION`, or
 * `HISTORY.POSITION.COUNT` if that many of the topic's events from there on have been sent. The log
 * is replicated, so either member can resume from it.
 */

import type { IncomingMessage } from 'node:http'
import { Codec, isJsonText } from '../../calls/codec.js'
import type { Cursor } from '../../client/subscription.js'
import { tagKey } from '../../web/values.js'
import { Refusal, stringify } from './responses.js'

export interface EventId extends Cursor {
  readonly count: number
}

/** Replaces a lost position, so that an `EventSource` starts anew when it reconnects. */
const noPosition = 'none'
/** Browsers would wait for several seconds. */
const retry = 'retry: 250\n'
export const heartbeat: Buffer = Buffer.from(':\n\n')

const codec = new Codec()

/** Throws a Refusal. */
export function parseEventId(text: string | undefined): EventId | undefined {
  if (!text || text === noPosition) return undefined
  const [, history, from, count = 0] =
    /^([\da-f]{32})\.(\d{1,15})(?:\.(\d{1,9}))?$/.exec(text) ?? []
  if (history === undefined)
    throw new Refusal(400, 'Last-Event-ID is not an ID that a service has sent')
  return { history, from: Number(from), count: Number(count) }
}

function idLine({ history, from }: Cursor, count = 0): string {
  return `id: ${history}.${from}${count === 0 ? '' : `.${count}`}\n`
}

/** The first message, and the one after a lost position. `state` is JSON. */
export function formatStart(id: EventId, state?: string): Buffer {
  return Buffer.from(
    `${retry}${idLine(id, id.count)}${state === undefined ? '' : `data: {"state":${state}}\n`}\n`,
  )
}

/** The encoded `events` from `start` to the position `next`, without the first `start.count`. */
export function formatEvents(
  events: readonly string[],
  { start, next }: { readonly start: EventId; readonly next: number },
  request: IncomingMessage,
): Buffer {
  const end = idLine(
    { history: start.history, from: next },
    Math.max(0, start.count - events.length),
  )
  let text = ''
  for (let at = start.count; at < events.length; at += 1) {
    const event = events[at] ?? ''
    const json =
      isJsonText(event) && !event.includes(tagKey) ? event : stringify(codec.decode(event), request)
    text += `${at + 1 === events.length ? end : idLine(start, at + 1)}data: {"event":${json}}\n\n`
  }
  return Buffer.from(text || `${end}\n`)
}

export function formatFailure({
  status,
  text,
}: {
  readonly status: number
  readonly text: string
}): string {
  return `retry: 1000\n${status === 410 ? `id: ${noPosition}\n` : ''}event: failure\ndata: ${text}\n\n`
}
