/** Lists, retries and cancels pending effects for an operator. */

import type {
  EffectAction,
  EffectChange,
  EffectChangeAnswer,
  EffectControl,
  EffectFilter,
  EffectList,
  EffectStatus,
} from '../../../api/effects.js'
import { PairError } from '../../../api/errors.js'
import { millis } from '../../../util/branded.js'
import { areEffectsHeld, heldError, pollMs } from './notes.js'
import type { EffectSupervisor, SupervisorOptions, Work } from './supervisor.js'

/** So that cancelling a full table does not look like a hang. */
const maxChangesPerTurn = 256

type Options = Pick<SupervisorOptions, 'member' | 'clock' | 'effects'>

export class EffectOperations implements EffectControl {
  readonly #supervisor: EffectSupervisor
  readonly #options: Options

  constructor(supervisor: EffectSupervisor, options: Options) {
    this.#supervisor = supervisor
    this.#options = options
  }

  list(filter: EffectFilter, limit: number): EffectList {
    const rank = ({ state }: EffectStatus) => Number(state !== 'parked')
    const effects = this.#select(filter).sort((one, other) => rank(one) - rank(other))
    return { count: effects.length, effects: effects.slice(0, limit) }
  }

  /** Resolves once the pair and this member's disk have the change. */
  async change(action: EffectAction, change: EffectChange): Promise<EffectChangeAnswer> {
    const { clock, member } = this.#options
    const work = this.#work()
    if (areEffectsHeld(member)) throw heldError()
    const pending = work.bookkeeping.effects?.pending
    const selected = this.#select(change).map((each) => ({
      ...each,
      entry: pending?.get(each.key),
    }))
    const text = `an operator has cancelled the effect${change.reason ? `: ${change.reason}` : ''}`
    const error = new PairError('ERR_HOTPAIR_EFFECT_CANCELLED', text)
    let changed = 0
    for (const [at, { name, key, entry }] of selected.entries()) {
      if (at % maxChangesPerTurn === 0) await new Promise<void>((wake) => clock.nextTurn(wake))
      while (this.#work(work).unconfirmed.has(key)) await this.#pause()
      // Meanwhile the effect may have ended, and another may have its key.
      const runner = pending?.get(key) === entry ? work.runners.get(name) : undefined
      if (action === 'retry' ? runner?.retry(key) : runner?.cancel(key, error)) changed += 1
    }
    for (const { name, key } of selected) {
      const isFinishing = () => work.runners.get(name)?.statusOf(key)?.state === 'finishing'
      while (this.#work(work).watch.isWriting(key) || isFinishing()) await this.#pause()
    }
    if (changed > 0) await member.server.storage?.sync()
    return { matched: selected.length, changed }
  }

  #pause(): Promise<void> {
    return new Promise((wake) => this.#options.clock.setTimer(millis(pollMs), wake))
  }

  #work(expected?: Work): Work {
    const { work } = this.#supervisor
    if (work !== undefined && work === (expected ?? work)) return work
    const text = expected
      ? 'the primary has changed, and only some effects may have been changed; repeat the request'
      : 'only the primary runs effects, and this member is not primary'
    throw new PairError('ERR_HOTPAIR_DEMOTED', text)
  }

  #select(filter: EffectFilter): EffectStatus[] {
    const { bookkeeping, runners } = this.#work()
    const given = (['name', 'key', 'caller', 'state'] as const).filter(
      (each) => filter[each] !== undefined,
    )
    return Array.from(bookkeeping.effects?.pending ?? [], ([key, pending]): EffectStatus => {
      const effect = this.#options.effects.get(pending.name)
      const { name } = effect ?? pending
      const idle = pending.note?.state === 'parked' ? 'parked' : 'queued'
      const kept = this.#options.member.current?.state.rows?.kept.resultOf(key, pending)
      const ofKept = kept && {
        state: 'finishing' as const,
        attempts: 0,
        error: kept.obstacle.message,
      }
      const {
        state = effect ? idle : 'unknown',
        attempts = 0,
        error = pending.note?.reason,
      } = ofKept ?? runners.get(name)?.statusOf(key) ?? {}
      return { name, key, caller: pending.caller, state, at: pending.at, attempts, error }
    }).filter((effect) => given.every((each) => effect[each] === filter[each]))
  }
}
