/**
 * Lets the primary of a service verify its follower now (docs/PROTOCOL.md#verifying-a-service): after a join by replay,
 * and before a handover. A *check* is a fast pass whose slices the follower confirms. A follower that
 * differs gives up its stream instead, which ends the check.
 */

import type { ClockPort, Timer } from '../../ports/clock.js'
import type { ServerOptions } from '../../ports/server.js'
import { millis } from '../../util/branded.js'
import type { DigestScope } from '../../wire/verification.js'
import type { DigestScheduler } from '../inspect/digest-scheduler.js'
import { fastSliceWork, type SliceResult, type StatePass } from '../inspect/state-digests.js'
import type { Replica } from '../replica/replica.js'
import type { OutboundStream } from '../replication/outbound.js'

const restMs = millis(1)
const maxSmallSlices = 4
/** Unconfirmed slices. Calls wait behind those of a paired follower, but not of one that is joining. */
const maxUnconfirmed = { paired: 8, joining: 64 }

interface Check {
  readonly checkNo: number
  readonly outbound: OutboundStream
  readonly scope: DigestScope
  readonly pass: StatePass
  startFrameNo: number
  confirmed: number
  isSent: boolean
  timer: Timer | undefined
}

export class FollowerCheck {
  /** The frame of the stream's snapshot, or at which its last successful check began; otherwise -1. */
  verifiedAt = -1
  /** The last pass over the state was so short that calls can wait for another. */
  isStateSmall = true
  /** Called when a check has succeeded. */
  onVerified: (() => void) | undefined
  readonly #replica: Replica<unknown>
  readonly #periodic: DigestScheduler
  readonly #clock: ClockPort
  readonly #sliceWork: number | undefined
  readonly #comparesState: boolean
  #check: Check | undefined
  #checkNo = 0

  constructor(
    replica: Replica<unknown>,
    periodic: DigestScheduler,
    {
      clock,
      digestEvery,
      digestSliceWork,
    }: Pick<ServerOptions<unknown>, 'clock' | 'digestEvery' | 'digestSliceWork'>,
  ) {
    this.#replica = replica
    this.#periodic = periodic
    this.#clock = clock
    this.#comparesState = replica.digests.allowsPass(digestEvery)
    this.#sliceWork = digestSliceWork
  }

  /** No periodic digest may be sent meanwhile, because it could replace a queued slice. */
  get isRunning(): boolean {
    return this.#check !== undefined
  }

  /** Replaces a running check. With the scope `none`, only the results so far are verified. */
  start(outbound: OutboundStream, wanted: DigestScope): void {
    const scope = this.#comparesState ? wanted : 'none'
    this.cancel()
    this.#periodic.cancelPass()
    const pass = this.#replica.digests.createPass(scope)
    const progress = { startFrameNo: 0, confirmed: 0, isSent: false, timer: undefined }
    const check: Check = { checkNo: ++this.#checkNo, outbound, scope, pass, ...progress }
    this.#check = check
    // The application may have asked for a handover inside a frame.
    this.#clock.defer(() => this.#step(check))
  }

  /** Call when the stream or its link ends, because a slice or its answer may be lost. */
  cancel(): void {
    this.#check?.timer?.clear()
    this.#check = undefined
  }

  onConfirmed(checkNo: number): void {
    const check = this.#check
    if (check?.checkNo !== checkNo) return
    check.confirmed += 1
    if (!check.isSent || check.confirmed < check.pass.nextIndex) return
    const { outbound } = check
    this.#check = undefined
    this.verifiedAt = check.startFrameNo
    this.#periodic.compareSoon(outbound)
    if (outbound.awaitsVerification) {
      outbound.awaitsVerification = false
      outbound.reportCatchUp()
    }
    this.onVerified?.()
  }

  #step(check: Check, restedMs = 0): void {
    if (check !== this.#check) return
    const { outbound, pass, scope, checkNo } = check
    const limit = maxUnconfirmed[outbound.awaitsVerification ? 'joining' : 'paired']
    if (outbound.isReadyForSlice && pass.nextIndex - check.confirmed < limit) {
      const { frameNo } = this.#replica
      let result: SliceResult
      try {
        result = pass.advance(fastSliceWork(this.#sliceWork, restedMs))
      } catch {
        // Such a state could not be copied either. The periodic pass reports the cause.
        return this.start(outbound, 'none')
      }
      if (result.slice.index === 0) check.startFrameNo = frameNo
      check.isSent = result.isLast
      if (scope !== 'none') this.isStateSmall = pass.nextIndex <= maxSmallSlices
      outbound.compare({ ...result, frameNo, scope, checkNo })
      outbound.pump()
    }
    if (check.isSent) return
    const since = this.#clock.now()
    check.timer = this.#clock.setTimer(restMs, () => this.#step(check, this.#clock.now() - since))
  }
}
