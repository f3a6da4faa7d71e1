/** Known bugs, which the seeds of `trial.ts` must find. */

import type { Presence, StoredState } from '#lib/core/state.js'
import type { step } from '#lib/core/step.js'
import type { SimWraps } from '#lib/sim/member.js'
import { openReferenceOutbox } from '#lib/sim/outbox.js'
import { epochOf, millis } from '#lib/util/branded.js'
import { messageSourcePrefix, streamSourcePrefix } from '#lib/wire/broker-input.js'
import type { ArchiveCheck } from '../archive/check.js'
import { changeCanaries } from '../changes/canaries.js'
import type { Promised } from '../check/violation.js'
import { copiesCanaries } from '../copies/canaries.js'
import { diskCanaries } from '../disks/canaries.js'
import type { Mode } from '../seeds.js'
import { changing, withoutHeard } from '../swarm/availability-canaries.js'
import { canaries } from '../swarm/canaries.js'
import { over } from '../swarm/over.js'
import { tableCanaries } from '../tables/canaries.js'
import { ids, type World } from '../world.js'
import type { State } from './judge.js'

export interface Canary {
  /** The property that the bug must be seen to break. */
  readonly breaks: Promised
  /** Where the test begins its search. If that becomes slow, `--canaries` prints a better seed. */
  readonly firstSeed?: number
  /** The seeds that can find it. Default: `'storage'`. */
  readonly mode?: Mode
  readonly wraps?: SimWraps<State>
  readonly plant?: (world: World, archive?: ArchiveCheck) => void
}

type Step = typeof step

/** Reflects the peer's position at the member's own, so that the newer state seems to be the older. */
function mirrored(presence: Presence, own: StoredState | undefined): Presence {
  const { stored } = presence
  if (own?.kind !== 'recovered' || stored?.kind !== 'recovered') return presence
  const epoch = epochOf(Math.max(0, 2 * own.epoch - stored.epoch))
  return { ...presence, stored: { ...stored, epoch, frames: 2 * own.frames - stored.frames } }
}

const olderWins =
  (own: Step): Step =>
  (state, event, config) => {
    if (state.role === 'starting' && event.type === 'heard') {
      return own(state, { ...event, presence: mirrored(event.presence, state.stored) }, config)
    }
    if (state.peer === undefined || event.type !== 'recovered') return own(state, event, config)
    const peer = { ...state.peer, presence: mirrored(state.peer.presence, event.stored) }
    return own({ ...state, peer }, event, config)
  }

/** The peer's last heartbeat hides the epoch that it has used, so that its grant seems unused. */
const closedLooksAbandoned =
  (own: Step): Step =>
  (state, event, config) => {
    const isClosed = event.type === 'heard' && event.presence.role === 'stopped'
    if (!isClosed || state.role !== 'primary') return own(state, event, config)
    return own(state, { ...event, presence: { ...event.presence, epoch: epochOf(0) } }, config)
  }

/** The claims of a primary that is solo already never leave the member. */
const soloUnrecorded =
  (own: Step): Step =>
  (state, event, config) => {
    const next = own(state, event, config)
    if (next.state.claim?.purpose.type !== 'record-solo') return next
    const effects = next.effects.filter(({ type }) => type !== 'claim')
    return { state: { ...next.state, claim: undefined }, effects }
  }

/** Any restarted peer counts as consenting, whatever its former process has done. */
const consentAssumed =
  (own: Step): Step =>
  (state, event, config) => {
    const isRestarted = event.type === 'heard' && event.presence.role === 'starting'
    if (!isRestarted || state.role === 'starting') return own(state, event, config)
    const consent = { epoch: state.epoch, highest: state.highest }
    return own(
      state,
      { ...event, presence: { ...event.presence, epoch: state.epoch, consent } },
      config,
    )
  }

/** A recovering member announces no end, and its death only restarts its peer's start window. */
const crashLoopAwaited =
  (own: Step): Step =>
  (state, event, config) =>
    state.role === 'starting' && event.type === 'found'
      ? own(state, { ...event, verdict: 'unreachable' }, config)
      : own(state, event.type === 'recovering' ? { ...event, end: undefined } : event, config)

