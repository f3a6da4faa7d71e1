/**
 * `hotpair/operator`: a member in the hands of the people who run it. The public list of names,
 * nothing else.
 */

export type { EntryStream } from './client.js'
export {
  OperatorClient,
  OperatorError,
  type SwitchoverAnswer,
  type SwitchoverRequest as SwitchoverWish,
} from './client.js'
export type { Entry, OperatorAct } from './event-log.js'
export type { HostStatus as HostSight, PathStatus as PathSight, Spans } from './host-stats.js'
export { type Operator, serveOperator } from './http/server.js'
export { type Logger, logTo } from './log.js'
export { type Notifier, type NotifyOptions, notifyRoles } from './notify/index.js'
export type { OperatorOptions } from './options.js'
export type { PairHealth as Outlook } from './status.js'
export {
  isSeen,
  type LinkStatus as LinkSight,
  type MemberStatus as MemberSight,
  type PairStatus as PairSight,
  type QueueStatus as QueueSight,
  type UnreachableStatus as UnseenSight,
} from './status.js'
