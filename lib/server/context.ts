/** What the primary and standby sides of a server have in common. Types only. */

import type { Agreement } from '../api/status.js'
import type { ServerEvents, ServerOptions } from '../ports/server.js'
import type { Storage } from '../storage/storage.js'
import type { Replica } from './replica/replica.js'
import type { SoloLog } from './replica/solo-log.js'
import type { VersionComparison } from './version-comparison.js'

/** These parts last as long as the server, through all changes of role. */
export interface ServerContext<State> {
  readonly options: ServerOptions<State>
  readonly events: ServerEvents
  readonly replica: Replica<State>
  /** The frames that only this member holds, kept in case they are orphaned. */
  readonly soloLog: SoloLog
  readonly versions: VersionComparison
  /** The values agreed with the most recent peer, or else the configured ones. */
  readonly agreed: { readonly current: Agreement }
  readonly storage?: Storage<State> | undefined
}
