/** What each version of the peer protocol has added. A link uses the lower of both versions. */

const firstVersions = {
  problems: 2,
  slices: 2,
  durableMessages: 2,
  transferRefusals: 2,
  snapshotV6: 2,
  /** Digests of results, and the names of a service's calls. */
  results: 3,
  brokerMetadata: 3,
  fileTransfers: 3,
  /** Members may differ in their settings, and in their arbiter while it is changed. */
  settingChanges: 3,
  /** Pairing waits only for the progress messages that carry notices. */
  unawaitedProgress: 3,
  /** Results and states are compared by value, and verified before a handover. */
  verification: 4,
  /** A cold start allows for a solo flag that a failed disk could not withdraw. */
  staleSoloFlags: 4,
  announcements: 4,
  compactionTurns: 4,
  /** Heartbeats name a service's running call, and a primary may remove a call from a request. */
  callMarks: 4,
  readIndex: 4,
  tables: 4,
  /** A follower says what it holds, and the arbiter's record may have a position. */
  heldFrames: 5,
  /** A diverged standby answers a probe, instead of stepping down as for a check. */
  loopProbes: 5,
  rulesV3: 5,
  /** A member may have an archive. */
  archive: 5,
  /** A channel's unsent outputs may belong to several series. */
  splitSeries: 6,
  /** A member lists its running long queries, and takes their repetitions. */
  longQueries: 6,
  archiveIds: 6,
  /** A follower sets aside its uncertain frames before an uncompared epoch. */
  keptUncertainFrames: 6,
  /** A rival that has yielded to a closing member serves again if the transfer does not finish. */
  displacedRivals: 6,
  /** A member can pair with one that has `storage.copies: 2`. */
  twoCopies: 6,
  /** Heartbeats carry a count that the event loop advances. */
  loopTicks: 6,
} as const

export type Capability = keyof typeof firstVersions

/** False without a hello. */
export function supports(
  hello: { readonly protocol: number } | undefined,
  capability: Capability,
): boolean {
  return hello !== undefined && hello.protocol >= firstVersions[capability]
}
