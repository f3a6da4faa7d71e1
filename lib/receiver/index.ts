/**
 * `hotpair/receiver`: deduplication and ordering for the program that receives a pair's outputs.
 *
 * After a takeover, the new primary resends outputs that may not have arrived. Each output has an
 * identity, (pair, history, channel, number), and a digest. A `Receiver` uses them to accept each
 * output once and in order, and to detect missing, stale and conflicting outputs. Each channel then
 * reads like the output of one uninterrupted process.
 *
 * Process an output before you confirm it, because a confirmed output is never resent. To survive a
 * restart of the receiver, store `positions()` in the same transaction as the output's effect.
 * `take` advances the position at once, and does not undo that if your processing fails.
 *
 * This module does not load the native addon or open connections. Transporting envelopes and
 * authenticating their sender are up to you.
 */

export {
  checksum,
  decodeEnvelope,
  type Envelope,
  encodeEnvelope,
  envelopeBytes,
} from './envelope.js'
export {
  createReceiver,
  type Position,
  type Receiver,
  type ReceiverOptions,
  type Verdict,
} from './take.js'
