/**
 * States and events as server-sent events. An event ID is `HISTORY.POSITION`, or
 * `HISTORY.POSITION.COUNT` if that many of the topic's events from there on have been sent. The log
 * is replicated, so either member can resume from it.
 */

import type { IncomingMessage } from 'node:http'
import { Codec, isJsonText } from '../../calls/codec.js'
import type { Cursor } from '../../client/subscription.js'
import { tagKey } from '../../web/values.js'
import { isTagged, Refusal, stringify } from './responses.js'

export interface EventId extends Cursor {
  readonly count: number
}

/** Replaces a lost position, so that an `EventSource` starts anew when it reconnects. */
const noPosition = 'none'
/** Browsers would wait for several seconds. */
const retry = 'retry: 250\n'
export const heartbeat: Buffer = Buffer.from(':\n\n')

const maxConvertedBytes = 4 * 1_048_576

/** Converts an encoded event to JSON, once for all its viewers. */
export class EventConverter {
  readonly #codec = new Codec()
  readonly #converted = { plain: new Map<string, string>(), tagged: new Map<string, string>() }
  #bytes = 0

  toJson(event: string, request: IncomingMessage): string {
    if (isJsonText(event) && !event.includes(tagKey)) return event
    const converted = this.#converted[isTagged(request) ? 'tagged' : 'plain']
    const known = converted.get(event)
    if (known !== undefined) return known
    if (this.#bytes > maxConvertedBytes) this.clear()
    const json = stringify(this.#codec.decode(event), request)
    converted.set(event, json)
    this.#bytes += event.length + json.length
    return json
  }

  clear(): void {
    for (const converted of Object.values(this.#converted)) converted.clear()
    this.#bytes = 0
  }
}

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

/**
 * What follows the ID in a message without a state or event. Firefox resumes only from an ID that came
 * with data. Other readers get none, because they may take all data for JSON.
 */
export function positionFields(request: IncomingMessage): string {
  const { accept, 'user-agent': agent = '' } = request.headers
  const isFirefox = accept === 'text/event-stream' && agent.includes('Gecko/')
  return isFirefox && !isTagged(request) ? 'event: position\ndata\n' : ''
}

/** The first message, and the one after a lost position. `state` is JSON. */
export function formatStart(
  id: EventId,
  { state, position }: { readonly state?: string | undefined; readonly position: string },
): Buffer {
  return Buffer.from(
    `${retry}${idLine(id, id.count)}${state === undefined ? position : `data: {"state":${state}}\n`}\n`,
  )
}

/** The JSON `events` from `start` to the position `next`, without the first `start.count`. */
export function formatEvents(
  events: readonly string[],
  {
    start,
    next,
    position,
  }: { readonly start: EventId; readonly next: number; readonly position: string },
): Buffer {
  const end = idLine(
    { history: start.history, from: next },
    Math.max(0, start.count - events.length),
  )
  let text = ''
  for (let at = start.count; at < events.length; at += 1) {
    text += `${at + 1 === events.length ? end : idLine(start, at + 1)}data: {"event":${events[at]}}\n\n`
  }
  return Buffer.from(text || `${end}${position}\n`)
}

/** A result of a live query, which resumes without a position. `result` is JSON. */
export function formatResult(result: string, isFirst: boolean): Buffer {
  return Buffer.from(`${isFirst ? retry : ''}id: ${noPosition}\ndata: {"result":${result}}\n\n`)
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
