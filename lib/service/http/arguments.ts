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
  #unread: (readonly [name: string, encoded: string])[] = []

  constructor(search: string, checked: Checked) {
    this.checked = checked
    this.isLenient = checked?.size === 0
    if (search === '') return
    for (const part of search.includes('&') ? search.split('&') : [search]) {
      const end = part.indexOf('=')
      if (end >= 0) this.#unread.push([part.slice(0, end), part.slice(end + 1)])
      else if (part !== '') this.#unread.push([part, ''])
    }
  }

  take(name: string): string | undefined {
    const all = this.#unread
    const encoded = all.find((each) => each[0] === name)?.[1]
    if (encoded === undefined) return undefined
    this.#unread = all.filter((each) => each[0] !== name)
    if (this.isLenient) return new URLSearchParams(`value=${encoded}`).get('value') ?? ''
    if (all.some((each) => each[0] === name && each[1] !== encoded))
      throw new Refusal(400, `the URL has the parameter ${name} twice ${lenientHint}`)
    // An encoder that writes a space as a plus would have encoded the quotes too.
    if (encoded.includes('"') && literalPlus.test(encoded)) {
      throw new Refusal(
        400,
        `the + in the parameter ${name} would become a space; write %2B or %20 ${lenientHint}`,
      )
    }
    // A percent sign that begins no escape stands for itself, as in the URL standard.
    const escaped = encoded.replace(/\+|%(?![\da-f]{2})/gi, (sign) => (sign === '+' ? ' ' : '%25'))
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
    if (/^[ -~]*$/.test(encoded))
      return encoded.includes('%') ? decodeURIComponent(encoded) : encoded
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
 * Parses the arguments, or is undefined if there are none. Parsed JSON takes many times the memory of
 * its text, so it must not be kept while a call waits.
 */
export type ArgsParser = (() => unknown) | undefined

/** Returns a promise only if it must wait for the body. Throws or rejects with a Refusal. */
export function readArgs(
  request: IncomingMessage,
  sources: Sources,
): ArgsParser | Promise<ArgsParser> {
  const { checked, isLenient } = sources.parameters
  const text = sources.parameters.take('args')
  const inUrl = text === undefined ? undefined : () => parseJson(text, checked)
  const choose = (inBody: ArgsParser) => chooseArgs(request, { inUrl, inBody }, isLenient)
  const inBody = readBody(request, sources)
  return inBody instanceof Promise ? inBody.then(choose) : choose(inBody)
}

function chooseArgs(
  request: IncomingMessage,
  { inUrl, inBody }: Readonly<Record<'inUrl' | 'inBody', ArgsParser>>,
  isLenient: boolean,
): ArgsParser {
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

function checkJsonType({ headers }: IncomingMessage): void {
  if (!/^application\/([\w.-]+\+)?json\s*(;|$)/i.test(headers['content-type'] ?? ''))
    throw new Refusal(415, 'send the arguments with "Content-Type: application/json"')
}

function readBody(request: IncomingMessage, sources: Sources): ArgsParser | Promise<ArgsParser> {
  const { headers, method } = request
  const { body, parameters } = sources
  // A form on another site can send any other type, with the browser's cookies.
  if (headers.origin !== undefined && method === 'POST') checkJsonType(request)
  if (body.declaredBytes === 0) return undefined
  const content = headers['content-encoding'] === undefined && body.readAtOnce()
  return content ? () => parseJson(content, parameters.checked) : awaitBody(request, sources)
}

async function awaitBody(
  request: IncomingMessage,
  { body, parameters: { checked } }: Sources,
): Promise<ArgsParser> {
  const { headers, readableEnded: isRead } = request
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
  checkJsonType(request)
  return () => {
    checkParsedJson(content, checked)
    return content
  }
}
