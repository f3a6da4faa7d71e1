/** Stored states, and members with `storage` that are driven through the real `step`. */

import type { Effect } from '#lib/core/effect.js'
import type { CoreInput } from '#lib/core/event.js'
import { presenceOf } from '#lib/core/presence.js'
import type {
  ArbiterRecord,
  CoreConfig,
  Presence,
  RecoveredState,
  State,
  StoredState,
  UnusableState,
} from '#lib/core/state.js'
import {
  epochOf,
  type HistoryId,
  historyId,
  incarnationOf,
  type MemberId,
} from '#lib/util/branded.js'
import { baseEpoch, configOf, decide, heard, history, other, self, starting } from './states.js'

export const empty: StoredState = { kind: 'empty' }
export const recovering: StoredState = { kind: 'recovering' }
export const otherHistory: HistoryId = historyId('f'.repeat(32))
export const windowEnd: CoreInput = { type: 'timer', name: 'start' }
export const force: CoreInput = { type: 'force-asked' }

/** What both members have after a clean stop of a pair in epoch 101, in which a was primary. */
export function recovered(over: Partial<RecoveredState> = {}): RecoveredState {
  const end = { epoch: baseEpoch, frames: 50, isComplete: true }
  return { kind: 'recovered', history, ...end, isSolo: false, ...over }
}

/** A damaged log that ends where `recovered()` does. */
export function unusable(over: Partial<UnusableState> = {}): UnusableState {
  const end = { epoch: baseEpoch, frames: 50, isComplete: true }
  return { kind: 'unusable', ...end, frameEpoch: baseEpoch, isSalvageable: true, ...over }
}

/** Member a is the incarnation `self`, and member b is `other`. */
export function withStorage(member: MemberId, over: Partial<CoreConfig> = {}): CoreConfig {
  const incarnation = member === 'a' ? self : other
  return { ...configOf(member), incarnation, hasStorage: true, ...over }
}

/** The heartbeat of a starting peer that has `stored` and echoes `drawEcho`. */
export function reporting(stored: StoredState, drawEcho = 7n): Presence {
  return { ...presenceOf(starting({ stored, draw: 5n }), withStorage('b')), drawEcho }
}

/** An arbiter's record that names only `member`, in an incarnation from before the stop. */
export function soloRecord(member: MemberId, epoch: number): ArbiterRecord {
  const inSync = [{ member, incarnation: incarnationOf(3n) }]
  return { history, epoch: epochOf(epoch), primary: member, inSync, claim: 9n }
}

/** A core and all the effects that it has produced. */
export class Core {
  readonly config: CoreConfig
  readonly effects: Effect[] = []
  state: State

  constructor(
    config: CoreConfig,
    state: State = starting({ draw: config.self === 'a' ? 7n : 5n }),
  ) {
    this.config = config
    this.state = state
  }

  apply(...inputs: readonly CoreInput[]): this {
    for (const input of inputs) {
      const { state, effects } = decide(this.state, input, this.config)
      this.state = state
      this.effects.push(...effects)
    }
    return this
  }

  /** Opens the member, and ends its recovery with `stored`. */
  start(stored: StoredState): this {
    return this.apply({ type: 'opened' }, { type: 'recovered', stored })
  }

  hear({ state, config }: Core): this {
    return this.apply(heard(presenceOf(state, config), 0n, config.incarnation))
  }

  /** Grants the pending claim, and returns the arbiter's new record. */
  grant(): ArbiterRecord {
    const record = this.state.claim?.record
    if (record === undefined) throw new Error('nothing was claimed')
    this.apply({ type: 'granted', claim: record.claim })
    return record
  }

  last<Type extends Effect['type']>(type: Type): Extract<Effect, { type: Type }> | undefined {
    return this.effects.findLast(
      (effect): effect is Extract<Effect, { type: Type }> => effect.type === type,
    )
  }
}

/** Exchanges enough heartbeats for a draw and its result. */
export function exchange(first: Core, second: Core): void {
  for (let round = 0; round < 3; round += 1) second.hear(first.hear(second))
}

/** Starts a and b from their disks, and lets them hear each other. */
export function meet(
  [onA, onB]: readonly [StoredState, StoredState],
  over: Partial<CoreConfig> = {},
): Record<MemberId, Core> {
  const a = new Core(withStorage('a', over)).start(onA)
  const b = new Core(withStorage('b', over)).start(onB)
  exchange(a, b)
  return { a, b }
}