/** A replaced primary takes frames for acknowledged that are not, and sends their outputs. */
function acknowledgeAll(world: World): void {
  world.workload.onPromotion = (promoted) => {
    const former = world.pair.members.find((each) => each !== promoted && each.mode === 'paired')
    former?.act(() => former.server.replicator.cancelPairing())
  }
}

/** A standby with other code takes each of its results for the primary's. */
const comparisonSkipped: SimWraps<State>['server'] = (server) => {
  const { verification } = server.standby
  const checkFrame = verification.checkFrame.bind(verification)
  verification.checkFrame = (frameNo) => {
    if (verification.checker.mode !== 'results-before-ack') return checkFrame(frameNo)
    verification.checker.results.matched = frameNo
  }
  return server
}

/** An effect runs while its command is only in memory. */
const effectBeforeDisk: SimWraps<State>['server'] = (server) => {
  server.storage.sync = async () => {}
  return server
}

/** A snapshot lacks the sources whose names begin with `prefix`. */
const snapshotWithout = (prefix: string): SimWraps<State> => ({
  server(server) {
    const list = server.sources.list.bind(server.sources)
    server.sources.list = () => list().filter(({ source }) => !source.startsWith(prefix))
    return server
  },
})

/** A stream's messages are told apart by their numbers alone. */
const predecessorIgnored: SimWraps<State>['server'] = (server) => {
  const classify = server.sources.classify.bind(server.sources)
  server.sources.classify = (source, seq) => classify(source, seq)
  return server
}

/** A primary, or a follower, reads without asking its peer. */
const confirmationSkipped = (isPrimary: boolean): SimWraps<State> => ({
  server(server) {
    const { index } = server.reads
    const confirm = index.confirm.bind(index)
    index.confirm = (epoch) => server.isPrimary === isPrimary || confirm(epoch)
    return server
  },
})

/** A query's answer leaves before the pair has accepted what it has read. */
function readBeforeAcceptance(server) {
  const add = server.reads.add.bind(server.reads)
  server.reads.add = (read) => add({ ...read, run: (now) => 0 * read.run(now) })
  return server
}

function handoverUnverified(server) {
  Object.defineProperty(server.switchover, 'isVerified', { value: true })
  server.switchover.verify = () => {
    server.switchover.check.verifiedAt = server.current.frameNo
  }
  return server
}

function differenceUnreported(server) {
  server.standby.verification.onPromotion = function () {
    this.divergence.found = undefined
    return 0
  }
  return server
}

const outputSkipped = (app) => ({
  ...app,
  deliver: (output, context) => (output.number === 2 ? undefined : app.deliver(output, context)),
})

function alterStandby(world: World): void {
  world.on('event', (member, { role }) => {
    if (role === 'standby') world.stateOf(member).hash += 1
  })
}

/** The standby takes its live primary for dead. */
function raiseFalseAlarm(world: World): void {
  world.on('event', ({ id, clock }, { role }) => {
    if (role === 'standby') clock.setTimer(millis(100), () => world.pair.hosts[id].onRejected())
  })
}

/** The scrubber, which alone drops the cache, misreads intact files. */
function misreadInScrubber({ disks }: World): void {
  const misreading = (reader) => {
    let isScrubbing = false
    const read = async (at, length) =>
      (await reader.read(at, length)).map((byte) => byte ^ isScrubbing)
    return { ...reader, read, dropCache: async () => (isScrubbing = true) }
  }
  for (const disk of Object.values(disks)) {
    const diskOf = disk.diskOf.bind(disk)
    disk.diskOf = (clock) => {
      const own = diskOf(clock)
      return { ...own, open: (path) => own.open(path).then(misreading) }
    }
  }
}

function leakOutbox({ pair }: World): void {
  pair.options.openOutbox = (limit) => over(openReferenceOutbox(limit), { bytes: 2 * limit })
}

