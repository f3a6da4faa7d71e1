/**
 * The IPC messages between the demo's main process and a member process.
 *
 * They only control and observe the demo. The pair does not use them: a member learns of its peer's
 * failure through hotpair's own failure detection.
 */

import type { MemberId, MemberOptions, Mode, Role } from 'hotpair'
import type { OperatorOptions } from 'hotpair/operator'
import type { Address } from './ports.js'

/** See `versions.ts`. */
export type AppVersion = '1' | '2'

/** The settings with which a member is opened. */
export interface MemberSettings {
  readonly member: MemberId
  /** The `host:port` of each link of each member. Replication uses the next port. */
  readonly members: { readonly a: readonly string[]; readonly b: readonly string[] }
  /** Where this member listens for the source. */
  readonly intake: Address
  readonly sink: Address
  readonly secret: string | undefined
  /** Default: `'none'`. */
  readonly arbiter?: MemberOptions<unknown>['arbiter'] | undefined
  readonly heartbeatMs: number | undefined
  readonly windowMs: number | undefined
  readonly hangAfterMs: number | undefined
  /** Default: `'1'`. */
  readonly appVersion?: AppVersion
  /** The folder for the units' sockets, if units run as separate processes. */
  readonly unitFolder: string | undefined
  /** Default: none. */
  readonly storage?: MemberOptions<unknown>['storage'] | undefined
  /** Options for the operator's HTTP server. Default: no server. */
  readonly operator?: OperatorOptions | undefined
}

/** A command from the main process to a member. */
export type Command =
  | { readonly type: 'open'; readonly settings: MemberSettings }
  | { readonly type: 'close' }
  /** Block the event loop. */
  | { readonly type: 'block'; readonly milliseconds: number }
  /** Hand the primary role to the peer. */
  | { readonly type: 'switchover' }
  /** Readiness query: can the standby take over now? The reply repeats the ID in `call`. */
  | { readonly type: 'muster'; readonly call: number }

/** A report from a member to the main process. `at` is Unix time in milliseconds. */
export type Report =
  /** The process has loaded its modules and waits for `open`. */
  | { readonly type: 'parked' }
  /** The reply to a readiness query. */
  | { readonly type: 'ready'; readonly call: number; readonly isReady: boolean }
  | {
      readonly type: 'role'
      readonly at: number
      readonly role: Role
      readonly epoch: number
      readonly cause: string
      readonly verdict: string | undefined
    }
  | { readonly type: 'mode'; readonly at: number; readonly mode: Mode; readonly epoch: number }
  | {
      readonly type: 'verdict'
      readonly at: number
      readonly verdict: string
      readonly silenceMs: number
    }
  | {
      readonly type: 'takeover'
      readonly at: number
      readonly epoch: number
      readonly verdict: string
      readonly frameNo: number
      readonly inDoubt: readonly { readonly channel: string; readonly number: number }[]
      readonly tookMs: number
    }
  /** A requested switchover has completed. */
  | {
      readonly type: 'switchover'
      readonly at: number
      readonly epoch: number
      readonly tookMs: number
    }
  | {
      readonly type: 'switchover-refused'
      readonly at: number
      readonly code: string
      readonly message: string
    }
  /** The new primary skipped the record on which its peer hung. */
  | {
      readonly type: 'skipped'
      readonly at: number
      readonly frameNo: number
      readonly seq: number
    }
  /** A split brain was resolved. `alone` counts the inputs that this member accepted during it. */
  | {
      readonly type: 'reunion'
      readonly at: number
      readonly outcome: string
      readonly alone: number
    }
  /** This member's state was replaced by one that lacks `frameCount` of its frames. */
  | {
      readonly type: 'orphaned'
      readonly at: number
      readonly frameCount: number
      readonly path: string | undefined
    }
  /** Which process sends this member's heartbeats: its own, or a separate unit. */
  | {
      readonly type: 'unit'
      readonly at: number
      readonly place: 'embedded' | 'process'
      readonly pid: number
    }
  | {
      readonly type: 'link'
      readonly at: number
      readonly up: boolean
      /** The peer's address. */
      readonly address: string
      readonly reason: string
    }
  /** A `fault` or `refused` event, or an error in the member's own program. */
  | {
      readonly type: 'trouble'
      readonly at: number
      readonly code: string
      readonly message: string
    }
