/**
 * A member as it sees itself at one moment, put together from what its parts know.
 */

import type { Member, Status } from '../api/member.js'
import type { Config } from '../config/index.js'
import { monotonicMs } from '../runtime/clock.js'
import { crashAgeMs } from '../unit/unit.js'
import { type MemberId, peerOf } from '../util/branded.js'
import type { Host } from './host.js'
import { isWarning, readinessOf } from './readiness.js'

type Seen = Pick<Member<unknown>, 'role' | 'mode' | 'epoch' | 'history'>

export function statusOf<State>(
  config: Config<State>,
  host: Host<State>,
  { role, mode, epoch, history }: Seen,
): Status {
  const { pair, member } = config
  const { state, server } = host
  const { peer, link } = state
  const { beats } = host
  const { problems } = host.health
  const stallMs = beats?.peerLoopStallMs ?? 0
  const isHung = peer?.hungIn !== undefined && peer.condition === 'alive'
  return {
    ...{ pair, member, role, mode, epoch, history },
    phase: 'phase' in state ? state.phase : undefined,
    incarnation: host.incarnation,
    readiness: readinessOf(state, member, {
      observer: observerOf(config, host),
      isArbiterAway: host.arbitration.isArbiterAway,
      isRecordLost: host.arbitration.isRecordLost,
      problems,
    }),
    problems,
    stateLost: host.stateLoss.status,
    peer: peer && {
      role: peer.presence.role,
      epoch: peer.presence.epoch,
      condition: isHung ? 'hung' : peer.condition,
      silentMs: Math.max(0, monotonicMs() - (beats?.heardAtMs ?? 0)),
      vouchAgeMs: stallMs === crashAgeMs ? 0 : stallMs,
    },
    isLinked: link !== undefined,
    roundTripMs: beats?.roundTripMs ?? 0,
    unit: host.unit,
    counts: server.counts,
    skipped: server.skipped,
    mixed: server.mixed,
    shared: server.shared,
    ...host.secrets.status(link !== undefined),
    refused: host.rejections.refused,
    ...host.arbitration.status,
    journal: host.memory.journal?.status,
    orphanedFrames: host.orphans.frameCount,
    settings: config.settings,
    bounds: config.limits,
    limits: [...caveatsOf(config), ...problems.filter(isWarning).map(({ message }) => message)],
  }
}

function observerOf<State>(
  { member, observe }: Config<State>,
  { server }: Host<State>,
): MemberId | undefined {
  if (observe) return member
  return server.isObserved ? peerOf(member) : undefined
}

/* MERGED limits.ts:
 * What a member cannot promise as it is configured, in sentences.
 *
 * Shown in its status for as long as it runs, because nobody reads a log of the start.
 */

const limitOfNone =
  "arbiter 'none': two members that cannot hear each other, though both live, may both rule"
const limitOfMemory =
  'the record is kept in memory: a blank member may begin a history while the other lives unheard'
const limitOfTwoSecrets =
  'two secrets are accepted: who holds the old one can still speak for a member'

const limitOfObserver = 'observe: this member follows and never takes over'

const limitOfOffer =
  'certificate.isRequired is false: who holds the secret is let in without a certificate'

export function caveatsOf({
  arbiter,
  certificate,
  folder,
  observe,
  secrets,
}: Pick<
  Config<unknown>,
  'arbiter' | 'certificate' | 'folder' | 'observe' | 'secrets'
>): readonly string[] {
  const isAlone = arbiter.kind === 'none'
  return [
    ...(observe ? [limitOfObserver] : []),
    ...(isAlone ? [limitOfNone] : []),
    // An arbiter keeps the record for both.
    ...(isAlone && folder === undefined ? [limitOfMemory] : []),
    ...(secrets.length < 2 ? [] : [limitOfTwoSecrets]),
    ...(certificate === undefined || certificate.isRequired ? [] : [limitOfOffer]),
  ]
}
