/**
 * The shared stream, which carries many watches as server-sent events.
 *
 * A request without `stream` opens one, whose first message has its ID in the field `stream`. The
 * field `watch: NUMBER` assigns a message, and those after it, to a watch. Each watch gets the messages
 * of `GET /watch/TOPIC`, including its `failure`. The stream ends with its last watch.
 *
 * A request with `stream` changes that stream, and may be repeated. Its result is `false` at a member
 * that does not have the stream.
 */

/** For `POST`, which release 0.3.0 answers with 405. A proxy's rules for `/watch/` apply. */
export const streamPath = '/watch/_stream'
export const streamVersion = 1
export const maxStreamWatches = 1_024
/** As much as the URL of a `GET` can have. */
export const maxWatchPathLength = 16_384

export interface AddedWatch {
  /** Increases from 1. A stream ignores a number that is not above all that it has been sent. */
  readonly number: number
  /** `/watch/TOPIC?query=NAME&args=JSON` */
  readonly path: string
  readonly lastId: string | undefined
}

export interface StreamRequest {
  readonly version: typeof streamVersion
  readonly stream: string | undefined
  readonly add: readonly AddedWatch[]
  readonly remove: readonly number[]
}
