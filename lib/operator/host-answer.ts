/**
 * Answers `GET /host?seconds=N`: when so much time has passed, with what this member or, by
 * `of=peer`, the other one has measured meanwhile.
 */

import type { ServerResponse } from 'node:http'
import type { ClockPort } from '../ports/clock.js'
import { type Millis, millis } from '../util/branded.js'
import { lookAtHost } from './host.js'
import type { Neighbour } from './neighbour.js'
import type { Served } from './sight.js'

/** A day: what happens every night is in it. */
export const longestLookMs = 86_400_000
/**
 * Spaces, which JSON allows before a value, go out so often: neither side, nor a proxy between
 * them, takes the connection for dead.
 */
const restMs: Millis = millis(15_000)

interface Parts {
  readonly member: Served
  readonly neighbour: Pick<Neighbour, 'host'>
  readonly clock: ClockPort
}

/** How long to measure, as the query says; undefined: it makes no sense. */
export function lookMsIn(search: URLSearchParams): Millis | undefined {
  const ms = 1_000 * Number(search.get('seconds') ?? 10)
  return ms > 0 && ms <= longestLookMs ? millis(ms) : undefined
}

/** Rejects while nothing is sent yet if the other one cannot be asked. */
export async function answerHost(
  response: ServerResponse,
  { member, neighbour, clock }: Parts,
  forMs: Millis,
  isOfPeer: boolean,
): Promise<void> {
  const ended = new AbortController()
  response.once('close', () => ended.abort())
  const rest = () => {
    if (!response.headersSent) response.writeHead(200, headers)
    response.write(' ')
    timer = clock.setTimer(restMs, rest)
  }
  let timer = clock.setTimer(restMs, rest)
  try {
    const sight = isOfPeer
      ? await neighbour.host(forMs, ended.signal)
      : await lookAtHost(member, clock, forMs, ended.signal)
    if (!response.headersSent) response.writeHead(200, headers)
    response.end(`${JSON.stringify(sight)}\n`)
  } catch (error) {
    // Too late for a refusal: whoever asks sees the connection end.
    if (response.headersSent) response.destroy()
    throw error
  } finally {
    timer.clear()
  }
}

const headers = { 'content-type': 'application/json', 'cache-control': 'no-store' }
