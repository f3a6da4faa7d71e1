/**
 * Canaries in the unit process, its server, and the state carried when the heartbeat moves between
 * them; see `canaries.ts`.
 */

import type { Heartbeat } from '#lib/native/heartbeat.js'
import type { HeartbeatPlaces, HeartbeatStart } from '#lib/unit/remote-heartbeat.js'
import type { Wraps } from '../world.js'
import { over } from './over.js'

/** Wraps every heartbeat place, and the state with which it starts. */
function places(
  change: (place: Heartbeat) => Partial<Heartbeat>,
  start: (start: HeartbeatStart) => HeartbeatStart = (same) => same,
): Wraps {
  return {
    places: (own) => ({
      here: (asked) => changed(own.here(start(asked)), change),
      atUnit: (asked) => changed(own.atUnit(start(asked)), change),
      startUnit: (ended) => own.startUnit(ended),
      endUnit: (pid) => own.endUnit(pid),
    }),
  }
}

function changed(place: Heartbeat, change: (place: Heartbeat) => Partial<Heartbeat>): Heartbeat {
  return over(place, change(place))
}

/** Each place says as it is left that its gate is open, whether it has lapsed or not. */
function stillOpen(own: HeartbeatPlaces): HeartbeatPlaces {
  let isMoving = false
  const watched = (open: () => Heartbeat) => {
    isMoving = true
    const place = open()
    return changed(place, () => ({
      isGateOpen: () => isMoving || place.isGateOpen(),
      announce: (presence) => {
        isMoving = false
        place.announce(presence)
      },
    }))
  }
  return {
    here: (start) => watched(() => own.here(start)),
    atUnit: (start) => watched(() => own.atUnit(start)),
    startUnit: (ended) => own.startUnit(ended),
    endUnit: (pid) => own.endUnit(pid),
  }
}

/** A new one for each trial: some remember. */
export const unitCanaries: Readonly<Record<string, () => Wraps>> = {
  /** Nobody looks whether the unit still lives. */
  'unit-death-unnoticed': () => places(() => ({ isLost: () => false })),

  /** A server that takes over from its dead unit restarts its sequence numbers. */
  'numbers-begin-anew': () =>
    places(
      () => ({}),
      (start) => ({ ...start, firstSeq: 0n }),
    ),

  /** After a move, the heartbeat thread does not know which peer to monitor. */
  'peer-forgotten-by-a-move': () =>
    places(
      () => ({}),
      (start) => ({ ...start, knownPeer: 0n }),
    ),

  /** The delivery marks are lost when the heartbeat moves. */
  'marks-left-behind': () => places(({ marks }) => ({ marks: over(marks, { restore: () => {} }) })),

  /** An output is marked as begun when it is sent. */
  'marks-after-deliver': () => ({ marks: (marks) => over(marks, { begun: () => {} }) }),

  /** An output is marked as sent when it is begun. */
  'marks-before-deliver-resolved': () => ({
    marks: (marks) =>
      over(marks, {
        begun: (channel, number) => {
          marks.begun(channel, number)
          marks.sent(channel, number)
        },
      }),
  }),

  /** Delivery marks of an old epoch are accepted. */
  'marks-of-another-epoch': () => ({
    server: (port, { heartbeat }) =>
      over(port, {
        takeOver: (...asked) => {
          const marks = heartbeat.peerMarks()
          const { epoch } = port.standby
          if (marks && epoch !== undefined) port.takeover.peerMarks.set({ ...marks, epoch })
          port.takeOver(...asked)
        },
      }),
  }),

  /** The gate that has lapsed between two places is opened at the second one. */
  'gate-reopened-by-a-move': () => ({ places: stillOpen }),

  /** An expired gate is not reported to the core. */
  'lapse-not-told': () => ({
    heartbeat: (heartbeat) =>
      over(heartbeat, { view: () => ({ ...heartbeat.view(), gateLapses: 0 }) }),
  }),

  /** What a unit has heard, and its step-down, are lost when it dies. */
  'step-down-forgotten': () =>
    places((place) => ({
      disarm: () => {
        const renounced = place.disarm()
        return place.isLost() ? 0n : renounced
      },
      view: () => {
        const view = place.view()
        return place.isLost() ? { ...view, steppedDownEpoch: 0n, heardAtMs: 0 } : view
      },
    })),

  /** A unit keeps reporting its server as dead after a new one has joined. */
  'gone-after-a-new-server': () => {
    const hasGone = { a: false, b: false }
    return {
      packet: (packet, from) => {
        hasGone[from] ||= packet.isGone
        return packet.isGone === hasGone[from] ? packet : { ...packet, isGone: true }
      },
    }
  },
}
