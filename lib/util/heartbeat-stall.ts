/** Reads the field for the event loop's stall, in real and in simulated heartbeats. */

/** In place of a heartbeat's stall: the marked call is taking much memory (`kGrowthAgeMs` in the addon). */
export const growthAgeMs: number = 2 ** 32 - 2

export function decodeStall(ageMs: number): { peerLoopStallMs: number; isPeerGrowing: boolean } {
  const isPeerGrowing = ageMs === growthAgeMs
  return { peerLoopStallMs: isPeerGrowing ? 0 : ageMs, isPeerGrowing }
}
