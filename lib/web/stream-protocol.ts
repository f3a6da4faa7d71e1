/**
 * The shared stream, which carries many watches as server-sent events.
 *
 * A `StreamRequest` without `stream` opens one, whose first message has its ID in the field `stream`.
 * A watch joins with its usual `GET /watch/TOPIC` and a tag, so it passes whatever guards that path.
 * Its messages, including a `failure`, then come in the stream: the field `watch: NUMBER` assigns a
 * message, and those after it, to a watch. A `StreamRequest` with `stream` removes watches.
 *
 * Joining and removing may be repeated. The result is `false` at a member without the stream.
 */

/** For `POST`, which release 0.3.0 answers with 405. A proxy's settings for `/watch/` apply. */
export const streamPath = '/watch/_stream'
export const streamVersion = 1
export const maxStreamWatches = 1_024

export interface StreamRequest {
  readonly version: typeof streamVersion
  readonly stream?: string | undefined
  readonly remove?: readonly number[]
}

export interface JoinTag {
  readonly stream: string
  /** A client never uses one twice. */
  readonly number: number
}

/** For the `Accept` header, which every CORS configuration allows. */
export function formatJoinTag({ stream, number }: JoinTag): string {
  return `*/*, application/vnd.hotpair.join;v=1;id=${stream}.${number}`
}

export function parseJoinTag(accept = ''): JoinTag | undefined {
  const [, stream, number] =
    /vnd\.hotpair\.join;v=1;id=([\w-]{1,40})\.(\d{1,15})\b/.exec(accept) ?? []
  return stream ? { stream, number: Number(number) } : undefined
}
