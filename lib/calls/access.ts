/** What clients and members agree on about access, in forms that released members have too. */

/**
 * No state has this history, so a poll with it only asks whether the topic may be read. If so, the answer
 * is `ERR_HOTPAIR_EVENTS_LOST`.
 */
export const probeHistory = '?'

/** Tells this refusal from that of a wrong token, which has the same code. */
export const throttledText =
  'too many wrong tokens have come from this address; try again in a few seconds'

/** A refusal that may come from an outage, so a client that was connected keeps trying. */
export const uncertainText = 'the token is missing or wrong, or authenticate has failed'
