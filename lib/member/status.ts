/** Builds the result of `Member.status()` from the parts of a host. */

import type { Member, Status } from '../api/member.js'
import type { Problem } from '../api/problems.js'
import type { Config } from '../config/index.js'
import { canServe, readinessOf } from '../health/readiness.js'
import { isWarning } from '../health/table.js'
import { monotonicMs } from '../runtime/clock.js'
import { expectsEqualState } from '../server/verification/policy.js'
import { crashAgeMs } from '../unit/unit.js'
import { type MemberId, peerOf } from '../util/branded.js'
import { formatAddress } from '../util/net.js'
import type { Host } from './host.js'

export function statusOf<State>(
  config: Config<State>,
  host: Host<State>,
  { role, mode, epoch, history }: Member<unknown>,
): Status {
  const { pair, member } = config
  const { state, server, heartbeat, arbitration } = host
  const { peer } = state
  const { problems, primaryBlockedMs } = host.health
  const { mixed } = server
  const isLinked = state.link !== undefined
  const stallMs = heartbeat?.peerLoopStallMs ?? 0
  const isHung = peer?.hungIn !== undefined && peer.condition === 'alive'
  const conditions = {
    ...{ role, problems, observer: observerOf(config, host) },
    // Members with tables stay in sync whatever their code.
    mixed: expectsEqualState(server.versions.policy.mode) ? undefined : mixed,
    isArbiterUnreachable: arbitration.isArbiterUnreachable,
    isRecordLost: arbitration.isRecordLost,
    lacksRecordedState: host.lacksRecordedState,
    isClosing: host.isClosing,
    isOverdue: host.health.isOverdue,
    isStandbyBlocked: host.health.isStandbyBlocked,
    isPrimaryBlocked: primaryBlockedMs > 0,
  }
  return {
    pair,
    member,
    role,
    mode,
    epoch,
    history,
    phase: 'phase' in state ? state.phase : undefined,
    incarnation: host.incarnation,
    addresses: {
      a: (member === 'a' ? config.addresses.self : host.peerAddresses).map(formatAddress),
      b: (member === 'b' ? config.addresses.self : host.peerAddresses).map(formatAddress),
    },
    readiness: readinessOf(state, member, conditions),
    canServe: canServe(state, member, conditions),
    problems,
    stateLost: host.stateLoss.status,
    peer: peer && {
      role: peer.presence.role,
      epoch: peer.presence.epoch,
      condition: isHung ? 'hung' : peer.condition,
      silentMs: Math.max(0, monotonicMs() - (heartbeat?.heardAtMs ?? 0)),
      // A crash inside a frame is reported as the largest stall, which is not a duration.
      vouchAgeMs: stallMs === crashAgeMs ? 0 : Math.max(stallMs, primaryBlockedMs),
    },
    isLinked,
    dataLink: server.peer.link && (server.peer.link.acknowledger ? 'native' : 'stream'),
    roundTripMs: heartbeat?.roundTripMs ?? 0,
    unit: host.unit,
    keeper: host.keeper,
    counts: server.counts,
    skipped: server.skipped,
    mixed,
    shared: server.shared,
    ...host.secrets.status(isLinked),
    refused: host.rejections.status,
    ...arbitration.status,
    journal: host.journal?.status,
    resources: host.resources.status,
    storage: server.storage?.status,
    ...(config.serviceStatus && { service: config.serviceStatus() }),
    orphanedFrames: host.orphans.frameCount,
    settings: config.settings,
    agreed: server.agreement,
    bounds: config.limits,
    limits: [
      ...caveatsOf(config, host.keeper),
      ...problems
        .filter(isWarning)
        .filter(isFirstReport)
        .map(({ message }) => message),
    ],
  }
}

/** Both members report differing settings. */
function isFirstReport({ kind }: Problem, at: number, all: readonly Problem[]): boolean {
  return kind !== 'settings-differ' || all.findIndex((first) => first.kind === kind) === at
}

function observerOf<State>(
  { member, observe }: Config<State>,
  { server }: Host<State>,
): MemberId | undefined {
  if (observe) return member
  return server.isPeerObserver ? peerOf(member) : undefined
}

/** Guarantees that the configuration gives up. Kept in the status, as startup logs get lost. */
function caveatsOf<State>(config: Config<State>, keeper: Status['keeper']): readonly string[] {
  const { arbiter, certificate, folder, observe, secrets } = config
  const caveats: string[] = []
  if (observe) caveats.push('observe: this member replicates but never takes over')
  if (arbiter.kind === 'none') {
    caveats.push("arbiter 'none': a network partition can make both members primary (split brain)")
    // An arbiter would persist the record for both members.
    if (folder === undefined && config.storage === undefined) {
      caveats.push(
        'no folder: a member restarted during a partition may become primary with empty state',
      )
    }
  }
  if (secrets.length >= 2) {
    caveats.push('two secrets are accepted: anyone with the old one can still act as a member')
  }
  if (certificate !== undefined && !certificate.isRequired) {
    caveats.push(
      'certificate.isRequired is false: a peer with the secret is admitted without a certificate',
    )
  }
  if (keeper.state === 'unavailable') {
    caveats.push(
      `no keeper (${keeper.reason}): failover after a crash waits for memory to be freed`,
    )
  }
  return caveats
}
