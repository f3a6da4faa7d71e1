/**
 * `hotpair/operator`: a member in the hands of the people who run it. The public list of names,
 * nothing else.
 */

export type { EntryStream } from './client.js'
export {
  OperatorClient,
  OperatorError,
  type SwitchoverAnswer,
  type SwitchoverWish,
} from './client.js'
export type { Entry, OperatorAct } from './event-log.js'
export type { HostSight, PathSight, Spans } from './host-stats.js'
export { type Operator, serveOperator } from './http/server.js'
export { type Logger, logTo } from './log.js'
export { type Notifier, type NotifyOptions, notifyRoles } from './notify/index.js'
export type { OperatorOptions } from './options.js'
export type { Outlook } from './status.js'
export {
  isSeen,
  type LinkSight,
  type MemberSight,
  type PairSight,
  type QueueSight,
  type UnseenSight,
} from './status.js'
