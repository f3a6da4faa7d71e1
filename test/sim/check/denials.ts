/**
 * S12: a call that a query has shown as not run never takes effect later.
 *
 * A query denies a call if it begins after the caller has given up and some member has computed the
 * call's frame, and its answer ends before that call. Any other call may still be on its way.
 */

import { withoutBroker } from '../storage/broker.js'
import type { State } from '../storage/judge.js'
import type { World } from '../world.js'

export class DenialCheck {
  readonly #world: World<State>
  /** When the caller of each failed call has given up. */
  readonly #failedAt = new Map<string, number>()
  /** The answered queries since the first failure. `length` is the number of calls that one has seen. */
  #queries: { readonly beganAt: number; readonly length: number }[] = []

  constructor(world: World<State>) {
    this.#world = world
    world.on('event', (member, { type, role, cause }) => {
      const state = type === 'role' && role === 'primary' && world.stateOf(member)
      // STORAGE.md: "A forced member continues from what it has recovered."
      if (cause === 'forced') this.#queries = []
      else if (state) this.check(state)
    })
  }

  onFailed(id: string): void {
    this.#failedAt.set(id, this.#world.clock.now())
  }

  onQuery(beganAt: number, length: number): void {
    if (this.#failedAt.size > 0 && !this.#mayBeOutdated) this.#queries.push({ beganAt, length })
  }

  check(state: State): void {
    const { judge } = this.#world
    if (this.#mayBeOutdated) this.#queries = []
    if (this.#queries.length === 0) return
    for (const [before, id] of withoutBroker(judge.inputsOf(state)).entries()) {
      if (!this.#failedAt.has(id)) continue
      const from = Math.max(this.#failedAt.get(id), judge.computedAt(judge.frameOf(id, state)))
      const query = this.#queries.find(({ beganAt, length }) => beganAt > from && length <= before)
      if (query === undefined) continue
      const when = `${query.beganAt.toFixed(1)} ms`
      judge.report(
        'S12',
        `${id} has taken effect, although a query at ${when} showed it as not run`,
      )
      this.#failedAt.delete(id)
    }
  }

  // STORAGE.md: "One member has become primary from an old disk, and its peer returns with committed
  // frames that it lacks."
  get #mayBeOutdated(): boolean {
    const { maySetBack, excuses } = this.#world.judge
    return maySetBack || excuses.hasLostDisk
  }
}
