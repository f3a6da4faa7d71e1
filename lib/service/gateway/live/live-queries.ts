/**
 * Repeats the live queries of one member after changes (docs/PROTOCOL.md#live-queries).
 *
 * A follower gets a result only from a run that began after it asked, so no result is kept, and none can
 * be older than one from the peer. Equal queries of one caller form a group, which shares its runs.
 */

import { createHash } from 'node:crypto'
import type { ProblemMessages } from '../../../api/problems.js'
import {
  callerBytes,
  callOverheadBytes,
  type EncodedCall,
  maxCallsPerMessage,
  maxUtf8Bytes,
  retryReply,
} from '../../../calls/messages.js'
import type { Timer } from '../../../ports/clock.js'
import { millis } from '../../../util/branded.js'
import { bookkeepingOf } from '../../replicated/bookkeeping.js'
import { costPerMs } from '../call-costs.js'
import type { QueryTracker } from '../reads/query-reads.js'
import { messageCost, type TurnBudget } from '../turn-budget.js'
import { DueQueue } from './due-queue.js'
import { LiveRunner, type RunnerParts } from './runner.js'
import { Staleness } from './staleness.js'

/** Between two runs of a group. */
const minIntervalMs = 50
/** The pause after a batch, as a multiple of its cost. Live queries thus take a quarter of the time. */
const batchPauseFactor = 3
/** The same for one group, so that a slow one leaves half of that to the others. */
const groupPauseFactor = 7
/** The expected cost of a batch. */
const batchMs = 5
/** A longer run was probably stopped, as at a breakpoint. */
const maxChargedMs = 1_000
/** A read gives up the rest of a batch that has become slow, but a frame cannot. */
const maxLoggedCalls = 8
/** One in this many batches takes updates before first results, so that newcomers cannot starve them. */
const updatesFirstEvery = 4
/** A longer wait for a run is a problem in the status. */
const maxLagMs = 2_000

export interface Receiver {
  /** Whether a reply of that length may be sent now. */
  hasRoom(length: number): boolean
  send(reply: string): void
}

export interface Follower {
  readonly group: Group
  readonly receiver: Receiver
  /** Its last result includes the group's changes up to this number. -1 before the first. */
  changeNo: number
  digest: string
}

interface Group {
  readonly key: string
  readonly call: EncodedCall
  readonly followers: Set<Follower>
  /** The followers that have asked for a result. */
  readonly waiting: Set<Follower>
  /** Counts the changes that may have affected its result. */
  changeNo: number
  /** The last `changeNo` that stands for a recheck, and for no known change. */
  recheckNo: number
  /** It is due, runs or pauses, and is looked at again afterwards. */
  isBusy: boolean
  /** Of its last run. */
  tookMs: number | undefined
  pause: Timer | undefined
}

interface Run {
  readonly group: Group
  readonly followers: readonly Follower[]
  changeNo: number
}

interface LiveParts extends RunnerParts {
  readonly budget: TurnBudget
  readonly inputBytes: number
}

export class LiveQueries {
  followerCount = 0
  readonly #parts: LiveParts
  readonly #runner: LiveRunner
  readonly #groups = new Map<string, Group>()
  readonly #staleness: Staleness<Group>
  /** The due groups with a follower that has no result yet, and the others. */
  readonly #starting = new DueQueue<Group>()
  readonly #updating = new DueQueue<Group>()
  #batchCount = 0
  #state: WeakRef<object> | undefined
  /** A batch is about to start, runs, or is followed by its pause. */
  #isBusy = false
  #pause: Timer | undefined
  #isClosed = false