export const storageCanaries: Readonly<Record<string, Canary>> = {
  ...tableCanaries,
  ...changeCanaries,
  ...diskCanaries,
  ...copiesCanaries,
  'uncommitted-archived': {
    breaks: 'S11',
    mode: 'archive',
    plant(_, archive) {
      archive.changeUpdate = (files) => ({ ...files, term: { ...files.term, committed: 2 ** 40 } })
    },
  },
  'fsync-skipped': {
    breaks: 'S2',
    plant: ({ disks }) => {
      for (const id of ids) disks[id].skipsSync = true
    },
  },
  'older-member-wins': { breaks: 'S2', wraps: { step: olderWins } },
  'used-grant-taken-for-abandoned': {
    breaks: 'S2',
    firstSeed: 58,
    wraps: { step: closedLooksAbandoned },
  },
  'arbiter-not-told-of-solo': { breaks: 'S2', firstSeed: 57, wraps: { step: soloUnrecorded } },
  'replaced-primary-keeps-sending': { breaks: 'S1', firstSeed: 43, plant: acknowledgeAll },
  'effect-before-disk': { breaks: 'S2', firstSeed: 46, wraps: { server: effectBeforeDisk } },
  'stream-position-not-in-snapshot': {
    breaks: 'S2',
    firstSeed: 3,
    wraps: snapshotWithout(streamSourcePrefix),
  },
  'stream-predecessor-ignored': {
    breaks: 'S2',
    firstSeed: 38,
    wraps: { server: predecessorIgnored },
  },
  'message-ids-not-in-snapshot': {
    breaks: 'S2',
    firstSeed: 5,
    wraps: snapshotWithout(messageSourcePrefix),
  },
  'results-not-compared': { breaks: 'S2', mode: 'deploy', wraps: { server: comparisonSkipped } },
  'handover-not-verified': {
    breaks: 'S2',
    mode: 'hidden',
    wraps: { server: handoverUnverified },
  },
  'takeover-hides-difference': {
    breaks: 'S2',
    firstSeed: 16,
    mode: 'hidden',
    wraps: { server: differenceUnreported },
  },
  'primary-read-unconfirmed': {
    firstSeed: 8,
    breaks: 'S2',
    mode: 'reads',
    wraps: confirmationSkipped(true),
  },
  'standby-read-unconfirmed': {
    breaks: 'S2',
    mode: 'reads',
    firstSeed: 2,
    wraps: confirmationSkipped(false),
  },
  'read-before-acceptance': {
    firstSeed: 3,
    breaks: 'S2',
    mode: 'reads',
    wraps: { server: readBeforeAcceptance },
  },
  'numbers-not-reset': { breaks: 'S3', mode: 'deploy', wraps: canaries['numbers-not-reset']() },
  'output-skipped': { breaks: 'S4', mode: 'hidden', wraps: { app: outputSkipped } },
  'standby-state-altered': { breaks: 'S5', mode: 'deploy', plant: alterStandby },
  'false-alarm': { breaks: 'S6', plant: raiseFalseAlarm },
  'intact-file-reported': { breaks: 'false alarm', plant: misreadInScrubber },
  'old-heartbeats-believed': {
    breaks: 'S7',
    mode: 'hidden',
    get wraps() {
      return canaries['old-heartbeats-believed']()
    },
  },
  'outbox-leaks': { breaks: 'S8', plant: leakOutbox },
  'hung-joiner-kept': { breaks: 'S9', wraps: canaries['hung-joiner-kept']() },
  'crash-loop-awaited': { breaks: 'S9', firstSeed: 181, wraps: { step: crashLoopAwaited } },
  'consent-ignored': { breaks: 'S9', firstSeed: 27, wraps: withoutHeard('consent') },
  'step-down-despite-permit': {
    breaks: 'S2',
    firstSeed: 20,
    wraps: withoutHeard('hasClaimPermit'),
  },
  'consent-without-proof': { breaks: 'S2', firstSeed: 21, wraps: { step: consentAssumed } },
  'permit-not-read': {
    breaks: 'S9',
    firstSeed: 20,
    wraps: changing(({ permit: _, ...event }) => event),
  },
}
