/** A call from the page or the terminal. Its argument is JSON, which may have `123n` and `Date("…")`. */

import { type IncomingMessage, request } from 'node:http'
import { text as readText } from 'node:stream/consumers'
import { CallError, reasonOf } from '../api/errors.js'
import { toJson } from '../service/http/json.js'
import { Refusal } from '../service/http/responses.js'
import { valuesHeader } from '../web/protocol.js'
import { fromTagged, toTagged } from '../web/values.js'

interface TypedCall {
  readonly url: string
  readonly args: string
  readonly authorization?: string | undefined
}

/** Strings match first, so that their text stays. */
const literals = /"(?:[^"\\]|\\.)*"|(?<![\w.])(-?\d+)n\b|\b(?:new\s+)?Date\(([^()]*)\)/g

/** Resolves with the response in plain JSON. Rejects with a CallError. */
export async function sendTypedCall({
  url,
  args,
  authorization,
}: TypedCall): Promise<{ readonly status: number; readonly text: string }> {
  const body = args.replace(literals, (match, digits?: string, date?: string) => {
    if (date !== undefined) return JSON.stringify(taggedDateOf(date.trim()))
    return digits === undefined ? match : JSON.stringify(toTagged(BigInt(digits)))
  })
  const isTagged = body !== args
  const headers = {
    ...(authorization && { authorization }),
    ...(isTagged && { [valuesHeader]: 'tagged' }),
  }
  // `fetch` refuses some ports, and would give up during a long stay at a breakpoint.
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, { method: 'POST', agent: false, headers }, resolve)
      .on('error', (error) =>
        reject(new CallError('ERR_HOTPAIR_UNREACHABLE', 'unknown', reasonOf(error))),
      )
      .end(body)
  })
  const text = await readText(response)
  if (!isTagged) return { status: response.statusCode ?? 502, text }
  const answer = Object(fromTagged(JSON.parse(text)))
  if ('result' in answer) answer.result ??= null
  return { status: response.statusCode ?? 502, text: toJson(answer) }
}

/** `Date` itself would guess at "1/2/2027", and move February 30 into March. */
function taggedDateOf(argument: string): unknown {
  const [, , iso = '', day = ''] = /^(["'])((\d{4}-\d\d-\d\d)(?:T.+)?)\1$/.exec(argument) ?? []
  const date = new Date(iso)
  if (date.toJSON() && new Date(day).toJSON()?.startsWith(day)) return toTagged(date)
  const text = `Date(${argument.slice(0, 100)}) is no date; write Date("2027-01-31") or Date("2027-01-31T09:30Z")`
  throw new Refusal(400, text, 'ERR_HOTPAIR_ARGUMENTS')
}
