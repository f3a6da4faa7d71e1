/**
 * Decides when this member runs which pending effects, and reports those that cannot run.
 *
 * An effect runs only once the pair has accepted its frame and the primary's disk has it. The outside
 * world could otherwise see a key that a failover or a power cut makes the pair forget.
 */

import { PairError } from '../../../api/errors.js'
import type { RoleEvent } from '../../../api/events.js'
import type { ProblemMessages } from '../../../api/problems.js'
import { nameOfCall } from '../../../api/program.js'
import { millis } from '../../../util/branded.js'
import { RepeatFilter } from '../../../util/repeat-filter.js'
import type { ParsedEffect } from '../../effect-definition.js'
import type { Bookkeeping } from '../../replicated/bookkeeping.js'
import { bookkeepingOf } from '../../replicated/bookkeeping.js'
import type { Starts } from '../../replicated/effects/starts.js'
import { timerProblems } from '../../replicated/failed-timers.js'
import { rulesAt } from '../../replicated/rules.js'
import type { Submissions } from '../submissions.js'
import { CrashWatch } from './crash-watch.js'
import { pollMs } from './notes.js'
import { EffectRunner, type RunnerOptions } from './runner.js'

const ignoredKeyText =
  'an effect runs under a derived key instead of the one given to ctx.start(), because the peer ' +
  'runs a release before 0.4.0; upgrade hotpair there'

/** How long a refusal shows in the status, unless half of the table empties first. */
const refusalShownMs = 60_000

export type RoleChange = Pick<RoleEvent, 'cause' | 'verdict'>

export interface SupervisorOptions extends RunnerOptions {
  readonly effects: ReadonlyMap<string, ParsedEffect>
  readonly submissions: Submissions
  /** `onHang: 'kill'`, under which a hung peer soon returns. */
  readonly killsHung?: boolean | undefined
}

/** The work of one period as primary. */
export interface Work {
  readonly bookkeeping: Bookkeeping
  /** By the effect's present name. */
  readonly runners: Map<string, EffectRunner>
  /** The keys that no runner has yet, each with when it became pending on the monotonic clock. */
  readonly unconfirmed: Map<string, number>
  /** Those of them that were pending when the period began. */
  readonly inherited: Set<string>
  readonly watch: CrashWatch
  isConfirming: boolean
  /** The last start for which there was no room. */
  refusal?: { readonly name: string; readonly at: number; readonly pendingCount: number }
}

export class EffectSupervisor {
  readonly #options: SupervisorOptions
  readonly #reported = new RepeatFilter()
  #work: Work | undefined
  /** The last change of the role was a handover. */
  #isPlanned = false
  #isClosed = false

  constructor(options: SupervisorOptions) {
    this.#options = options
  }

  /** Undefined unless this member is primary. */
  get work(): Work | undefined {
    return this.#work
  }

