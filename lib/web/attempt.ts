/** One HTTP request to one member, and what its failure means for the next. */

import { CallError, type CallOutcome, type ErrorCode, reasonOf } from '../api/errors.js'
import { bareMessage } from '../client/options.js'
import { fromTagged } from './values.js'

/** For the body, the URL with a watch's arguments, and the headers. */
const tooLargeStatuses = [413, 414, 431]

/** `final` ends the call. `unusable` ends it once every endpoint is; `transient` never does. */
export type Failure = {
  readonly kind: 'final' | 'unusable' | 'transient'
  readonly error: CallError
  /** The call has waited at the member, and was not started. */
  readonly isShed?: boolean
  /** The connection was refused. A browser does not tell. */
  readonly isUnsent?: boolean
}

/** The members of RFC 9457 problem details that the HTTP handler adds or uses. */
interface Problem extends Pick<CallError, 'issues' | 'declared' | 'data'> {
  readonly status: number
  readonly code: ErrorCode
  readonly outcome: CallOutcome
  readonly detail: string
  readonly cause?: object
}

/** `read` returns undefined for a response that is not a service's. Never rejects. */
export async function attempt<Value>(
  responding: Promise<Response>,
  read: (response: Response) => Promise<{ readonly value: Value } | undefined>,
): Promise<{ readonly value: Value } | Failure> {
  try {
    const response = await responding
    const { ok, status } = response
    const isProblem = hasType(response, 'application/problem+json')
    const answer = ok ? await read(response) : isProblem && failureOf(await response.json())
    if (answer) return answer
    if (tooLargeStatuses.includes(status)) {
      const text = `the request is too large for the HTTP server or a proxy (status ${status})`
      return {
        kind: 'unusable',
        error: new CallError('ERR_HOTPAIR_HTTP_REQUEST', 'not-executed', text),
      }
    }
    const text = `status ${status} did not come from a service of hotpair 0.3 or later; check the URL`
    const kind = status >= 500 || status === 408 || status === 429 ? 'transient' : 'unusable'
    return { kind, error: new CallError('ERR_HOTPAIR_CLIENT_PROTOCOL', 'unknown', text) }
  } catch (cause) {
    const inner = cause instanceof Error ? cause.cause : undefined
    // A browser tells a page nothing about a refused origin or certificate.
    const text = inner
      ? reasonOf(inner)
      : `${reasonOf(cause)}; if the member is up, check its origins and certificate`
    return {
      kind: 'transient',
      error: new CallError('ERR_HOTPAIR_UNREACHABLE', 'unknown', text, { cause }),
      isUnsent: Object(inner).code === 'ECONNREFUSED',
    }
  }
}

/** Whether `text` includes the failure for a 401 or 403 from a proxy or other middleware. */
export function isProxyRefusal(text: string): boolean {
  return /status 40[13] did not come from a service/.test(text)
}

export async function readResult(response: Response): Promise<{ value: unknown } | undefined> {
  const body = hasType(response, 'application/json') ? Object(await response.json()) : {}
  return 'result' in body ? { value: fromTagged(body.result) } : undefined
}

export function hasType({ headers }: Response, type: string): boolean {
  return headers.get('content-type')?.startsWith(type) ?? false
}

/** Returns undefined unless `json` is a service's problem. */
export function failureOf(json: unknown): Failure | undefined {
  const problem: Problem = Object(fromTagged(json))
  const { status, code, outcome, detail, issues, declared, data } = problem
  if (!String(code).startsWith('ERR_HOTPAIR_') || !outcome) return undefined
  const cause = problem.cause && Object.assign(new Error(detail), problem.cause)
  const error = new CallError(code, outcome, '', { issues, ...(cause && { cause }) })
  Object.assign(error, { message: detail }, declared !== undefined && { declared, data })
  // A handler may have chosen any status.
  if (outcome === 'executed') return { kind: 'final', error }
  // The other member shares the load. Only this request is known not to have run.
  if (code === 'ERR_HOTPAIR_OVERLOADED')
    return {
      kind: 'final',
      error: new CallError(code, 'not-executed', bareMessage(error)),
      isShed: true,
    }
  if (code === 'ERR_HOTPAIR_TIMEOUT' && status === 503)
    return { kind: 'transient', error, isShed: true }
  if (status === 421 || (status === 404 && code === 'ERR_HOTPAIR_HTTP_REQUEST'))
    return { kind: 'unusable', error }
  return { kind: [408, 429, 503, 504].includes(status) ? 'transient' : 'final', error }
}
