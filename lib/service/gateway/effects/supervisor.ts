/**
 * Decides when this member runs which pending effects, and reports those that cannot run.
 *
 * An effect runs only once the pair has accepted its frame and the primary's disk has it. The outside
 * world could otherwise see a key that a failover or a power cut makes the pair forget.
 */

import { PairError } from '../../../api/errors.js'
import type { ProblemMessages } from '../../../api/problems.js'
import { nameOfCall } from '../../../api/program.js'
import { millis } from '../../../util/branded.js'
import { RepeatFilter } from '../../../util/repeat-filter.js'
import type { ParsedEffect } from '../../effect-definition.js'
import type { Tables } from '../../replicated/tables.js'
import type { Submissions } from '../submissions.js'
import { EffectRunner, pollMs, type RunnerOptions } from './runner.js'

const ignoredKeyText =
  'an effect runs under a derived key instead of the one given to ctx.start(), because the peer ' +
  'runs a release before 0.4.0; upgrade hotpair there'

interface SupervisorOptions extends RunnerOptions {
  readonly effects: ReadonlyMap<string, ParsedEffect>
  readonly submissions: Submissions
}

/** The work of one period as primary. */
interface Work {
  readonly tables: Tables
  /** By the effect's present name. */
  readonly runners: Map<string, EffectRunner>
  /** The keys that no runner has yet, each with when it became pending on the monotonic clock. */
  readonly unconfirmed: Map<string, number>
  isConfirming: boolean
}

export class EffectSupervisor {
  readonly #options: SupervisorOptions
  readonly #reported = new RepeatFilter()
  #work: Work | undefined
  #isClosed = false

  constructor(options: SupervisorOptions) {
    this.#options = options
  }

  get problems(): ProblemMessages {
    const overdue = [...(this.#work?.runners.values() ?? [])].flatMap((each) => each.overdue ?? [])
    return { ...this.#missing, 'effects-overdue': overdue.join('; ') || undefined }
  }

  /** Call after each change of the role, and periodically. */
  update(): void {
    const { member, clock, effects } = this.#options
    const isActive = effects.size > 0 && member.role === 'primary' && !this.#isClosed
    const tables = isActive ? member.current?.state.tables : undefined
    if (this.#work?.tables !== tables) {
      for (const runner of this.#work?.runners.values() ?? []) runner.stop()
      this.#work = tables && this.#begin(tables)
    }
    for (const text of Object.values(this.#missing)) {
      if (text === undefined || !this.#reported.admits(text, clock.now())) continue
      clock.defer(() => member.report(new PairError('ERR_HOTPAIR_UNKNOWN_EFFECT', text)))
    }
  }

  /** Called inside a frame. */
  onStarted(keys: readonly string[], hasIgnoredKey: boolean): void {
    const work = this.#work
    if (work === undefined) return
    const { clock, member } = this.#options
    const now = clock.now()
    for (const key of keys) work.unconfirmed.set(key, now)
    this.#scheduleConfirm(work)
    if (!hasIgnoredKey || !this.#reported.admits(ignoredKeyText, now)) return
    clock.defer(() => member.report(new PairError('ERR_HOTPAIR_EFFECT', ignoredKeyText)))
  }

  close(): void {
    this.#isClosed = true
    this.update()
  }

  /** Pending effects that the code of either member lacks. */
  get #missing(): ProblemMessages {
    const { member, effects } = this.#options
    const counts = member.current?.state.tables.effects?.counts
    if (counts === undefined) return {}
    const { role, peerNames } = member
    const describe = (who: string, lacks: (name: string) => boolean) => {
      const name = [...counts.keys()].find(lacks)
      return (
        name &&
        `the ${who}'s code lacks the pending effect ${JSON.stringify(name)}, which is kept; deploy code that has it in effects or renamed`
      )
    }
    const own = describe(role, (name) => !effects.has(name))
    if (role !== 'primary') return role === 'standby' ? { 'standby-unusable': own } : {}
    const ofPeer = describe('standby', (name) =>
      peerNames?.has(nameOfCall('effect', name)) === false)
    return { 'effect-unknown': own, 'standby-unusable': ofPeer }
  }

  #begin(tables: Tables): Work {
    const { clock } = this.#options
    const [now, wall] = [clock.now(), clock.wall()]
    const work: Work = { tables, runners: new Map(), unconfirmed: new Map(), isConfirming: false }
    for (const [key, { at }] of tables.effects?.pending ?? []) {
      work.unconfirmed.set(key, now - Math.max(0, wall - at))
    }
    this.#scheduleConfirm(work)
    return work
  }

  #scheduleConfirm(work: Work): void {
    if (work.isConfirming || work.unconfirmed.size === 0) return
    work.isConfirming = true
    this.#options.clock.defer(() => this.#confirm(work))
  }

  #confirm(work: Work): void {
    if (work !== this.#work) return
    const { submissions, member, clock } = this.#options
    const batch = [...work.unconfirmed]
    const start = () => clock.defer(() => this.#start(work, batch))
    submissions.barrier({
      onAnswer: () => {
        if (work === this.#work) void Promise.resolve(member.server.storage?.sync()).then(start)
      },
      onLost: () => clock.setTimer(millis(pollMs), () => this.#confirm(work)),
    })
  }

  #start(work: Work, batch: readonly (readonly [key: string, since: number])[]): void {
    if (work !== this.#work) return
    for (const [key, since] of batch) {
      work.unconfirmed.delete(key)
      const pending = work.tables.effects?.pending.get(key)
      const effect = pending && this.#options.effects.get(pending.name)
      if (pending === undefined || effect === undefined) continue
      const runner = work.runners.get(effect.name) ?? new EffectRunner(effect, this.#options)
      work.runners.set(effect.name, runner)
      runner.add({ key, id: pending.id, args: pending.args, since })
    }
    work.isConfirming = false
    this.#scheduleConfirm(work)
  }
}
