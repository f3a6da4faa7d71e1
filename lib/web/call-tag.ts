/**
 * What `hotpair/web` tells a member about a call. It is part of the `Accept` header, which every CORS
 * configuration allows and a member before 0.4.0 ignores.
 */

export interface CallTag {
  /** Random. Together with `callNo`, it is the same in all requests for one call, and in no other. */
  readonly client: string
  /** 0 in a probe. */
  readonly callNo: number
  /** How much longer the caller waits. */
  readonly timeoutMs: number
  /** An earlier request may have started the call. Members before 0.6.0 ignore this. */
  readonly isRepeated?: boolean
}

const pattern =
  /application\/vnd\.hotpair;v=1;id=([\w-]{1,40})\.(\d{1,15});ms=([1-9]\d{0,9})\b(;again=1)?/

export function formatCallTag({ client, callNo, timeoutMs, isRepeated }: CallTag): string {
  const ms = Math.min(Math.max(1, Math.ceil(timeoutMs)), 2 ** 31)
  return `*/*, application/vnd.hotpair;v=1;id=${client}.${callNo};ms=${ms}${isRepeated ? ';again=1' : ''}`
}

export function parseCallTag(accept = ''): CallTag | undefined {
  const [, client, callNo, timeoutMs, again] = pattern.exec(accept) ?? []
  if (!client) return undefined
  return {
    client,
    callNo: Number(callNo),
    timeoutMs: Number(timeoutMs),
    isRepeated: Boolean(again),
  }
}
