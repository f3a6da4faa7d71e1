/**
 * The public list of names of `hotpair`, and nothing else.
 */

export {
  ClosedError,
  ConfigError,
  type ErrorCode,
  errorCodes,
  InputError,
  isPairError,
  NativeError,
  PairError,
  PeerError,
} from './api/errors.js'
export type {
  FaultEvent,
  LinkEvent,
  Mode,
  ModeEvent,
  OrphanedEvent,
  OrphanedFrame,
  OrphanedOutput,
  PairEvent,
  PairEvents,
  RefusedEvent,
  ResyncEvent,
  ResyncReason,
  ReunionEvent,
  ReunionOutcome,
  Role,
  RoleCause,
  RoleEvent,
  SkippedEvent,
  SkippedFrame,
  SwitchoverEvent,
  SwitchoverOutcome,
  TakeoverEvent,
  Verdict,
  VerdictEvent,
  Weighed,
} from './api/events.js'
export type {
  App,
  Frame,
  InDoubtPolicy,
  Limits,
  MemberOptions,
  Output,
  PlainApp,
  ProcessContext,
  SharedApp,
} from './api/options.js'
export type { Problem, ProblemKind } from './api/problems.js'
export {
  type ForceOptions,
  type InputId,
  type Member,
  type Milestone,
  openMember,
  type RefusedCounts,
  type Status,
  type SwitchoverOptions,
  type SwitchoverResult,
} from './member/member.js'
export type {
  BeatStatistics,
  Histogram,
  LinkStatistics,
  PathStatistics,
} from './ports/heartbeat.js'
export type { Received } from './server/input/queue.js'
export type { Compared, MixedStatus } from './server/mixed-version.js'
export type { ServerCounts, SharedStatus } from './server/server.js'
export type { BytesField, Field, ListField, NumberKind, Schema } from './state/schema.js'
export { type SharedState, type StateOf, sharedState } from './state/shared-state.js'
export type { MemberId } from './util/branded.js'