  constructor(parts: LiveParts) {
    this.#parts = parts
    this.#runner = new LiveRunner(parts)
    this.#staleness = new Staleness(parts.clock, (group, isRecheck) => {
      group.changeNo += 1
      if (isRecheck) group.recheckNo = group.changeNo
      if (!group.isBusy) this.#release(group)
    })
  }

  /** How long the oldest due query has waited for its run. */
  get lagMs(): number {
    const oldestAt = Math.min(this.#starting.oldestAt, this.#updating.oldestAt)
    return Math.max(0, Math.round(this.#parts.clock.now() - oldestAt))
  }

  get problems(): ProblemMessages {
    if (this.lagMs <= maxLagMs || !this.#isServing) return {}
    return {
      'live-queries-behind': `live queries wait over ${maxLagMs / 1_000} s for their runs; make them cheaper, or let them read less of what changes often`,
    }
  }

  /** Also asks for the first result. */
  add(call: EncodedCall, receiver: Receiver): Follower {
    const key = digestOf(JSON.stringify([call.caller, call.name, call.args]))
    const group: Group = this.#groups.get(key) ?? {
      ...{ key, call, followers: new Set(), waiting: new Set() },
      ...{ changeNo: 0, recheckNo: -1, isBusy: false, tookMs: undefined, pause: undefined },
    }
    const follower = { group, receiver, changeNo: -1, digest: '' }
    this.#groups.set(key, group)
    group.followers.add(follower)
    this.followerCount += 1
    this.ask(follower)
    return follower
  }

  /** Asks for one result that differs from the follower's last. */
  ask(follower: Follower): void {
    follower.group.waiting.add(follower)
    this.resume(follower)
  }

  /** Call when the follower's receiver has room again. */
  resume(follower: Follower): void {
    const { group } = follower
    if (!group.waiting.has(follower) || !this.#needsRun(follower)) return
    const isStarting = follower.changeNo < 0
    if (group.isBusy && !(isStarting && this.#updating.delete(group))) return
    const queue = isStarting ? this.#starting : this.#updating
    group.isBusy = true
    queue.add(group, this.#parts.clock.now())
    this.#schedule()
  }

  remove(follower: Follower): void {
    const { group } = follower
    if (!group.followers.delete(follower)) return
    this.followerCount -= 1
    group.waiting.delete(follower)
    if (group.followers.size > 0) return
    group.pause?.clear()
    this.#groups.delete(group.key)
    for (const each of [this.#staleness, this.#starting, this.#updating]) each.delete(group)
  }

  /** Call when a handler may change the state, also inside a frame. */
  onChange(): void {
    if (this.followerCount === 0) return
    this.#staleness.onChange()
    this.checkState()
  }

  /** Call when results may change without a handler: in table maintenance, and with the role. */
  onReset(): void {
    this.#staleness.onReset()
    this.#schedule()
  }

  /** Call now and then, because a state can be replaced without a frame or a change of role. */
  checkState(): void {
    if (this.followerCount === 0) return
    this.#noteState()
    this.#schedule()
  }

  close(): void {
    this.#isClosed = true
    this.#pause?.clear()
    this.#staleness.close()
  }

  get #isServing(): boolean {
    const { role } = this.#parts.member
    return !this.#isClosed && (role === 'primary' || role === 'standby')
  }

  #noteState(): void {
    const state = bookkeepingOf(this.#parts.member.current?.state)
    if (state === undefined || state === this.#state?.deref()) return
    this.#state = new WeakRef(state)
    this.onReset()
  }

  readonly #needsRun = ({ group, changeNo, receiver }: Follower): boolean =>
    changeNo !== group.changeNo && receiver.hasRoom(0)

  #release(group: Group): void {
    group.isBusy = false
    for (const follower of group.waiting) this.resume(follower)
  }

  #schedule(): void {
    if (this.#isBusy || this.#starting.size + this.#updating.size === 0) return
    this.#isBusy = true
    // The reply to the command that has caused this goes first.
    this.#parts.clock.nextTurn(this.#runBatch)
  }

  readonly #runBatch = (): void => {
    if (this.#isServing) this.#noteState()
    const runs = this.#isServing ? this.#takeBatch() : []
    this.#isBusy = runs.length > 0
    if (!this.#isBusy) return
    const { canTrack } = this.#runner
    if (!canTrack) for (const { group } of runs) this.#staleness.addUntracked(group)
    this.#runner.run(
      runs.map(({ group }) => group.call),
      (replies, tookMs) => this.#pace(this.#finish(runs, replies, Math.min(tookMs, maxChargedMs))),
      canTrack ? this.#trackerOf(runs) : undefined,
    )
  }

  #trackerOf(runs: readonly Run[]): QueryTracker {
    return (at, dependents, query) => {
      const run = runs[at]
      if (!run || run.group.followers.size === 0) return retryReply
      run.changeNo = run.group.changeNo
      return this.#staleness.track(run.group, dependents, query)
    }
  }

  #takeBatch(): Run[] {
    const { isLogged } = this.#runner
    const runs: Run[] = []
    let leftMs = batchMs
    let leftBytes = this.#parts.inputBytes - callOverheadBytes
    const fits = ({ call: { name, args, caller }, tookMs }: Group) => {
      if (runs.length === (isLogged ? maxLoggedCalls : maxCallsPerMessage)) return false
      leftMs -= tookMs ?? (isLogged ? batchMs : 0)
      leftBytes -= maxUtf8Bytes * (name.length + args.length) + callerBytes(caller) + 32
      return runs.length === 0 || (leftMs >= 0 && leftBytes >= 0)
    }
    const queues = [this.#starting, this.#updating]
    if (++this.#batchCount % updatesFirstEvery === 0) queues.reverse()
    for (const queue of queues) {
      for (const group of queue.takeWhile(fits)) {
        const followers = [...group.waiting].filter(this.#needsRun)
        if (followers.length > 0) runs.push({ group, followers, changeNo: group.changeNo })
        else this.#release(group)
      }
    }
    return runs
  }

  /** `steps` yields what each step has cost of the turn's budget. */
  #pace(steps: Iterator<number>): void {
    const { budget } = this.#parts
    while (!budget.isSpent) {
      const step = steps.next()
      if (step.done) return
      budget.spend(step.value)
    }
    budget.run(() => this.#pace(steps))
  }

  *#finish(runs: readonly Run[], replies: readonly string[], tookMs: number): Generator<number> {
    const { clock } = this.#parts
    const eachMs = tookMs / replies.filter((reply) => reply !== retryReply).length
    let totalMs = tookMs
    for (const [at, run] of runs.entries()) {
      const { group } = run
      const reply = replies[at] ?? retryReply
      let pauseMs = minIntervalMs
      if (reply !== retryReply) {
        // Most of the sending happens later and elsewhere, so its time is an estimate.
        const sendingMs = (yield* this.#deliver(run, reply)) / costPerMs
        group.tookMs = eachMs
        totalMs += sendingMs
        pauseMs = Math.max(pauseMs, groupPauseFactor * (eachMs + sendingMs))
      } else {
        // An unfinished run may have replaced the read set of the other followers' result.
        group.changeNo += 1
      }
      if (group.followers.size > 0)
        group.pause = clock.setTimer(millis(pauseMs), () => this.#release(group))
    }
    if (this.#isClosed) return
    this.#pause = clock.setTimer(millis(batchPauseFactor * totalMs), this.#runBatch)
  }

  /** Returns the total cost. A follower without room gets a later run's result. */
  *#deliver({ group, followers, changeNo }: Run, reply: string): Generator<number, number> {
    const digest = digestOf(reply)
    // Hashing and writing are several times faster than encoding, by which the budget counts.
    const ofBytes = reply.length / 4
    let total = ofBytes
    for (const follower of followers) {
      const isNew = follower.digest !== digest
      if (!group.waiting.has(follower) || (isNew && !follower.receiver.hasRoom(reply.length)))
        continue
      if (isNew && changeNo === group.recheckNo && follower.changeNo === changeNo - 1)
        this.#staleness.stopTracking(group.call.name)
      follower.changeNo = changeNo
      if (!isNew) continue
      follower.digest = digest
      group.waiting.delete(follower)
      follower.receiver.send(reply)
      total += messageCost + ofBytes
      yield messageCost + reply.length
    }
    return total
  }
}

function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('base64')
}
