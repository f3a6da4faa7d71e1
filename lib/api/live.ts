/** The types of live queries. `Client` lacks them, so that its test doubles need no `live`. */

import type { MembersOf, Omissible, Unchecked } from './omissible.js'
import type {
  CallParameters,
  Client,
  FullCaller,
  QueriesOf,
  ResultOf,
  ServiceShape,
  UntypedService,
} from './service.js'

/** The options of `live`. */
export interface LiveOptions {
  /** The wait for the first result. Reconnecting has no timeout. Default: that of the client. */
  readonly timeoutMs?: number | undefined
  /** Ends the live query, without an error. */
  readonly signal?: AbortSignal | undefined
}

/** A `FullCaller` with live queries: a client, a server or a partition. */
export interface LiveCaller<Of extends ServiceShape = UntypedService, MoreOptions = unknown>
  extends FullCaller<Of, MoreOptions> {
  /**
   * Yields the result of a query and then each changed result, through any failover. It skips to the
   * latest if results change faster than they are read, or than 20 times a second. It ends when
   * `signal` aborts or the caller closes.
   *
   * @throws CallError if a run of the query fails, or with `ERR_HOTPAIR_LIVE_UNSUPPORTED` if the
   * service has neither `strict` nor tables.
   */
  live<Name extends keyof QueriesOf<Of> & string>(
    name: Name,
    ...rest: CallParameters<QueriesOf<Of>[Name], LiveOptions & MoreOptions>
  ): AsyncIterableIterator<ResultOf<QueriesOf<Of>[Name]>>
}

/** `defineService` adds this to the type of `queries` if a service has `strict` or tables. */
export type SupportsLive = { readonly [Symbol.toStringTag]?: 'SupportsLive' }

type HasLive<Queries> = symbol extends keyof Queries
  ? false
  : keyof SupportsLive extends keyof Queries
    ? true
    : false

/**
 * A `LiveCaller` if the service's type has `strict` or tables. Otherwise `live` is optional and
 * untyped, so that a test double needs none.
 */
export interface ServiceCaller<Of extends ServiceShape = UntypedService, MoreOptions = unknown>
  extends FullCaller<Of, MoreOptions>,
    MembersOf<
      HasLive<QueriesOf<Of>> extends true
        ? Omissible<Pick<LiveCaller<Of, MoreOptions>, 'live'>>
        : { live?: Unchecked }
    > {}

/** What `connect` returns: a `Client` with live queries. */
export interface LiveClient<Of extends ServiceShape = UntypedService>
  extends Client<Of>,
    ServiceCaller<Of> {}
