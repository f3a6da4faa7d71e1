/**
 * Builds requests for etcd's JSON gateway and parses its responses. No I/O.
 *
 * The gateway encodes bytes as base64 and 64-bit integers as strings, and omits fields that have
 * their default value: a transaction whose comparison failed has no `succeeded`. An error counts as
 * having changed nothing only if etcd returns it before proposing the request to Raft.
 */

/** The result of a read or a swap. A swap whose comparison failed yields `found`. */
export type EtcdResult =
  | { readonly kind: 'found'; readonly value: Uint8Array | undefined }
  | { readonly kind: 'swapped' }
  /** The token is missing or no longer valid: authenticate and retry. */
  | { readonly kind: 'unauthenticated'; readonly reason: string }
  /** etcd rejected the request and changed nothing. */
  | { readonly kind: 'refused'; readonly reason: string }
  /** The request failed, but may have been applied. */
  | { readonly kind: 'failed'; readonly reason: string }

const notEtcd: EtcdResult = { kind: 'failed', reason: 'the endpoint is not an etcd server' }

// gRPC status codes.
const invalidArgument = 3
const permissionDenied = 7
const failedPrecondition = 9
const unauthenticated = 16

const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64')

/** Reads one key. A range request is linearizable by default. */
export function rangeRequest(key: Uint8Array): object {
  return { key: base64(key) }
}

/** A transaction that puts `next` if the value is `expected` (undefined: absent), else reads it. */
export function swapRequest(
  key: Uint8Array,
  expected: Uint8Array | undefined,
  next: Uint8Array,
): object {
  const name = base64(key)
  // An absent key has create revision 0. Comparing its value would always fail.
  const compare =
    expected === undefined
      ? { key: name, target: 'CREATE', result: 'EQUAL', create_revision: '0' }
      : { key: name, target: 'VALUE', result: 'EQUAL', value: base64(expected) }
  return {
    compare: [compare],
    success: [{ request_put: { key: name, value: base64(next) } }],
    failure: [{ request_range: { key: name } }],
  }
}

/** Parses the response to `rangeRequest`. */
export function parseRange(status: number, body: unknown): EtcdResult {
  if (status !== 200) return parseError(status, body)
  return parseKeyValues(body)
}

/** Parses the response to `swapRequest`. */
export function parseSwap(status: number, body: unknown): EtcdResult {
  if (status !== 200) return parseError(status, body)
  if (fieldOf(body, 'succeeded') === true) return { kind: 'swapped' }
  const responses = fieldOf(body, 'responses')
  const [first]: readonly unknown[] = Array.isArray(responses) ? responses : []
  return parseKeyValues(fieldOf(first, 'response_range', 'responseRange'))
}

/**
 * Parses the response to an authentication request. Returns the token, the failure, or undefined if
 * authentication is disabled, in which case etcd neither needs nor accepts a token.
 */
export function parseToken(status: number, body: unknown): string | undefined | EtcdResult {
  const token = fieldOf(body, 'token')
  if (status === 200 && typeof token === 'string') return token
  if (isAuthDisabled(body)) return undefined
  const refusal = parseError(status, body)
  // Authenticating again with the same credentials would not help.
  return refusal.kind === 'unauthenticated' ? { ...refusal, kind: 'refused' } : refusal
}

function parseKeyValues(range: unknown): EtcdResult {
  // Every etcd response has a header.
  if (fieldOf(range, 'header') === undefined) return notEtcd
  const kvs = fieldOf(range, 'kvs')
  if (kvs === undefined) return { kind: 'found', value: undefined }
  const [first]: readonly unknown[] = Array.isArray(kvs) ? kvs : []
  if (first === undefined) return { kind: 'found', value: undefined }
  const value = fieldOf(first, 'value') ?? ''
  if (typeof value !== 'string') return notEtcd
  return { kind: 'found', value: Uint8Array.from(Buffer.from(value, 'base64')) }
}

function isAuthDisabled(body: unknown): boolean {
  const message = fieldOf(body, 'message', 'error')
  return (
    fieldOf(body, 'code', 'grpc_code') === failedPrecondition &&
    typeof message === 'string' &&
    /authentication is not enabled/.test(message)
  )
}

function parseError(status: number, body: unknown): EtcdResult {
  const code = fieldOf(body, 'code', 'grpc_code')
  const message = fieldOf(body, 'message', 'error')
  // The gateway itself, or a proxy, explains its refusal in plain text.
  const text = typeof body === 'string' ? body.replace(/\s+/g, ' ').trim().slice(0, 200) : ''
  const reason =
    typeof message === 'string' ? message : `HTTP status ${status}${text && `: ${text}`}`
  if (text && [400, 401, 403].includes(status)) return { kind: 'refused', reason }
  if (status === 404) {
    const hint = 'etcd is older than 3.4, or needs enable-grpc-gateway: true'
    return { kind: 'refused', reason: `/v3 was not found (${hint})` }
  }
  const isOldToken = code === invalidArgument && /revision of auth store is old/.test(reason)
  if (code === unauthenticated || isOldToken) return { kind: 'unauthenticated', reason }
  const isRejected =
    code === invalidArgument || code === permissionDenied || code === failedPrecondition
  return { kind: isRejected ? 'refused' : 'failed', reason }
}

function fieldOf(value: unknown, ...names: readonly string[]): unknown {
  if (typeof value !== 'object' || value === null) return undefined
  for (const name of names) if (Object.hasOwn(value, name)) return Reflect.get(value, name)
  return undefined
}
