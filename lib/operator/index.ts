/** `hotpair/operator`: the HTTP server and its client, probes, logging, and the notify hook. */

import type { PairHealth } from '../health/verdict.js'
import type { SwitchoverRequest } from './client.js'
import type { HostStatus, PathStatus } from './host-stats.js'
import type {
  LinkStatus,
  MemberStatus,
  PairStatus,
  QueueStatus,
  UnreachableStatus,
} from './status.js'

export type {
  EffectChange,
  EffectChangeAnswer,
  EffectFilter,
  EffectList,
  EffectState,
  EffectStatus,
} from '../api/effects.js'
export type { PairHealth } from '../health/verdict.js'
export {
  type EntryStream,
  OperatorClient,
  OperatorError,
  type SwitchoverAnswer,
  type SwitchoverRequest,
} from './client.js'
export type { Entry, OperatorAct } from './event-log.js'
export type { HostStatus, PathStatus, Spans } from './host-stats.js'
export { type Operator, serveOperator } from './http/server.js'
export { type Logger, logTo } from './log.js'
export { type Notifier, type NotifyOptions, notifyRoles } from './notify/index.js'
export type { OperatorOptions } from './options.js'
export { type ProbeOptions, type Probes, serveProbes } from './probes.js'
export {
  isSeen,
  type LinkStatus,
  type MemberStatus,
  type PairStatus,
  type QueueStatus,
  type UnreachableStatus,
} from './status.js'

/** @deprecated Use `HostStatus`. */
export type HostSight = HostStatus
/** @deprecated Use `LinkStatus`. */
export type LinkSight = LinkStatus
/** @deprecated Use `MemberStatus`. */
export type MemberSight = MemberStatus
/** @deprecated Use `PairHealth`. */
export type Outlook = PairHealth
/** @deprecated Use `PairStatus`. */
export type PairSight = PairStatus
/** @deprecated Use `PathStatus`. */
export type PathSight = PathStatus
/** @deprecated Use `QueueStatus`. */
export type QueueSight = QueueStatus
/** @deprecated Use `SwitchoverRequest`. */
export type SwitchoverWish = SwitchoverRequest
/** @deprecated Use `UnreachableStatus`. */
export type UnseenSight = UnreachableStatus
