/**
 * Settles the name of each command before its request is replicated, so that members with different
 * code, and later replays, all run the same commands.
 *
 * A command that the primary lacks is replaced by one without a name, which no version has. A renamed
 * command goes by its old name while the peer knows only that.
 */

import { nameOfCall } from '../api/program.js'
import type { Codec } from '../calls/codec.js'
import {
  type CallsRequest,
  callKinds,
  type EncodedCall,
  isFailure,
  readFailure,
} from '../calls/messages.js'
import { otherNamesOf, type ParsedService } from './definition.js'
import { unknownReply } from './handlers.js'
import type { ServiceMember } from './submissions.js'

export type ServiceNames = Pick<ParsedService<never>, 'renamed'> & {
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
  settle(request: CallsRequest): CallsRequest {
    const { commands } = this.#service
    const isPlain = ({ kind, name }: EncodedCall) =>
      kind !== callKinds.command || commands.has(name)
    if (this.#member.peerNames === undefined && request.calls.every(isPlain)) return request
    const calls = request.calls.map((call) => this.#settle(call))
    return calls.every((call, at) => call === request.calls[at]) ? request : { ...request, calls }
  }

  /** Puts the names of the replaced commands into the errors that they have caused. */
  explain({ calls }: CallsRequest, replies: readonly string[]): readonly string[] {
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
      return isUnknown
        ? unknownReply(this.#codec, `command ${JSON.stringify(call.args)}${where}`)
        : reply
    })
  }

  #settle(call: EncodedCall): EncodedCall {
    if (call.kind !== callKinds.command) return call
    const { peerNames, role } = this.#member
    const isOwn = (name: string) => this.#service.commands.has(name)
    const isPeers = (name: string) => peerNames?.has(nameOfCall('command', name)) ?? isOwn(name)
    const names = [call.name, ...otherNamesOf(this.#service, call.name)]
    const name = names.find(isPeers) ?? call.name
    const isKnown = role === 'primary' ? isOwn(name) : isPeers(name)
    if (!isKnown) return { kind: call.kind, name: '', args: call.name, key: '' }
    return name === call.name ? call : { ...call, name }
  }
}

function isReplaced({ kind, name }: EncodedCall): boolean {
  return kind === callKinds.command && name === ''
}
