/** A service's state, and what the frames of one member share. */

import { createHash } from 'node:crypto'
import type { CallOutcome, ErrorCode } from '../../api/errors.js'
import type { ServiceLimits } from '../../api/service.js'
import { Codec } from '../../calls/codec.js'
import { failureReply } from '../../calls/messages.js'
import { MessagePack } from '../../calls/msgpack.js'
import type { ParsedService } from '../definition.js'
import type { AccessMonitor } from './atomic/draft.js'
import type { Bookkeeping } from './bookkeeping.js'
import { InstanceCodec } from './classes/values.js'
import type { TableState } from './table-state.js'

/** The state of a service's member. */
export interface ServiceState<State> {
  readonly state: State
  /** Read it with `bookkeepingOf`. */
  readonly tables: Bookkeeping
  readonly rows?: TableState
}

/** What one member's frames share. */
export class Handlers<State> {
  service: ParsedService<State>
  readonly codec: Codec = new Codec()
  readonly instanceCodec: Codec
  /** Learns what the current frame changes. */
  monitor: AccessMonitor | undefined
  readonly #canonical = new MessagePack({ sortKeys: true })

  constructor(service: ParsedService<State>) {
    this.service = service
    this.instanceCodec = new InstanceCodec(service.classes)
  }

  /** With tables, a member follows the limits of the primary's code. */
  useLimits(limits: ServiceLimits | undefined): void {
    if (limits && limits !== this.service.limits) this.service = { ...this.service, limits }
  }

  /** Identifies a keyed call, whatever the order of its arguments' properties. */
  digestOf(name: string, args: unknown): string {
    const hash = createHash('sha256').update(`${name.length} ${name}`)
    return hash.update(this.#canonical.encode(args)).digest().toString('latin1', 0, 16)
  }

  failure(code: ErrorCode, outcome: CallOutcome, message: string): string {
    return failureReply(this.codec, { code, outcome, message })
  }
}
