/**
 * Repeats the live queries of one member after changes (docs/PROTOCOL.md#34-live-queries).
 *
 * A follower gets a result only from a run that began after it asked, so no result is kept, and none can
 * be older than one from the peer. Equal queries of one caller form a group, which shares its runs.
 */

import { createHash } from 'node:crypto'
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
import { messageCost, type TurnBudget } from '../turn-budget.js'
import { LiveRunner, type RunnerParts } from './runner.js'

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

export interface Receiver {
  /** Whether a reply of that length may be sent now. */
  hasRoom(length: number): boolean
  send(reply: string): void
}

export interface Follower {
  readonly group: Group
  readonly receiver: Receiver
  /** Its last result includes the changes up to this number. */
  changeNo: number
  digest: string
}

interface Group {
  readonly key: string
  readonly call: EncodedCall
  readonly followers: Set<Follower>
  /** The followers that have asked for a result. */
  readonly waiting: Set<Follower>
  /** It is due, runs or pauses, and is looked at again afterwards. */
  isBusy: boolean
  /** Of its last run. */
  tookMs: number | undefined
  pause: Timer | undefined
}

interface Run {
  readonly group: Group
  readonly followers: readonly Follower[]
  readonly changeNo: number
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
  /** These wait for a change. */
  readonly #quiet = new Set<Group>()
  /** By caller, in the order of their turns. No set is empty. */
  readonly #due = new Map<string | undefined, Set<Group>>()
  #changeNo = 0
  #state: WeakRef<object> | undefined
  /** A batch is about to start, runs, or is followed by its pause. */
  #isBusy = false
  #pause: Timer | undefined
  #isClosed = false

  constructor(parts: LiveParts) {
    this.#parts = parts
    this.#runner = new LiveRunner(parts)
  }

  /** Also asks for the first result. */
  add(call: EncodedCall, receiver: Receiver): Follower {
    const key = digestOf(JSON.stringify([call.caller, call.name, call.args]))
    const group: Group = this.#groups.get(key) ?? {
      ...{ key, call, followers: new Set(), waiting: new Set() },
      ...{ isBusy: false, tookMs: undefined, pause: undefined },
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
    if (group.isBusy || !group.waiting.has(follower)) return
    if (this.#needsRun(follower)) this.#makeDue(group)
    else this.#quiet.add(group)
  }

  remove(follower: Follower): void {
    const { group } = follower
    if (!group.followers.delete(follower)) return
    this.followerCount -= 1
    group.waiting.delete(follower)
    if (group.followers.size > 0) return
    group.pause?.clear()
    this.#groups.delete(group.key)
    this.#quiet.delete(group)
    const due = this.#due.get(group.call.caller)
    if (due?.delete(group) && due.size === 0) this.#due.delete(group.call.caller)
  }

  /** Call when a result may have changed, also inside a frame, and after a change of role. */
  onChange(): void {
    this.#changeNo += 1
    if (this.followerCount === 0) return
    for (const group of this.#quiet) this.#makeDue(group)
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
  }

  #noteState(): void {
    const state = bookkeepingOf(this.#parts.member.current?.state)
    if (state === undefined || state === this.#state?.deref()) return
    this.#state = new WeakRef(state)
    this.onChange()
  }

  readonly #needsRun = ({ changeNo, receiver }: Follower): boolean =>
    changeNo !== this.#changeNo && receiver.hasRoom(0)

  #makeDue(group: Group): void {
    const { caller } = group.call
    group.isBusy = true
    this.#quiet.delete(group)
    this.#due.set(caller, (this.#due.get(caller) ?? new Set<Group>()).add(group))
    this.#schedule()
  }

  #release(group: Group): void {
    group.isBusy = false
    for (const follower of group.waiting) this.resume(follower)
  }

  #schedule(): void {
    if (this.#isBusy || this.#due.size === 0) return
    this.#isBusy = true
    // The reply to the command that has caused this goes first.
    this.#parts.clock.nextTurn(this.#runBatch)
  }

  readonly #runBatch = (): void => {
    const { role } = this.#parts.member
    const isServing = !this.#isClosed && (role === 'primary' || role === 'standby')
    if (isServing) this.#noteState()
    const runs = isServing ? this.#takeBatch() : []
    this.#isBusy = runs.length > 0
    if (!this.#isBusy) return
    this.#runner.run(
      runs.map(({ group }) => group.call),
      (replies, tookMs) => this.#pace(this.#finish(runs, replies, Math.min(tookMs, maxChargedMs))),
    )
  }

  /** Callers take turns, so that one with many queries cannot hold up the others. */
  #takeBatch(): Run[] {
    const { isLogged } = this.#runner
    const runs: Run[] = []
    let leftMs = batchMs
    let leftBytes = this.#parts.inputBytes - callOverheadBytes
    for (const [caller, groups] of this.#due) {
      const [group] = groups
      if (!group || runs.length === (isLogged ? maxLoggedCalls : maxCallsPerMessage)) break
      const { name, args } = group.call
      leftMs -= group.tookMs ?? (isLogged ? batchMs : 0)
      leftBytes -= maxUtf8Bytes * (name.length + args.length) + callerBytes(caller) + 32
      if (runs.length > 0 && (leftMs < 0 || leftBytes < 0)) break
      groups.delete(group)
      this.#due.delete(caller)
      if (groups.size > 0) this.#due.set(caller, groups)
      const followers = [...group.waiting].filter(this.#needsRun)
      if (followers.length > 0) runs.push({ group, followers, changeNo: this.#changeNo })
      else this.#release(group)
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
