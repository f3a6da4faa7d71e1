/**
 * What the hosts of a pair have measured, as evidence for its beat settings: of each thing the
 * worst, and where it was. Pure.
 *
 * Each link must do alone, because the others are there for the day on which they fail; and by UDP
 * alone where that is let through, because TCP brings late what was lost.
 */

import type { HostSight, PathSight } from '../operator/host-stats.js'
import type { Evidence } from './beat-advice.js'
import { duration, percent } from './quantities.js'

export interface Finding {
  /** In milliseconds, or a share. */
  readonly size: number
  readonly says: string
}

export interface Findings {
  /** What has held something up the longest. */
  readonly heldUp: Finding
  readonly lost: Finding
  /** An event loop. */
  readonly stood: Finding
  readonly isRealtime: boolean
  readonly isLong: boolean
}

const longLookMs = 600_000

/** `heartbeatMs`: with which it was measured. */
export function findingsOf(hosts: readonly HostSight[], heartbeatMs: number): Findings {
  return {
    heldUp: worstOf(hosts.flatMap((host) => holdUpsOf(host, heartbeatMs))),
    lost: worstOf(hosts.flatMap(lossesOf)),
    stood: worstOf(
      hosts.map(({ member, loopMs: { max } }) => ({
        size: max,
        says: `the event loop of ${member} stood still for ${duration(max)}`,
      })),
    ),
    isRealtime: hosts.every(({ isRealtime }) => isRealtime),
    // A timer may fire a fraction of a millisecond too early.
    isLong: hosts.every(({ tookMs }) => Math.ceil(tookMs) >= longLookMs),
  }
}

export function evidenceOf({ heldUp, lost, stood, ...rest }: Findings): Evidence {
  return { holdUpMs: heldUp.size, lossShare: lost.size, loopMs: stood.size, ...rest }
}

/** Whether beats come by this link. */
export function isHeard({ udp, tcp }: HostSight['links'][number]): boolean {
  return udp.heard + tcp.heard > 0
}

function holdUpsOf(host: HostSight, heartbeatMs: number): readonly Finding[] {
  const { member, links, silenceMs, latenessMs } = host
  // One beat may be lost, and the next one ends the silence: the losses tell of that.
  const overdueMs = Math.max(0, silenceMs.max - 2 * heartbeatMs)
  return [
    ...links.flatMap((link) => {
      // The longest are of beats that were lost by UDP: TCP waits before it sends them again.
      const trip = link.roundTripMs.p50
      const jitter = pathOf(link).jitterMs.max
      return [
        { size: trip, says: `a round trip takes ${duration(trip)}` },
        { size: jitter, says: `a beat came to ${member} ${duration(jitter)} off its time` },
      ]
    }),
    { size: overdueMs, says: `${member} heard nothing for ${duration(silenceMs.max)}` },
    {
      size: latenessMs.max,
      says: `the beat thread of ${member} woke ${duration(latenessMs.max)} late`,
    },
  ]
}

function lossesOf({ member, links }: HostSight): readonly Finding[] {
  return links.map((link, index) => {
    const { heard, lost } = pathOf(link)
    const share = lost / Math.max(1, heard + lost)
    const name = links.length === 1 ? 'the link' : `link ${index + 1}`
    return { size: share, says: `${name} to ${member} loses ${percent(share)} of the beats` }
  })
}

function pathOf({ udp, tcp }: HostSight['links'][number]): PathSight {
  return udp.heard > 0 ? udp : tcp
}

/** Of none: nothing. */
function worstOf(findings: readonly Finding[]): Finding {
  const nothing = { size: 0, says: 'nothing' }
  return findings.reduce((one, other) => (other.size > one.size ? other : one), nothing)
}
