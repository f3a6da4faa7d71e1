/** Finds the arguments of a call in a request. What would be dropped or altered is refused. */

import type { IncomingMessage } from 'node:http'
import { reasonOf } from '../../api/errors.js'
import { maxNameLength } from '../../calls/messages.js'
import { describeValue } from '../../config/check.js'
import { fromTagged } from '../../web/values.js'
import { smallBytes } from '../gateway/turn-budget.js'
import type { Body } from './bodies.js'
import { type Checked, checkParsedJson, InexactJson, parseJson } from './json.js'
import { isTagged, Refusal } from './responses.js'

const lenientHint = '(the option lenientArguments accepts this)'

/**
 * A plus is a space, but was hardly meant as one in a phone number, a time zone or an exponent,
 * "C++", an e-mail address or base64.
 */
const literalPlus = /"\+\d|\d[eE]?\+\d|[^+,:[{]\+{1,2}"|\+[\w.-]*@|\+[A-Za-z\d/]*={1,2}"/

/** The query string of a URL. `URLSearchParams` would replace bytes that are not UTF-8. */
export class Parameters {
  readonly checked: Checked
  /** Whether this request may have arguments that are dropped or altered. */
  readonly isLenient: boolean
  #unread: readonly (readonly [name: string, encoded: string])[]

  constructor(search: string, checked: Checked) {
    this.checked = checked
    this.isLenient = checked?.size === 0
    this.#unread = search
      .split('&')
      .filter(Boolean)
      .map((part) => {
        const [name = ''] = part.split('=', 1)
        return [name, part.slice(name.length + 1)]
      })
  }

  take(name: string): string | undefined {
    const [encoded, ...others] = this.#unread.flatMap(([each, value]) =>
      each === name ? [value] : [],
    )
    if (encoded === undefined) return undefined
    this.#unread = this.#unread.filter(([each]) => each !== name)
    if (this.isLenient) return new URLSearchParams(`value=${encoded}`).get('value') ?? ''
    if (others.some((other) => other !== encoded))
      throw new Refusal(400, `the URL has the parameter ${name} twice ${lenientHint}`)
    // An encoder that writes a space as a plus would have encoded the quotes too.
    if (encoded.includes('"') && literalPlus.test(encoded)) {
      throw new Refusal(
        400,
        `the + in the parameter ${name} would become a space; write %2B or %20 ${lenientHint}`,
      )
    }
    // A percent sign that begins no escape stands for itself, as in the URL standard.
    const escaped = encoded.replaceAll('+', ' ').replace(/%(?![\da-f]{2})/gi, '%25')
    return decodePercent(escaped, { of: `the parameter ${name}` })
  }

  refuseUnread(): void {
    const [name] = this.#unread[0] ?? []
    if (name === undefined || this.isLenient) return
    throw new Refusal(
      400,
      `the URL has the unknown parameter ${describeValue(name)}; pass the arguments as ?args=JSON, or as a JSON body ${lenientHint}`,
    )
  }
}

export function decodePercent(encoded: string, { of }: { readonly of: string }): string {
  try {
    if (/^[ -~]*$/.test(encoded)) return decodeURIComponent(encoded)
  } catch {
    // It is refused below.
  }
  throw new Refusal(400, `${of} is not percent-encoded UTF-8`)
}

/** The draft "The Idempotency-Key HTTP Header Field" asks for quotes. Many clients send none. */
export function keyOf({ headers }: IncomingMessage): string | undefined {
  // A repeated header is joined with a comma and a space, and then matches neither form.
  const header = headers['idempotency-key']?.toString()
  if (header === undefined) return undefined
  const quoted = /^"((?:[ !#-[\]-~]|\\["\\])*)"$/.exec(header)?.[1]?.replace(/\\(.)/g, '$1')
  const key = quoted ?? (/^[!#-~]+$/.test(header) ? header : '')
  if (key === '' || key.length > maxNameLength) {
    const text = `Idempotency-Key must be one quoted string of 1 to ${maxNameLength} ASCII characters`
    throw new Refusal(400, text)
  }
  return key
}

interface Sources {
  readonly parameters: Parameters
  readonly body: Body
}

/**
 * Resolves with a function that parses the arguments, or with undefined if there are none. Parsed
 * JSON takes many times the memory of its text, so it must not be kept while a call waits.
 */
export async function readArgs(
  request: IncomingMessage,
  sources: Sources,
): Promise<(() => unknown) | undefined> {
  const { checked, isLenient } = sources.parameters
  const text = sources.parameters.take('args')
  const inUrl = text === undefined ? undefined : () => parseJson(text, checked)
  const inBody = await readBody(request, sources)
  if (inUrl && inBody && !isLenient)
    throw new Refusal(400, `both the URL and the body have arguments; send one ${lenientHint}`)
  const parse = request.method === 'GET' ? (inUrl ?? inBody) : (inBody ?? inUrl)
  if (parse === undefined) return undefined
  return () => {
    let verb = ''
    try {
      const json = parse()
      verb = 'cannot be decoded: '
      return isTagged(request) ? fromTagged(json) : json
    } catch (error) {
      const hint = error instanceof InexactJson ? ` ${lenientHint}` : ''
      throw new Refusal(
        400,
        `the arguments ${verb}${reasonOf(error)}${hint}`,
        'ERR_HOTPAIR_ARGUMENTS',
      )
    }
  }
}

async function readBody(
  request: IncomingMessage,
  { body, parameters: { checked } }: Sources,
): Promise<(() => unknown) | undefined> {
  const { headers, method, readableEnded: isRead } = request
  const isJson = /^application\/([\w.-]+\+)?json\s*(;|$)/i.test(headers['content-type'] ?? '')
  const notJson = () => new Refusal(415, 'send the arguments with "Content-Type: application/json"')
  // A form on another site can send any other type, with the browser's cookies.
  if (!isJson && headers.origin !== undefined && method === 'POST') throw notJson()
  if (body.declaredBytes === 0) return undefined
  // A body parser such as `express.json()` may have read it.
  const content: unknown = isRead ? Reflect.get(request, 'body') : await body.read()
  const bytes = content instanceof Uint8Array ? content.length : (body.declaredBytes ?? smallBytes)
  if (isRead) await body.reserve(bytes)
  await body.untilParseTurn(bytes)
  if (!isRead && /gzip|deflate|br|zstd|compress/i.test(headers['content-encoding'] ?? '')) {
    throw new Refusal(415, 'the body is compressed; send it without a Content-Encoding')
  }
  if (content instanceof Uint8Array)
    return bytes === 0 ? undefined : () => parseJson(content, checked)
  if (content === undefined) {
    throw new Refusal(
      500,
      'the server has already read the body; mount the handler before its body parser',
    )
  }
  if (!isJson) throw notJson()
  return () => {
    checkParsedJson(content, checked)
    return content
  }
}
