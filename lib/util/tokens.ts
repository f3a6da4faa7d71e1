/** Bearer tokens, as the operator's and a service's servers check them. */

import crypto from 'node:crypto'

/** The token in an `Authorization` header. */
export function bearerToken(header: string | undefined): string | undefined {
  return /^Bearer +(.+)$/i.exec(header ?? '')?.[1]
}

/** Takes the same time for any `given`. Compares digests, as `timingSafeEqual` needs equal lengths. */
export function isAccepted(given: string | undefined, tokens: readonly string[]): boolean {
  if (tokens.length === 0) return false
  const digestOf = (token: string) => Buffer.from(crypto.hash('sha256', token), 'latin1')
  const digest = digestOf(given ?? '')
  return tokens.filter((token) => crypto.timingSafeEqual(digest, digestOf(token))).length > 0
}
