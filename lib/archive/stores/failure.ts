/** The failures of a store, without secrets, and which of them may pass. */

const networkCodes = new Set([
  ...['AbortError', 'TimeoutError', 'ETIMEDOUT', 'ECONNABORTED', 'ECONNREFUSED', 'ECONNRESET'],
  ...['EPIPE', 'EHOSTDOWN', 'EHOSTUNREACH', 'ENETDOWN', 'ENETUNREACH', 'ENOTFOUND', 'EAI_AGAIN'],
  ...['ERR_STREAM_PREMATURE_CLOSE', 'ESTALE'],
])
const busyStatuses = new Set([408, 429])
/** Not implemented, and an unsupported version of HTTP. */
const lastingStatuses = new Set([501, 505])

export const noCredentials = 'CredentialsProviderError'

/** The message of a store or a credential helper may quote a key or a token, so only codes are kept. */
export class StoreFailure extends Error {
  readonly code: string
  /** Undefined if the store has not answered. */
  readonly status: number | undefined

  constructor(code: string, status?: number) {
    const text = /^[A-Za-z_]{1,50}$/.test(code) ? code : 'an unknown error'
    const hint = 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use a profile or role'
    const http = status === undefined ? '' : ` (HTTP ${status})`
    super(code === noCredentials ? `no credentials were found; ${hint}` : text + http)
    this.code = code
    this.status = status
  }
}

/** For an error of the SDK. */
export function failureOf(error: unknown): StoreFailure {
  if (error instanceof StoreFailure) return error
  const { name, code = name, $metadata } = Object(error)
  // The code of a DOMException is a number.
  const text = typeof code === 'string' && name !== noCredentials ? code : String(name)
  return new StoreFailure(text, $metadata?.httpStatusCode)
}

/** The store has answered that it cannot serve the request now. */
export function isBusy(error: unknown): boolean {
  if (!(error instanceof StoreFailure) || error.status === undefined) return false
  const { code, status } = error
  if (status >= 500) return !lastingStatuses.has(status)
  // Amazon sends this code with status 400.
  return busyStatuses.has(status) || code === 'RequestTimeout'
}

/** A wrong endpoint fails in the same ways. */
export function isNetworkFailure(error: unknown): boolean {
  return networkCodes.has(Object(error).code)
}
