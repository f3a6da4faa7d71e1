/** What `hotpair/web` and the HTTP handler agree on, beyond the routes of docs/WEB.md. */

/** Answers with a `Greeting`, once the member can serve. */
export const greetingPath = '/_hotpair'

export interface Greeting {
  readonly pair: string
  readonly keyRetentionMs: number
  /** For a request with a `CallTag`: the numbers of that client's calls that await their answers here. */
  readonly held?: readonly number[]
  /** The client may send `releaseHeader`. From release 0.4.0. */
  readonly releasesKeys?: boolean
  /** The service has live queries. From release 0.4.0. */
  readonly hasLive?: boolean
  /** The service has `repeatLongQueries: false`. From release 0.6.0. */
  readonly refusesCopies?: boolean
}

/** With the value `tagged`, the request and its answer use the JSON of `values.ts`. */
export const valuesHeader = 'hotpair-values'
/** The percent-encoded name of the pair. A member of any other answers 421. */
export const pairHeader = 'hotpair-pair'

/** On a command: generated idempotency keys whose answers the client has, separated by spaces. */
export const releaseHeader = 'hotpair-release'
export const maxReleasedKeys = 32

/** How often an idle event stream gets a comment. */
export const heartbeatMs = 1_000
