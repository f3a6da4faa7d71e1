/** The routes under `/effects` (docs/HTTP.md#effects). A member that is not primary asks its peer. */

import {
  type EffectAction,
  type EffectChange,
  type EffectChangeAnswer,
  type EffectControl,
  type EffectFilter,
  type EffectList,
  effectControl,
  effectStates,
} from '../../api/effects.js'
import { ConfigError, PairError } from '../../api/errors.js'
import {
  checkBoolean,
  checkNumber,
  checkObject,
  checkOneOf,
  checkString,
} from '../../config/check.js'
import type { OperatorClient } from '../client.js'
import type { SwitchoverParts } from './force.js'

export const listBounds = { default: 100, min: 1, max: 100_000 } as const

const filterKeys = ['name', 'key', 'caller', 'state']
/** A request body holds no more. */
const maxFilterLength = 4_000
const maxReasonLength = 200

type Given<Shape> = { readonly [Key in keyof Shape]?: unknown }

/** `prefix` precedes the names in an error. Throws ConfigError. */
export function parseEffectFilter(given: Given<EffectFilter>, prefix = ''): EffectFilter {
  const text = (key: keyof EffectFilter) =>
    given[key] === undefined ? undefined : checkString(prefix + key, given[key], 1, maxFilterLength)
  const state =
    given.state === undefined ? undefined : checkOneOf(`${prefix}state`, given.state, effectStates)
  return { name: text('name'), key: text('key'), caller: text('caller'), state }
}

/** As `parseEffectFilter`. */
export function parseEffectChange(given: Given<EffectChange>, prefix = ''): EffectChange {
  const filter = parseEffectFilter(given, prefix)
  const all = checkBoolean(`${prefix}all`, given.all ?? false)
  if (!all && Object.values(filter).every((each) => each === undefined)) {
    const names = filterKeys.map((key) => prefix + key).join(', ')
    throw new ConfigError(`${prefix}all`, `select the effects with ${names} or ${prefix}all`)
  }
  return {
    ...filter,
    all,
    reason: checkString(`${prefix}reason`, given.reason ?? '', 0, maxReasonLength),
  }
}

/** Both methods reject with ConfigError for an invalid request. */
export class EffectsHandler {
  readonly #parts: SwitchoverParts

  constructor(parts: SwitchoverParts) {
    this.#parts = parts
  }

  async list(query: URLSearchParams): Promise<EffectList> {
    const filter = parseEffectFilter(
      checkObject('query', Object.fromEntries(query), [...filterKeys, 'limit']),
    )
    const { min, max } = listBounds
    const limit = checkNumber(
      'limit',
      Number(query.get('limit') ?? listBounds.default),
      min,
      max,
      true,
    )
    const control = this.#control
    return (await this.#primaryPeer())?.effects({ ...filter, limit }) ?? control.list(filter, limit)
  }

  /** `by` is the client's address. */
  async change(
    action: EffectAction,
    body: unknown,
    by: string | undefined,
  ): Promise<EffectChangeAnswer> {
    const { eventLog, clock } = this.#parts
    const change = parseEffectChange(checkObject('body', body, [...filterKeys, 'all', 'reason']))
    const { all, reason, ...filter } = change
    const control = this.#control
    const peer = await this.#primaryPeer()
    eventLog.recordAction({ at: clock.wall(), what: `${action}-effects`, filter, by, reason })
    return peer?.changeEffects(action, change) ?? control.change(action, change)
  }

  get #control(): EffectControl {
    const control: EffectControl | undefined = Reflect.get(this.#parts.member, effectControl)
    if (control) return control
    throw new PairError(
      'ERR_HOTPAIR_OPERATOR',
      'the application is no service, so it has no effects',
    )
  }

  /** Without the check of its role, two members could pass a request back and forth. */
  async #primaryPeer(): Promise<OperatorClient | undefined> {
    const { member, peerClient } = this.#parts
    if (member.role === 'primary' || peerClient === undefined) return undefined
    const { role, pair } = await peerClient.memberStatus()
    return role === 'primary' && pair === member.status().pair ? peerClient : undefined
  }
}
