/**
 * Brings this host's member of one partition in line with the placement: starts it, removes it, or
 * points it at its peer's new host. Each step waits until it is safe, so hosts can reload the file in
 * any order (docs/PARTITIONS.md#moving-a-member).
 */

import { reasonOf } from '../api/errors.js'
import type { Member } from '../api/member.js'
import { judge } from '../health/verdict.js'
import { OperatorClient } from '../operator/client.js'
import { systemClock } from '../runtime/clock.js'
import { type MemberId, millis, peerOf } from '../util/branded.js'
import type { Layout, Partition, Seat } from './layout.js'
import { type CheckedMember, type CheckMember, settingsOfMember } from './settings.js'
import type { Assignment } from './supervisor.js'
import { ask, type Candidate, survey } from './survey.js'

export interface Plan extends Assignment {
  readonly layout: Layout
  /** Whether the application takes messages from the partition's input stream. */
  readonly hasInput: boolean
}

/** A member with whatever runs beside it. */
interface Running {
  readonly member: Member<unknown>
  /** Resolves when the member must be closed and started again. */
  readonly failed: Promise<void>
  readonly hasLostInput: boolean
  movePeer(host: string, operator: string): void
  close(): Promise<void>
}

/** What the worker process does for its runners. */
export interface RunnerOwner<Settings> {
  readonly check: CheckMember<Settings>
  /** Resolves with undefined if the process is stopping. */
  open(settings: Settings): Promise<Running | undefined>
  /** A member could not open under an assignment with `isFirst`. */
  startFailed(error: unknown): void
  warn(message: string): void
}

interface Placed {
  readonly running: Running
  /** As it was when the member started. */
  readonly candidate: Candidate
  peer: Seat
  /** The peer has confirmed this member's address. */
  isExpected: boolean
  hasFailed: boolean
  /** How many more times to ask for the primary role. */
  failbacks: number
}

const pollMs = 250
const confirmEveryMs = 500
const retryMs = 2_000
/** A switchover that cannot finish pauses the inputs for this long, so it is tried only a few times. */
const deadlineMs = 1_000
const maxFailbacks = 5
/** Waits are reported only if they last, because every move has short ones. */
const warnAfterMs = 5_000

export class PartitionRunner<Settings extends CheckedMember> {
  readonly #index: number
  readonly #owner: RunnerOwner<Settings>
  readonly #done: Promise<boolean>
  #plan: Plan
  #placed: Placed | undefined
  #isFirstAttempt: boolean
  #isStopping = false
  #hasNews = false
  #wake: (() => void) | undefined
  #waiting: { readonly reason: string; warnAt: number } | undefined

  constructor(index: number, plan: Plan, owner: RunnerOwner<Settings>) {
    this.#index = index
    this.#plan = plan
    this.#isFirstAttempt = plan.isFirst
    this.#owner = owner
    this.#done = this.#run()
  }

  update(plan: Plan): void {
    this.#plan = plan
    this.#notify()
  }

  /** Resolves with whether the stop has lost input. */
  stop(): Promise<boolean> {
    this.#isStopping = true
    this.#notify()
    return this.#done
  }

