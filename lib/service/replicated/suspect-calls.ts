/**
 * Lets a member find and remove the suspect calls in a request, and tells their callers. A removed
 * call keeps its place as one without a name, which every release refuses as unknown.
 */

import { labelOf, type NamedCall, type ProgramCalls } from '../../api/program.js'
import { Codec } from '../../calls/codec.js'
import {
  type CallsRequest,
  callKinds,
  type EncodedCall,
  failureReply,
  fieldsOfCalls,
  isFailure,
  readFailure,
  readRequest,
  retryReply,
} from '../../calls/messages.js'
import { attempt } from '../../util/attempt.js'
import type { ParsedService } from '../definition.js'
import { type Bookkeeping, nextSeq } from './bookkeeping.js'

const codec = new Codec()

/** Sessions hold this reply, so it must stay that of release 0.3.0. */
export const skippedReply: string = suspectReply(
  "the former primary hung or crashed in this call's frame, so it was skipped",
)

export function namedCall({ kind, name, args, caller }: EncodedCall): NamedCall {
  return { kind: kind === callKinds.query ? 'query' : 'command', name, args, caller }
}

export function callsOf<State>({
  commands,
  queries,
}: Pick<ParsedService<State>, 'commands' | 'queries'>): ProgramCalls {
  const hasHandler = ({ kind, name }: EncodedCall) =>
    kind === callKinds.query ? queries.has(name) : kind === callKinds.command && commands.has(name)
  return {
    commands: [...commands.keys()],
    queries: [...queries.keys()],
    list: (data) =>
      requestOf(data)?.calls.map((call) => (hasHandler(call) ? namedCall(call) : undefined)) ?? [],
    haveRun(data, root) {
      const request = requestOf(data)
      const { sessions }: Bookkeeping = Reflect.get(Object(root), 'tables')
      const session = request && sessions.get(request.client)
      if (!request || session?.id !== request.session) return false
      return request.first + request.calls.length <= nextSeq(session)
    },
    remove(data, root, judge) {
      const request = requestOf(data)
      const { keys }: Bookkeeping = Reflect.get(Object(root), 'tables')
      // A known idempotency key is answered without its handler.
      const removals = request?.calls.map((call) =>
        hasHandler(call) && !(call.kind === callKinds.command && keys.has(call.key))
          ? judge(namedCall(call))
          : undefined,
      )
      if (!request || !removals?.some(Boolean)) return undefined
      const encode = (padding: string) => {
        const calls = request.calls.map((call, at) => {
          const args = (removals[at] === 'postponed' ? retryReply : '') + padding
          return removals[at] ? { ...call, name: '', args } : call
        })
        return Buffer.from(codec.messages.encode(fieldsOfCalls({ ...request, calls })))
      }
      // The member that has submitted the request notices the change by its size.
      const changed = encode('')
      return changed.length === data.length ? encode('0') : changed
    },
  }
}

/** The reply for the caller of `sent`, which its frame holds as `logged`. */
export function explainSuspect(reply: string, sent: EncodedCall, logged: EncodedCall): string {
  if (reply === skippedReply) {
    const label = labelOf(namedCall(sent))
    return suspectReply(`${label} was skipped, because a member hung or crashed in its frame`)
  }
  if (sent.name === logged.name || !isFailure(reply)) return reply
  // A repeated call gets the reply of its first attempt, which may have run.
  const isUnknown = readFailure(codec, reply).code === 'ERR_HOTPAIR_UNKNOWN_COMMAND'
  if (!isUnknown) return reply
  return logged.args.startsWith(retryReply) ? retryReply : refusedReply(namedCall(sent))
}

export function refusedReply(call: NamedCall): string {
  const cause = 'has blocked or crashed a member with these arguments'
  return suspectReply(`${labelOf(call)} ${cause}, and is refused for up to 10 minutes`)
}

export function suspectReply(message: string): string {
  return failureReply(codec, { code: 'ERR_HOTPAIR_SUSPECT', outcome: 'not-executed', message })
}

function requestOf(data: Uint8Array): CallsRequest | undefined {
  const request = attempt(() => readRequest(codec, data))
  return request?.type === 'calls' ? request : undefined
}
