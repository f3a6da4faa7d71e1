/**
 * Settles the name of each command before its request is replicated, so that members with different
 * code, and later replays, all run the same commands.
 *
 * A command that the primary lacks is replaced by one without a name, which no version has. A renamed
 * command goes by its old name while the peer knows only that. A command or query that is not
 * exposed to its caller is replaced too.
 */

import { nameOfCall } from '../../api/program.js'
import type { Codec } from '../../calls/codec.js'
import {
  type CallsRequest,
  callKinds,
  type EncodedCall,
  isFailure,
  maxNameLength,
  readFailure,
} from '../../calls/messages.js'
import { otherNamesOf } from '../declarations.js'
import type { ParsedService } from '../definition.js'
import { unknownReply } from '../replicated/replies.js'
import type { Exposed } from './callers.js'
import type { ServiceMember } from './submissions.js'

export type ServiceNames = Pick<ParsedService<never>, 'renamed'> & {
  readonly tables?: unknown
  readonly commands: ReadonlyMap<string, unknown>
  readonly queries: ReadonlyMap<string, unknown>
}

export class CommandNames {
  readonly #service: ServiceNames
  readonly #member: ServiceMember
  readonly #codec: Codec

  constructor(service: ServiceNames, member: ServiceMember, codec: Codec) {
    this.#service = service
    this.#member = member
    this.#codec = codec
  }

  /** Returns `request` itself if nothing needs to change. */
  settle(request: CallsRequest, exposed: Exposed): CallsRequest {
    const { tables, renamed } = this.#service
    const keepsNames = this.#member.peerNames === undefined || (tables && renamed.size === 0)
    if (keepsNames && this.#arePlain(request.calls, exposed)) return request
    const calls = request.calls.map((call) =>
      isHidden(call, exposed) ? replace(call) : this.#settle(call),
    )
    return calls.every((call, at) => call === request.calls[at]) ? request : { ...request, calls }
  }

  /** Puts the names of the replaced commands into the errors that they have caused. */
  explain(
    { calls }: CallsRequest,
    replies: readonly string[],
    exposed: Exposed,
  ): readonly string[] {
    if (!calls.some(isReplaced)) return replies
    return replies.map((reply, at) => {
      const call = calls[at]
      if (call === undefined || !isReplaced(call) || !isFailure(reply)) return reply
      // A repeated call gets the reply of its first attempt, which may have run.
      const isUnknown = readFailure(this.#codec, reply).code === 'ERR_HOTPAIR_UNKNOWN_COMMAND'
      const { commands, queries } = this.#service
      const isNew = commands.has(call.args)
      const isQuery = queries.has(call.args) && !isNew
      const hint = isQuery ? '; it is a query' : ''
      const where = isNew ? ' in the code that the primary runs' : hint
      const what = `${call.kind === callKinds.query ? 'query' : 'command'} ${JSON.stringify(call.args.slice(0, maxNameLength))}`
      if (!isUnknown) return reply
      return unknownReply(
        this.#codec,
        exposed?.has(call.args) === false ? `exposed ${what}` : what + where,
      )
    })
  }

  #arePlain(calls: readonly EncodedCall[], exposed: Exposed): boolean {
    for (const call of calls) {
      if (isHidden(call, exposed)) return false
      if (call.kind === callKinds.command && !this.#service.commands.has(call.name)) return false
    }
    return true
  }

  #settle(call: EncodedCall): EncodedCall {
    if (this.#service.tables) return isNamed(call) ? this.#rename(call) : call
    if (call.kind !== callKinds.command) return call
    const { peerNames, role } = this.#member
    const isOwn = (name: string) => this.#service.commands.has(name)
    const isPeers = (name: string) => peerNames?.has(nameOfCall('command', name)) ?? isOwn(name)
    const names = [call.name, ...otherNamesOf(this.#service, call.name)]
    const name = names.find(isPeers) ?? call.name
    const isKnown = role === 'primary' ? isOwn(name) : isPeers(name)
    if (!isKnown) return replace(call)
    return name === call.name ? call : { ...call, name }
  }

  /** With tables, the primary alone refuses a name, and it runs the standby's queries too. */
  #rename(call: EncodedCall): EncodedCall {
    const kind = call.kind === callKinds.query ? 'query' : 'command'
    const isPeers = (name: string) => this.#member.peerNames?.has(nameOfCall(kind, name))
    if (isPeers(call.name)) return call
    const name = otherNamesOf(this.#service, call.name).find(isPeers)
    return name === undefined ? call : { ...call, name }
  }
}

function isNamed({ kind }: EncodedCall): boolean {
  return kind === callKinds.command || kind === callKinds.query
}

function isHidden(call: EncodedCall, exposed: Exposed): boolean {
  return exposed !== undefined && isNamed(call) && !exposed.has(call.name)
}

function replace({ kind, name, key, caller }: EncodedCall): EncodedCall {
  return { kind, name: '', key, args: name, caller }
}

function isReplaced(call: EncodedCall): boolean {
  return call.name === '' && isNamed(call)
}
