/** Admits the live queries of one connection, and sends their results. */

import type { ErrorCode } from '../../../api/errors.js'
import type { Codec } from '../../../calls/codec.js'
import {
  callKinds,
  failureReply,
  isFailure,
  type LiveRequest,
  packTexts,
  responseTypes,
} from '../../../calls/messages.js'
import { noLiveText } from '../../../client/options.js'
import { unknownReply } from '../../replicated/replies.js'
import type { Exposed } from '../callers.js'
import type { Backlog } from '../events/backlog.js'
import type { Subscriber } from '../events/polls.js'
import { Slots } from '../slots.js'
import { smallBytes } from '../turn-budget.js'
import type { Follower, LiveQueries } from './live-queries.js'

const maxPerClient = 1_024
const maxPerMember = 32_768

export interface LiveShared {
  /** Undefined unless the service is strict. */
  readonly live: LiveQueries | undefined
  readonly liveSlots: Slots<Follower>
  readonly codec: Codec
  readonly backlog: Backlog
}

interface Access {
  readonly caller: string | undefined
  readonly exposed: Exposed
  /** A member's own client carries the viewers, which have their own limit. */
  readonly isLocal: boolean
}

export function createLiveSlots(codec: Codec): Slots<Follower> {
  return new Slots(maxPerMember, ({ receiver }) => receiver.send(tooMany(codec)))
}

export class LiveRequests {
  readonly #shared: LiveShared
  readonly #subscriber: Subscriber
  readonly #access: Access
  readonly #followers = new Map<number, Follower>()

  constructor(shared: LiveShared, subscriber: Subscriber, access: Access) {
    this.#shared = shared
    this.#subscriber = subscriber
    this.#access = access
  }

  add({ id, name, args, caller = this.#access.caller }: LiveRequest): void {
    const { live, liveSlots, codec } = this.#shared
    const { exposed, isLocal } = this.#access
    const send = (reply: string) => this.#send(id, reply)
    this.remove(id)
    if (live === undefined) return send(refusal(codec, 'ERR_HOTPAIR_LIVE_UNSUPPORTED', noLiveText))
    if (exposed?.has(name) === false)
      return send(unknownReply(codec, `exposed query ${JSON.stringify(name)}`))
    const call = { kind: callKinds.query, name, args, key: '', caller }
    const follower = live.add(call, { send, hasRoom: this.#hasRoom })
    this.#followers.set(id, follower)
    if (!isLocal && (this.#followers.size > maxPerClient || !liveSlots.take(follower, caller)))
      send(tooMany(codec))
  }

  ask(id: number): void {
    const follower = this.#followers.get(id)
    if (follower) this.#shared.live?.ask(follower)
  }

  remove(id: number): void {
    const follower = this.#followers.get(id)
    if (follower === undefined) return
    this.#followers.delete(id)
    this.#shared.liveSlots.delete(follower)
    this.#shared.live?.remove(follower)
  }

  onDrain(): void {
    for (const follower of this.#followers.values()) this.#shared.live?.resume(follower)
  }

  close(): void {
    for (const id of this.#followers.keys()) this.remove(id)
  }

  readonly #hasRoom = (length: number): boolean =>
    !this.#subscriber.isCongested && (length <= smallBytes || !this.#shared.backlog.isFull)

  #send(id: number, reply: string): void {
    if (isFailure(reply)) this.remove(id)
    this.#subscriber.send([responseTypes.liveResult, id, ...packTexts([reply])])
    this.#shared.backlog.add(this.#subscriber, reply.length)
  }
}

function tooMany(codec: Codec): string {
  const text = `a client may have ${maxPerClient} live queries, and a member ${maxPerMember}`
  return refusal(codec, 'ERR_HOTPAIR_TOO_MANY_CLIENTS', text)
}

function refusal(codec: Codec, code: ErrorCode, message: string): string {
  return failureReply(codec, { code, outcome: 'not-executed', message })
}
