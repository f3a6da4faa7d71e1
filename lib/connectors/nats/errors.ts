/** Turns the failures and replies of a NATS server into errors with a code and a remedy. */

import { PairError, reasonOf } from '../../api/errors.js'
import { isCertificateError } from '../options.js'
import type { NatsConfig } from './options.js'

/** Error codes of the JetStream API. */
export const apiCodes = { noMessage: 10_037, noStream: 10_059, notClustered: 10_074 } as const
/** A publication named another sequence number than the stream's last. */
export const wrongSequenceCodes: readonly unknown[] = [10_071, 10_164]
/** The cluster has no leader or too few servers at the moment. 503 is the status of a pull. */
const temporaryCodes: readonly unknown[] = [503, 10_004, 10_005, 10_008, 10_009, 10_118]

const remedies: ReadonlyMap<unknown, string> = new Map([
  [10_005, 'start the missing servers, or lower nats.replicas'],
  [10_023, 'start the missing servers, or lower nats.replicas or nats.maxBytes'],
  [10_026, 'allow the pair four consumers, because those of a failed member stay for 30 s'],
  [10_047, "lower nats.maxBytes, or raise the account's limit"],
  [apiCodes.notClustered, 'set nats.replicas to 1'],
  [10_113, 'set nats.maxBytes, which becomes max_bytes'],
  [10_120, 'set nats.replicas to a number that the account has a tier for'],
  [10_122, 'lower nats.maxBytes'],
])

export function apiCodeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined
}

/** For a reply that the client package has not turned into an error. */
export function replyError(description: string, code: number | undefined): Error {
  return Object.assign(new Error(description), { code })
}

export function isDenial(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  return /Authoriz|Authentic|Permission/.test(error.name) || isDenial(error.cause)
}

/** Explains a failure of `action`. */
export function errorOf(
  { servers, domain }: NatsConfig,
  cause: unknown,
  action: string,
): PairError {
  const code = apiCodeOf(cause)
  const reason = reasonOf(cause) || String(code)
  const text = `NATS at ${servers[0]}${servers.length > 1 ? ' and others' : ''}: ${action} failed: ${reason}`
  const refusal = remedyForRefusal(cause, reason)
  if (refusal) return new PairError('ERR_HOTPAIR_BROKER_REFUSED', `${text}; ${refusal}`, { cause })
  const remedy = /jetstream (is )?not enabled/i.test(reason)
    ? `enable it, or check nats.domain (${domain ?? 'not set'}) and the leaf node's connection`
    : remedies.get(code)
  const isLasting = typeof code === 'number' && !temporaryCodes.includes(code)
  const name = isLasting ? 'ERR_HOTPAIR_STREAM' : 'ERR_HOTPAIR_BROKER_UNREACHABLE'
  return new PairError(name, remedy ? `${text}; ${remedy}` : text, { cause })
}

/** Undefined if the failure is no refusal. */
function remedyForRefusal(cause: unknown, reason: string): string | undefined {
  if (isCertificateError(cause)) return 'check nats.tls'
  if (/does not support 'tls'/.test(reason)) {
    return 'check nats.tls; a server behind a TLS-first proxy needs `tls {}` and `allow_non_tls: true`'
  }
  if (!isDenial(cause)) return undefined
  return /for Subscription/i.test(reason)
    ? 'set nats.inboxPrefix to a subject that this user may subscribe to'
    : 'check the credentials and permissions'
}
