/** Runs a query, in a frame or between frames (docs/SERVICES.md#queries). */

import { PairError } from '../../api/errors.js'
import { labelOf, type ReadGuard } from '../../api/program.js'
import { type EncodedCall, retryReply } from '../../calls/messages.js'
import type { ReadSet } from '../../tables/read-set.js'
import { cloneValue } from './atomic/clone.js'
import type { AccessMonitor } from './atomic/draft.js'
import { StoreError } from './atomic/store-check.js'
import { Transaction } from './atomic/transaction.js'
import { encodeForClient } from './classes/values.js'
import { checkSize, declaredError, Replies, type ReplyParts, type ReplyScope } from './replies.js'
import { refusedReply, suspectReply } from './suspect-calls.js'
import { readsTo, type TableState } from './table-state.js'

export interface QueryInput<State> {
  readonly state: State
  readonly rows?: Pick<TableState, 'database'> | undefined
  readonly now: number
  readonly faults: PairError[]
  /** Whether to encode the result. */
  readonly isNeeded: boolean
  /** Replaces `readOnly`, and must refuse changes like it. */
  readonly monitor?: AccessMonitor | undefined
  /** Learns what a query on tables reads. */
  readonly reads?: ReadSet | undefined
  readonly guard: ReadGuard | undefined
  /** Gets what runs a long query on the streamed tables, and resolves with its reply. */
  readonly onLong?: (run: (tables: unknown) => Promise<string>) => void
}

export const readOnly: AccessMonitor = {
  onWrite() {
    throw new StoreError(
      'ERR_HOTPAIR_STATE',
      'a query cannot change the state; use a command, or work on a copy, as toSorted() does',
    )
  },
  onLeaf() {},
}

/** Returns the reply. */
export function runQuery<State>(
  parts: ReplyParts<State>,
  call: EncodedCall,
  input: QueryInput<State>,
): string {
  if (input.rows === undefined) return runHandler(parts, call, input)
  const { database } = input.rows
  const outer = database.monitor
  database.knownKeys = undefined
  database.lacksIndex = false
  database.guard = input.guard?.handlers
  database.monitor = input.monitor && readsTo(input.monitor, database)
  database.reads = input.reads
  const reply = runHandler(parts, call, input)
  database.reads = undefined
  database.monitor = outer
  return database.lacksIndex ? retryReply : reply
}

function runHandler<State>(
  parts: ReplyParts<State>,
  { name, args: encoded, caller }: EncodedCall,
  {
    state,
    rows,
    now,
    faults,
    isNeeded,
    monitor = readOnly,
    reads,
    guard,
    onLong,
  }: QueryInput<State>,
): string {
  const { service, codec } = parts
  const needsViews = service.queryMode === 'read-only' && !service.tables
  const views = needsViews ? new Transaction(service, monitor) : undefined
  const scope: ReplyScope = {
    isAtomic: views !== undefined,
    isCommand: false,
    encode: (value) => checkSize(encodeForClient(parts, value, views), service),
    onLong: rows && ((run) => onLong?.((tables) => replies.runLong(name, run, tables))),
    succeed: () => views?.reportHiddenChanges(),
  }
  const replies = new Replies(parts, scope, faults)
  const handler = service.queries.get(name)
  if (handler === undefined) return replies.unknown(name, 'query')
  let args: unknown
  try {
    args = codec.decode(encoded)
  } catch (error) {
    return replies.malformed(error)
  }
  const error = (...given: [code: string]) => declaredError(service, scope, given)
  const clone = (value: unknown) =>
    views ? views.clone(value) : cloneValue(value, service.classes)
  const context = { now, caller, error, clone }
  if (reads) noteReadsOfNow(context, reads)
  const call = { owner: service.hooks.queries, args, context, isNeeded }
  const run = () =>
    replies.run(name, handler, { ...call, state: views ? views.read(state) : state })
  try {
    if (guard === undefined) return run()
    const named = { kind: 'query', name, args: encoded, caller } as const
    // An interrupt would leave a change to the state half done, and on one member only.
    if (service.queryMode === 'logged') return guard.runLogged(named, run)
    let reply = ''
    const outcome = guard.read(named, () => {
      reply = run()
    })
    if (outcome !== 'interrupted') return outcome === 'done' ? reply : refusedReply(named)
    codec.messages.reset()
    rows?.database.onInterrupt()
    const text = `${labelOf(named)} was interrupted after 3/4 of hangAfterMs; make it faster${rows ? ' or a longQuery' : ''}, or raise hangAfterMs`
    faults.push(new PairError('ERR_HOTPAIR_SUSPECT', text))
    return suspectReply(text)
  } finally {
    // Dates and bytes have no guard, so changes to them are undone instead.
    views?.rollBack()
  }
}

function noteReadsOfNow(context: { now: number }, reads: ReadSet): void {
  let { now } = context
  Object.defineProperty(context, 'now', {
    get() {
      reads.isVolatile = true
      return now
    },
    set(value: number) {
      now = value
    },
  })
}
