/** The public exports of `hotpair`. */

export type { Connector } from './api/connector.js'
export {
  CallError,
  type CallOutcome,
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
  SoloWork,
  SoloWork as Weighed,
  SwitchoverEvent,
  SwitchoverOutcome,
  TakeoverEvent,
  Verdict,
  VerdictEvent,
} from './api/events.js'
export type {
  ForceOptions,
  InputId,
  Member,
  Milestone,
  PrimaryTask,
  Received,
  ReceivedBatch,
  ReceiveOptions,
  RefusedCounts,
  Status,
  SwitchoverOptions,
  SwitchoverResult,
} from './api/member.js'
export type {
  App,
  BatchOptions,
  ConnectedApp,
  ConnectedOptions,
  Frame,
  InDoubtPolicy,
  Limits,
  MemberOptions,
  MessageHeaders,
  Output,
  PlainApp,
  ProcessContext,
  SharedApp,
  StorageOption,
} from './api/options.js'
export type { Problem, ProblemKind } from './api/problems.js'
export { type SharedState, type StateOf, sharedState } from './api/shared-state.js'
export type { BytesField, Field, ListField, NumberKind, Schema } from './api/state-schema.js'
export type {
  Agreement,
  BeatStatistics,
  Compared,
  Histogram,
  KeeperStatus,
  LinkStatistics,
  MixedStatus,
  PathStatistics,
  RecoveryProgress,
  ServerCounts,
  SharedStatus,
  StorageStatus,
} from './api/status.js'
export { openMember } from './member/member.js'
export type { MemberId } from './util/branded.js'
