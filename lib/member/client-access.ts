/**
 * How clients reach a service, in the form in which its hello tells the peer. A standby that the
 * primary's clients could not use would keep the state after a failover, and serve nobody.
 */

import { hmacOf } from '../util/key-derivation.js'

export interface ClientAccess {
  readonly listen: unknown
  readonly http: unknown
  readonly tls: unknown
  readonly authenticate?: unknown
  readonly canWatch?: unknown
  readonly origins?: readonly string[] | undefined
  readonly behindTlsProxy?: boolean
  readonly tokens: readonly string[]
}

const tokenPrefix = 'token:'
const originsPrefix = 'origins:'
/** Enough to tell tokens apart, and too little to find one. */
const digestLength = 6

/** Words, of which each token and the list of origins have one with a digest. */
export function describeAccess(access: ClientAccess, pair: string): string {
  const features = (
    ['listen', 'http', 'tls', 'authenticate', 'canWatch', 'origins'] as const
  ).filter((key) => access[key] !== undefined)
  const digestOf = (text: string) =>
    hmacOf({ key: text, text: pair }).toString('hex').slice(0, digestLength)
  const origins = access.origins && [...new Set(access.origins)].sort().join()
  return [
    ...features,
    ...(access.behindTlsProxy ? ['behindTlsProxy'] : []),
    ...(origins === undefined ? [] : [originsPrefix + digestOf(origins)]),
    ...access.tokens.map((token) => tokenPrefix + digestOf(token)),
  ].join(' ')
}

/** Only a warning, because a deployment may remove an origin on purpose. */
export function findAccessDifference(own = '', peer = ''): string | undefined {
  const lists = `${own} ${peer}`.split(' ').filter((word) => word.startsWith(originsPrefix))
  return new Set(lists).size > 1
    ? 'the members differ in the service option origins, so some pages can use only one'
    : undefined
}

/** Why the clients of a primary with the one description could not use a standby with the other. */
export function findAccessProblem(ofPrimary: string, ofStandby: string): string | undefined {
  const [primary, standby] = [ofPrimary.split(' '), ofStandby.split(' ')]
  const listeners = ['listen', 'http'].filter((key) => primary.includes(key))
  if (listeners.length === 0) return undefined
  const missing = [...listeners, 'authenticate', 'canWatch', 'origins'].find(
    (key) => primary.includes(key) && !standby.includes(key),
  )
  if (missing !== undefined) return `it lacks the service option ${missing}; set that`
  if (primary.includes('tls') !== standby.includes('tls')) {
    return 'only one member has the service option tls; set it on both'
  }
  const servesHttps = (words: string[]) =>
    words.includes('tls') && !words.includes('behindTlsProxy')
  if (listeners.includes('http') && servesHttps(primary) !== servesHttps(standby)) {
    return 'only one member serves HTTPS; set the service option behindTlsProxy on both or neither'
  }
  const tokens = standby.filter((word) => word.startsWith(tokenPrefix))
  if (tokens.length === 0 || tokens.some((token) => primary.includes(token))) return undefined
  return "it accepts none of the primary's tokens; list the old and the new one while rotating"
}
