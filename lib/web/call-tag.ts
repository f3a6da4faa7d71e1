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
}

const pattern = /application\/vnd\.hotpair;v=1;id=([\w-]{1,40})\.(\d{1,15});ms=([1-9]\d{0,9})\b/

export function formatCallTag({ client, callNo, timeoutMs }: CallTag): string {
  const ms = Math.min(Math.max(1, Math.ceil(timeoutMs)), 2 ** 31)
  return `*/*, application/vnd.hotpair;v=1;id=${client}.${callNo};ms=${ms}`
}

export function parseCallTag(accept = ''): CallTag | undefined {
  const [, client, callNo, timeoutMs] = pattern.exec(accept) ?? []
  return client ? { client, callNo: Number(callNo), timeoutMs: Number(timeoutMs) } : undefined
}
