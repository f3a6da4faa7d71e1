/** Decides whether a client may use its connection, and tells it why not. */

import type { ErrorCode } from '../../api/errors.js'
import type { RefusalReason } from '../../api/service-status.js'
import { throttledText, uncertainText } from '../../calls/access.js'
import { clientProtocol, type Request, responseTypes } from '../../calls/messages.js'
import type { ClockPort } from '../../ports/clock.js'
import {
  type Admission,
  type Credentials,
  type Denial,
  hasCaller,
  identify,
  undecidedText,
} from './callers.js'
import { hookDeadlineMs } from './hook-runs.js'
import type { Slots } from './slots.js'
import type { Statistics } from './statistics.js'

/** Status intervals within which a client must send `hello`. */
const maxHelloIntervals = 10

const wrongToken = 'the token is missing or wrong'
const denials: Readonly<Record<Denial, readonly [ErrorCode, string, RefusalReason]>> = {
  unauthorized: ['ERR_HOTPAIR_UNAUTHORIZED', wrongToken, 'unauthorized'],
  repeated: ['ERR_HOTPAIR_UNAUTHORIZED', wrongToken, 'throttled'],
  throttled: ['ERR_HOTPAIR_UNAUTHORIZED', throttledText, 'throttled'],
  // The only code after which a released client goes on connecting.
  undecided: ['ERR_HOTPAIR_UNREACHABLE', undecidedText, 'overloaded'],
}

export type Hello = Extract<Request, { type: 'hello' }>

export interface AdmissionOptions {
  readonly clock: ClockPort
  /** Lets a client check that it has reached the right pair. */
  readonly pair?: string
  readonly credentials: Credentials
  readonly maxClients: number
}

/** What the admissions of all connections share. */
export interface AdmissionShared<Client> extends AdmissionOptions {
  readonly statistics: Statistics
  /** The authenticated connections that count against `maxClients`. */
  readonly clients: Slots<Client>
  /** When a client was last refused or evicted because of `maxClients`. */
  surplusAt: number
}

/** The client's connection. */
export interface Applicant {
  /** A member's own client needs no token and no slot, and may name callers. */
  readonly isLocal: boolean
  readonly isClosed: boolean
  send(response: readonly unknown[]): void
  /** Called at most once. */
  onAdmitted(caller: string | undefined): void
  drop(): void
}

export class ClientAdmission<Client extends Applicant> {
  readonly #shared: AdmissionShared<Client>
  readonly #client: Client
  /** It only advances. A refusal leaves it as it is, and closes the connection. */
  #phase: 'awaiting-hello' | 'identifying' | 'admitted' = 'awaiting-hello'
  /** Set on admission, if the credentials name one. */
  #caller: string | undefined

  constructor(shared: AdmissionShared<Client>, client: Client) {
    this.#shared = shared
    this.#client = client
  }

  get isAdmitted(): boolean {
    return this.#phase === 'admitted'
  }

  get caller(): string | undefined {
    return this.#caller
  }

  /** Whether the client should be admitted by now, after so many status intervals, but is not. */
  isOverdue(intervals: number): boolean {
    return !this.isAdmitted && intervals > maxHelloIntervals
  }

  /** Why the client may not send `request` now, or undefined if it may. */
  violationBy(request: Request): string | undefined {
    if (this.#phase !== (request.type === 'hello' ? 'awaiting-hello' : 'admitted'))
      return 'the first message, and only that, must be hello'
    const isReserved = request.type === 'result' || (!this.#client.isLocal && hasCaller(request))
    return isReserved ? 'only a member may send a result or name a caller' : undefined
  }

  onHello({ protocol, token, pair }: Hello, address: string): void {
    this.#phase = 'identifying'
    if (protocol !== clientProtocol)
      return this.refuseAsInvalid(`this member speaks protocol ${clientProtocol}, not ${protocol}`)
    const given = { token, address, timeoutMs: hookDeadlineMs }
    const found = this.#client.isLocal
      ? { caller: undefined }
      : identify(given, this.#shared.credentials)
    if (found instanceof Promise)
      void found.then((identity) => this.#admit(identity, { pair, token }))
    else this.#admit(found, { pair, token })
  }

  refuseAsInvalid(text: string): void {
    this.#refuse('ERR_HOTPAIR_CLIENT_PROTOCOL', text, 'invalid')
  }

  refuseAsSurplus(): void {
    const text = `it has ${this.#shared.maxClients} clients (maxClients)`
    this.#shared.surplusAt = this.#shared.clock.now()
    this.#refuse('ERR_HOTPAIR_TOO_MANY_CLIENTS', text, 'overloaded')
  }

  #admit(identity: Admission, { pair, token }: Record<'pair' | 'token', string>): void {
    const { clients, credentials } = this.#shared
    const client = this.#client
    if (client.isClosed) return
    if (typeof identity === 'string') {
      const [code, text, reason] = denials[identity]
      const isUncertain = text === wrongToken && credentials.mayBeOutage?.(token)
      return this.#refuse(code, isUncertain ? uncertainText : text, reason)
    }
    if (pair !== '' && pair !== this.#shared.pair) {
      const text = `it is ${this.#shared.pair}, not ${pair}; give the client the hosts' partitions file`
      return this.#refuse('ERR_HOTPAIR_PARTITIONS', text, 'invalid')
    }
    if (!client.isLocal && !clients.take(client, identity.caller)) return this.refuseAsSurplus()
    this.#caller = identity.caller
    this.#phase = 'admitted'
    client.onAdmitted(identity.caller)
  }

  #refuse(code: ErrorCode, message: string, reason: RefusalReason): void {
    this.#shared.statistics.refused[reason] += 1
    this.#client.send([responseTypes.refused, code, message])
    this.#client.drop()
  }
}
