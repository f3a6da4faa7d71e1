/**
 * Makes a witness that has returned to a former folder look empty (docs/PROTOCOL.md#former-folders). The
 * members then neither use its tail nor claim from its record, and restore that as after any loss.
 */

import type { ArbiterPort, ArbiterRecord } from '../ports/arbiter.js'

export function hideFormerRecords(
  arbiter: ArbiterPort,
  isFormer: (record: ArbiterRecord) => boolean,
): ArbiterPort {
  /** What a swap from "no record" must replace. */
  let hidden: ArbiterRecord | undefined
  const filter = (record: ArbiterRecord | undefined) => {
    hidden = record && isFormer(record) ? record : undefined
    return hidden ? undefined : record
  }
  const { name, positionEveryMs, tail, probeWrite, pingPeer } = arbiter
  return {
    name,
    ...(positionEveryMs !== undefined && { positionEveryMs }),
    ...(tail && { tail: tail.bind(arbiter) }),
    ...(probeWrite && { probeWrite: probeWrite.bind(arbiter) }),
    ...(pingPeer && { pingPeer: pingPeer.bind(arbiter) }),
    read: (signal) => arbiter.read(signal).then(filter),
    swap: async (expected, next, signal, log) => {
      const former = hidden && isFormer(hidden) ? hidden : undefined
      const outcome = await arbiter.swap(expected ?? former, next, signal, log)
      if (outcome.isSwapped) hidden = undefined
      return outcome.isSwapped ? outcome : { isSwapped: false, found: filter(outcome.found) }
    },
    watch: (listener) =>
      arbiter.watch((notice) =>
        listener(notice.kind === 'record' ? { ...notice, record: filter(notice.record) } : notice),
      ),
    close: () => arbiter.close(),
  }
}