  #notify(): void {
    this.#hasNews = true
    this.#wake?.()
  }

  async #run(): Promise<boolean> {
    while (!this.#isStopping) {
      this.#hasNews = false
      const waitMs = await this.#step().catch((error) => this.#onError(error))
      this.#isFirstAttempt = false
      if (waitMs === undefined) this.#waiting = undefined
      if (!this.#hasNews) await this.#sleep(waitMs)
    }
    const { running } = this.#placed ?? {}
    await running?.close()
    return running?.hasLostInput === true
  }

  #sleep(ms: number | undefined): Promise<void> {
    return new Promise((resolve) => {
      const timer = ms === undefined ? undefined : systemClock.setTimer(millis(ms), resolve)
      this.#wake = () => {
        timer?.clear()
        resolve()
      }
    })
  }

  #onError(error: unknown): number {
    if (this.#isFirstAttempt) this.#owner.startFailed(error)
    else this.#wait(`cannot start: ${reasonOf(error)}`, 0)
    return retryMs
  }

  /** Returns the time until the next step, or undefined if nothing is left to do. */
  async #step(): Promise<number | undefined> {
    const partition = this.#plan.layout.partitions[this.#index]
    if (partition === undefined) return undefined
    const wanted = (['a', 'b'] as const).find((id) => partition[id].hostName === this.#plan.host)
    const placed = this.#placed
    if (placed === undefined) return wanted && this.#start(partition, wanted)
    if (placed.hasFailed) return this.#close(placed, retryMs)
    const { member, partition: former } = placed.candidate
    const followed = this.#followPeer(placed, partition[peerOf(member)])
    if (member !== wanted || former[member].host !== partition[member].host) {
      return this.#leave(placed)
    }
    return followed ?? (await this.#confirm(placed)) ?? this.#failBack(placed)
  }

  async #start(planned: Partition, member: MemberId): Promise<number> {
    const { layout, hasInput } = this.#plan
    const { check } = this.#owner
    const file = { layout, given: { ...this.#plan.given, warmup: false } }
    const token = settingsOfMember(file, planned, member, { check }).operatorConfig?.token
    const candidate = { layout, partition: planned, member, token }
    const finding = await survey(candidate)
    if (finding.type === 'objection') return this.#wait(`waits, because ${finding.reason}`)
    if (this.#isStopping) return 0
    // A peer that has yet to move needs this member to hand over to.
    const peer = finding.type === 'expected' ? finding.peer : planned[peerOf(member)]
    const partition = { ...planned, [peerOf(member)]: peer }
    const settings = settingsOfMember(file, partition, member, { check, hasInput })
    const running = await this.#owner.open(settings)
    if (running === undefined) return retryMs
    const isExpected = finding.type === 'expected'
    const placed = { running, candidate, peer, isExpected, hasFailed: false, failbacks: 0 }
    this.#placed = placed
    // Taking the role back after a failure of the disk or the broker could make the roles flap.
    let hasSteppedDown = false
    running.member.on('role', ({ role, cause }) => {
      hasSteppedDown ||= cause === 'disk-failed' || cause === 'broker-lost'
      if (role === 'primary') placed.failbacks = 0
      if (role === 'loading' && member === 'a' && this.#plan.failback && !hasSteppedDown)
        placed.failbacks = maxFailbacks
      this.#notify()
    })
    void running.failed.then(() => {
      placed.hasFailed = true
      this.#notify()
    })
    return 0
  }

  /** A member leaves only while its peer is primary, so that the state is never lost with it. */
  async #leave(placed: Placed): Promise<number> {
    const { member } = placed.running
    if (member.role === 'primary' && judge([member.status()]).failover === 'yes') {
      // A failed switchover is logged as an event.
      await member.switchover().catch(() => {})
    }
    const { role, peer, counts } = member.status()
    const hasPrimaryPeer = peer?.role === 'primary' && peer.condition === 'alive'
    if (role !== 'primary' && (hasPrimaryPeer || counts.whole === 0)) return this.#close(placed, 0)
    return this.#wait('stays on this host until its peer has become primary')
  }

  async #close({ running }: Placed, waitMs: number): Promise<number> {
    await running.close()
    this.#placed = undefined
    this.#hasNews = false
    return waitMs
  }

  #followPeer(placed: Placed, seat: Seat): number | undefined {
    if (seat.host === placed.peer.host) return undefined
    const { role, peer } = placed.running.member.status()
    // A member that has just started has not heard its peer yet.
    const isAwaited = placed.isExpected && peer === undefined && role === 'starting'
    if (peer?.condition === 'alive' || isAwaited) {
      return this.#wait(`waits for its peer to leave ${placed.peer.host}; reload the file there`)
    }
    placed.running.movePeer(seat.host, seat.operator)
    placed.peer = seat
    return undefined
  }

  /** A member that started while its peer was down may come from an outdated file. */
  async #confirm(placed: Placed): Promise<number | undefined> {
    if (placed.isExpected) return undefined
    const finding = await ask(placed.candidate, placed.peer)
    if (finding.type === 'alone') return confirmEveryMs
    placed.isExpected = finding.type === 'expected'
    if (finding.type === 'expected') return undefined
    if (placed.running.member.role !== 'primary') return this.#close(placed, 0)
    return this.#wait(`is primary here, but ${finding.reason}`)
  }

  /** Member `a` asks for the primary role after it has joined, which spreads the primaries. */
  async #failBack(placed: Placed): Promise<number | undefined> {
    const { role, readiness, mixed } = placed.running.member.status()
    // During an upgrade, the operator decides which version is primary.
    if (mixed !== undefined) placed.failbacks = 0
    if (placed.failbacks === 0 || role !== 'standby') return undefined
    if (!readiness.isReady) return pollMs
    placed.failbacks -= 1
    const peer = new OperatorClient(
      new URL(`http://${placed.peer.operator}`),
      placed.candidate.token,
    )
    const request = { to: 'a', reason: 'member a has rejoined (failback)', deadlineMs } as const
    const failure = await peer.switchover(request, 5 * deadlineMs).then(() => undefined, reasonOf)
    if (failure === undefined) return undefined
    if (placed.failbacks === 0) this.#wait(`could not take the primary role back: ${failure}`, 0)
    return retryMs
  }

  /** Warns once per reason. */
  #wait(reason: string, patienceMs = warnAfterMs): number {
    const now = systemClock.now()
    if (this.#waiting?.reason !== reason) this.#waiting = { reason, warnAt: now + patienceMs }
    if (now >= this.#waiting.warnAt) {
      this.#owner.warn(`partition ${this.#index}: the member ${reason}`)
      this.#waiting.warnAt = Number.POSITIVE_INFINITY
    }
    return pollMs
  }
}
