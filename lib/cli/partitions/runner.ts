/**
 * Brings this host's member of one partition in line with the placement: starts it, removes it, or
 * points it at its peer's new host. Each step waits until it is safe, so hosts can reload the file in
 * any order (docs/PARTITIONS.md#moving-a-member).
 */

import { PairError, reasonOf } from '../../api/errors.js'
import { OperatorClient } from '../../operator/client.js'
import type { Layout, Partition } from '../../partitions/layout.js'
import type { AppModule } from '../../service/app-module.js'
import { type MemberId, peerOf } from '../../util/branded.js'
import { printWarning } from '../output.js'
import { RunningMember } from '../running-member.js'
import { settingsOfMember } from './settings.js'
import type { Assignment } from './supervisor.js'

export interface Plan extends Assignment {
  readonly layout: Layout
  readonly module: AppModule
}

interface Placed {
  readonly running: RunningMember
  readonly member: MemberId
  readonly host: string
  readonly token: string | undefined
  peerHost: string
  hasFailed: boolean
  /** How many more times to ask for the primary role. */
  failbacks: number
}

const pollMs = 250
const retryMs = 2_000
/** A switchover that cannot finish pauses the inputs for this long, so it is tried only a few times. */
const deadlineMs = 1_000
const maxFailbacks = 5
/** Waits are reported only if they last, because every move has short ones. */
const warnAfterMs = 5_000

export class PartitionRunner {
  readonly #index: number
  readonly #onStartFailure: (error: unknown) => void
  readonly #done: Promise<void>
  #plan: Plan
  #placed: Placed | undefined
  #isFirstAttempt: boolean
  #isStopping = false
  #hasNews = false
  #wake: (() => void) | undefined
  #waiting: { readonly reason: string; warnAt: number } | undefined

  constructor(index: number, plan: Plan, onStartFailure: (error: unknown) => void) {
    this.#index = index
    this.#plan = plan
    this.#isFirstAttempt = plan.isFirst
    this.#onStartFailure = onStartFailure
    this.#done = this.#run()
  }

  update(plan: Plan): void {
    this.#plan = plan
    this.#notify()
  }

  stop(): Promise<void> {
    this.#isStopping = true
    this.#notify()
    return this.#done
  }

  #notify(): void {
    this.#hasNews = true
    this.#wake?.()
  }

  async #run(): Promise<void> {
    while (!this.#isStopping) {
      this.#hasNews = false
      const waitMs = await this.#step().catch((error) => this.#onError(error))
      this.#isFirstAttempt = false
      if (waitMs === undefined) this.#waiting = undefined
      if (!this.#hasNews) await this.#sleep(waitMs)
    }
    const { running } = this.#placed ?? {}
    // Closing would be a failover between versions, which renumbers the outputs.
    if (running?.member.mode === 'paired' && running.member.status().mixed) {
      await running.member.switchover().catch(() => {})
    }
    await running?.close()
  }

  #sleep(ms: number | undefined): Promise<void> {
    return new Promise((resolve) => {
      const timer = ms === undefined ? undefined : setTimeout(resolve, ms)
      this.#wake = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }

  #onError(error: unknown): number {
    if (this.#isFirstAttempt) this.#onStartFailure(error)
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
    const followed = this.#followPeer(placed, partition)
    if (placed.member !== wanted || placed.host !== partition[wanted].host)
      return this.#leave(placed)
    return followed ?? this.#failBack(placed, partition)
  }

  async #start(partition: Partition, member: MemberId): Promise<number> {
    const { path, isQuiet, isJson, module } = this.#plan
    const hasInput = module.service === undefined || module.service.onMessage !== undefined
    const given = { ...this.#plan.given, warmup: false }
    const settings = settingsOfMember({ ...this.#plan, given }, partition, member, { hasInput })
    const token = settings.operatorConfig?.token
    const objection = await objectionOfPeer(partition, member, token)
    if (objection !== undefined) return this.#wait(objection)
    if (this.#isStopping) return 0
    const options = { path, settings, isQuiet, isJson, partition: partition.index }
    const running = await RunningMember.open(module, options)
    const [{ host }, { host: peerHost }] = [partition[member], partition[peerOf(member)]]
    const placed = { running, member, host, peerHost, token, hasFailed: false, failbacks: 0 }
    this.#placed = placed
    running.member.on('role', ({ role }) => {
      if (role === 'primary') placed.failbacks = 0
      if (role === 'loading' && member === 'a' && this.#plan.failback)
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
    if (member.role === 'primary' && member.status().readiness.isReady) {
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

  #followPeer(placed: Placed, partition: Partition): number | undefined {
    const { host, operator } = partition[peerOf(placed.member)]
    if (host === placed.peerHost) return undefined
    const { member } = placed.running
    if (member.status().peer?.condition === 'alive') {
      return this.#wait(`waits for its peer to leave ${placed.peerHost}; reload the file there`)
    }
    placed.running.movePeer(host, operator)
    placed.peerHost = host
    return undefined
  }

  /** Member `a` asks for the primary role after it has joined, which spreads the primaries. */
  async #failBack(placed: Placed, { b }: Partition): Promise<number | undefined> {
    const { role, readiness, mixed } = placed.running.member.status()
    // During an upgrade, the operator decides which version is primary.
    if (mixed !== undefined) placed.failbacks = 0
    if (placed.failbacks === 0 || role !== 'standby') return undefined
    if (!readiness.isReady) return pollMs
    placed.failbacks -= 1
    const peer = new OperatorClient(new URL(`http://${b.operator}`), placed.token)
    const request = { to: 'a', reason: 'member a has rejoined (failback)', deadlineMs } as const
    const failure = await peer.switchover(request, 5 * deadlineMs).then(() => undefined, reasonOf)
    if (failure === undefined) return undefined
    if (placed.failbacks === 0) this.#wait(`could not take the primary role back: ${failure}`, 0)
    return retryMs
  }

  /** Warns once per reason. */
  #wait(reason: string, patienceMs = warnAfterMs): number {
    const now = performance.now()
    if (this.#waiting?.reason !== reason) this.#waiting = { reason, warnAt: now + patienceMs }
    if (now >= this.#waiting.warnAt) {
      printWarning(`partition ${this.#index}: the member ${reason}`)
      this.#waiting.warnAt = Number.POSITIVE_INFINITY
    }
    return pollMs
  }
}

/**
 * Why `member` must not start here yet. Its peer would take a second copy's heartbeats for a restart,
 * as when a replaced host returns with an old file. A peer that does not answer has no objection.
 */
async function objectionOfPeer(
  partition: Partition,
  member: MemberId,
  token: string | undefined,
): Promise<string | undefined> {
  const { operator, hostName } = partition[peerOf(member)]
  const client = new OperatorClient(new URL(`http://${operator}`), token)
  const peer = await client.memberStatus().catch(() => undefined)
  if (peer === undefined) return undefined
  if (peer.pair !== partition.pair) {
    const text = `${hostName} runs ${peer.pair} where this file has ${partition.pair}; all hosts need the same name and partition count`
    throw new PairError('ERR_HOTPAIR_PARTITIONS', text)
  }
  const expected = peer.addresses?.[member][0]
  if (expected === partition[member].heartbeat) return undefined
  return `waits, because ${hostName} expects it at ${expected}; give all hosts the same file, and reload it`
}
