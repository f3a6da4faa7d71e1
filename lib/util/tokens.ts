/** Bearer tokens, as the operator's and a service's servers check them. */

import { createHash, timingSafeEqual } from 'node:crypto'

/** The token in an `Authorization` header. */
export function bearerToken(header: string | undefined): string | undefined {
  return /^Bearer +(.+)$/i.exec(header ?? '')?.[1]
}

/** Takes the same time for any `given`. Compares digests, as `timingSafeEqual` needs equal lengths. */
export function isAccepted(given: string | undefined, tokens: readonly string[]): boolean {
  const digestOf = (token: string) => createHash('sha256').update(token).digest()
  const digest = digestOf(given ?? '')
  return tokens.filter((token) => timingSafeEqual(digest, digestOf(token))).length > 0
}