  get problems(): ProblemMessages {
    const all = Array.from(this.#work?.runners.values() ?? [], (each) => each.problems)
    const joined = (['effects-overdue', 'effects-parked', 'effects-abandoned'] as const).map(
      (kind) => [kind, all.flatMap((each) => each[kind] ?? []).join('; ') || undefined],
    )
    return {
      ...this.#missing,
      ...this.#timers,
      ...Object.fromEntries(joined),
      'effects-full': this.#full,
    }
  }

  /** Call after each change of the role, and periodically. */
  update(change?: RoleChange): void {
    const { member, clock } = this.#options
    if (change)
      this.#isPlanned =
        change.cause === 'switchover' || (change.cause === 'takeover' && !change.verdict)
    const isActive = member.role === 'primary' && !this.#isClosed
    const bookkeeping = isActive ? bookkeepingOf(member.current?.state) : undefined
    if (this.#work?.bookkeeping !== bookkeeping) {
      for (const runner of this.#work?.runners.values() ?? []) runner.stop()
      this.#work?.watch.stop(this.#isClosed)
      this.#work = bookkeeping && this.#begin(bookkeeping)
    }
    if (change?.verdict && this.#needsStandby(change))
      this.#work?.watch.awaitStandby(() => member.mode === 'paired')
    for (const text of Object.values(this.#missing)) {
      if (text === undefined || !this.#reported.admits(text, clock.now())) continue
      clock.defer(() => member.report(new PairError('ERR_HOTPAIR_UNKNOWN_EFFECT', text)))
    }
  }

  /** Called inside a frame. */
  onStarted({ keys, hasIgnoredKey, refused }: Starts): void {
    const work = this.#work
    if (work === undefined) return
    const { clock, member } = this.#options
    const now = clock.now()
    if (refused !== undefined) {
      work.refusal = {
        name: refused,
        at: now,
        pendingCount: work.bookkeeping.effects?.pending.size ?? 0,
      }
    }
    for (const key of keys) work.unconfirmed.set(key, now)
    this.#scheduleConfirm(work)
    if (!hasIgnoredKey || !this.#reported.admits(ignoredKeyText, now)) return
    clock.defer(() => member.report(new PairError('ERR_HOTPAIR_EFFECT', ignoredKeyText)))
  }

  close(): void {
    this.#isClosed = true
    this.update()
  }

  /**
   * Whether a second failure in an inherited effect would be fatal. A hung member is killed only if its
   * peer takes over, and without storage this member has the only copy of the state.
   */
  #needsStandby({ verdict }: RoleChange): boolean {
    const { killsHung, isStrict, member } = this.#options
    if (verdict === 'hung' && killsHung) return true
    const { storage, suspects } = member.server
    return Boolean(isStrict && !storage && suspects?.hasPeerFailedBetweenCalls)
  }

  get #timers(): ProblemMessages {
    const { history = '', epoch } = this.#options.member
    const bookkeeping = this.#work?.bookkeeping
    return bookkeeping && rulesAt(bookkeeping, { history, epoch }) >= 2
      ? timerProblems(bookkeeping)
      : {}
  }

  get #full(): string | undefined {
    const { clock, limits } = this.#options
    const { bookkeeping, refusal } = this.#work ?? {}
    if (bookkeeping?.effects === undefined) return undefined
    const { pending, counts } = bookkeeping.effects
    const isRefusing =
      refusal &&
      clock.now() - refusal.at < refusalShownMs &&
      pending.size > refusal.pendingCount / 2
    if (!isRefusing && pending.size < limits.effects) return undefined
    const [[largest] = []] = [...counts].sort(([, one], [, other]) => other - one)
    const last = isRefusing ? `, last for effect ${JSON.stringify(refusal.name)}` : ''
    return `ctx.start() is refused at limits.effects or limits.effectBytes${last}; effect ${JSON.stringify(largest)} has the most pending; see 'hotpair effects'`
  }

  /** Pending effects that the code of either member lacks. */
  get #missing(): ProblemMessages {
    const { member, effects } = this.#options
    const counts = bookkeepingOf(member.current?.state)?.effects?.counts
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

  #begin(bookkeeping: Bookkeeping): Work {
    const { clock } = this.#options
    const [now, wall] = [clock.now(), clock.wall()]
    const work: Work = {
      bookkeeping,
      runners: new Map(),
      unconfirmed: new Map(),
      inherited: new Set(bookkeeping.effects?.pending.keys()),
      watch: new CrashWatch(this.#options),
      isConfirming: false,
    }
    for (const [key, { at }] of bookkeeping.effects?.pending ?? []) {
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
      const isInherited = work.inherited.delete(key)
      const pending = work.bookkeeping.effects?.pending.get(key)
      const effect = pending && this.#options.effects.get(pending.name)
      if (pending === undefined || effect === undefined) continue
      // It has run, and `KeptRetries` submits its result.
      if (this.#options.member.current?.state.rows?.kept.resultOf(key, pending)) continue
      const runner =
        work.runners.get(effect.name) ?? new EffectRunner(effect, this.#options, work.watch)
      work.runners.set(effect.name, runner)
      const { id, args, caller, note } = pending
      runner.add(
        { key, id, args, caller, since },
        isInherited ? { note, isPlanned: this.#isPlanned } : undefined,
      )
    }
    work.isConfirming = false
    this.#scheduleConfirm(work)
  }
}
