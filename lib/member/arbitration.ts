/**
 * Opens and monitors the two places that store the record: the member's `folder` and the arbiter.
 * Both are optional, and a healthy pair waits for neither.
 */

import { PairError, reasonOf } from '../api/errors.js'
import type { Status } from '../api/member.js'
import type { ProblemMessages } from '../api/problems.js'
import { openArbiter, openWitness } from '../arbiter/open.js'
import type { Assembly } from '../assembly/assembly.js'
import { witnessNamed } from '../config/arbiter.js'
import type { Config } from '../config/index.js'
import { arbiterRecord } from '../core/claims.js'
import { mayKeepTwoCopies } from '../core/cold-start.js'
import type { State as CoreState } from '../core/state.js'
import { memberFiles } from '../files/disk.js'
import { ensureDurableFolder } from '../files/own-folder.js'
import { PermitStore } from '../files/permit-store.js'
import { RecordStore } from '../files/record-store.js'
import { VoteStore } from '../files/vote-store.js'
import type { ArbiterPort } from '../ports/arbiter.js'
import type { Timer } from '../ports/clock.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { ArbiterClaims } from '../runtime/arbiter-claims.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'

/** Between two checks that the record file is still there. */
const verifyEveryMs = millis(1_000)

interface ArbitrationOwner {
  readonly emit: (event: UntimedEvent) => void
  readonly fault: (error: PairError) => void
}

export class Arbitration<State> {
  /** The record has been lost at some time since the last `force()`. */
  wasRecordLost = false
  readonly #config: Config<State>
  readonly #assembly: Assembly<State>
  readonly #owner: ArbitrationOwner
  #arbiter: ArbiterPort | undefined
  #claims: ArbiterClaims | undefined
  #verifyTimer: Timer | undefined
  #isClosed = false
  #isReachable = false
  #whyUnreachable: string | undefined
  /** The highest epoch that the core has seen in the arbiter's record; 0 before the first. */
  #highestEpoch = 0
  /** Which of the two checks currently finds the record lost. */
  readonly #isLostFor = { core: false, audit: false }
  readonly #watchers = new Set<() => void>()

  constructor(config: Config<State>, assembly: Assembly<State>, owner: ArbitrationOwner) {
    this.#config = config
    this.#assembly = assembly
    this.#owner = owner
  }

  /** False if there is no arbiter. */
  get isArbiterUnreachable(): boolean {
    return this.#arbiter !== undefined && !this.#isReachable
  }

  /** The arbiter's record is missing or outdated, until the primary restores it. */
  get isRecordLost(): boolean {
    return this.#isLostFor.core || this.#isLostFor.audit
  }

  get problems(): ProblemMessages {
    const { votes, runtime } = this.#assembly
    const failure = mayKeepTwoCopies(runtime.state) && votes?.failure
    const effect = runtime.config.hasTwoCopies
      ? 'might not continue without its peer, and joins wait if a folder is new or the option is being turned on'
      : "might not recognize its peer's former folder, so a peer with a new folder may have to wait"
    return {
      ...(failure && {
        'vote-failing': `${failure}; after a restart, this member ${effect}. Check the disk`,
      }),
      'arbiter-unreachable': this.#whyUnreachable,
      'arbiter-unwritable': this.#claims?.writeFailure,
    }
  }

  get status(): Pick<Status, 'arbiter' | 'record'> {
    const { store } = this.#assembly
    return {
      arbiter: this.#arbiter && {
        name: this.#arbiter.name,
        isReachable: this.#isReachable,
        isRecordLost: this.isRecordLost,
      },
      record: store && { path: store.path, isFailing: store.isFailing },
    }
  }

  /** Reads the stored record. Does not wait for the arbiter, which may be unreachable. */
  async open(): Promise<void> {
    const { pair, member, arbiter, folder } = this.#config
    const clock = systemClock
    if (folder !== undefined) {
      await prepareFolder(folder)
      this.#assembly.store = await RecordStore.open({
        files: memberFiles,
        clock,
        folder,
        pair,
        member,
        onError: this.#owner.fault,
      })
    }
    this.#attach(await openArbiter(arbiter, this.#context))
  }

  /** Call once the storage folder is locked. It has the vote, and the permit of a member without a `folder`. */
  async openPermits(): Promise<void> {
    const { pair, member, storage, folder = storage?.folder } = this.#config
    if (folder === undefined) return
    const place = { files: memberFiles, clock: systemClock, folder, pair, member }
    this.#assembly.permits = await PermitStore.open({ ...place, onError: this.#owner.fault })
    if (storage === undefined) return
    const hasOneCopy = !this.#assembly.runtime.config.hasTwoCopies
    this.#assembly.votes = await VoteStore.open({ ...place, folder: storage.folder, hasOneCopy })
  }

  /** Starts the background check of the record file. */
  start(): void {
    this.#verifyLater()
  }

  /** Uses the witness that `identity` names from now on, or no arbiter. */
  change(identity: string): void {
    const witness = witnessNamed(identity, this.#config.arbiter)
    void this.#detach()
    this.#isReachable = false
    this.#whyUnreachable = undefined
    this.#highestEpoch = 0
    Object.assign(this.#isLostFor, { core: false, audit: false })
    this.#attach(witness && openWitness(witness, this.#context))
  }

  get #context(): Parameters<typeof openArbiter>[1] {
    const { pair, member, secrets, storage } = this.#config
    const needsTail = storage?.copies === 2
    return { pair, member, secrets, needsTail, clock: systemClock, random: Math.random }
  }

  #attach(arbiter: ArbiterPort | undefined): void {
    this.#arbiter = arbiter
    this.#claims =
      arbiter &&
      this.#assembly.attachArbiter({
        arbiter,
        post: this.#assembly.post,
        reach: ({ isReachable, error }) => this.#setReachable(isReachable, error?.message),
        audited: (isLost) => this.#setRecordLost('audit', isLost),
      })
  }

  async #detach(): Promise<void> {
    this.#claims?.close()
    await this.#arbiter?.close()
  }

  /** Called with the core's state after every transition. */
  onTransition(state: CoreState): void {
    this.#highestEpoch = Math.max(this.#highestEpoch, arbiterRecord(state)?.epoch ?? 0)
    this.#setRecordLost('core', state.kept === 'lost')
    for (const watcher of this.#watchers) watcher()
  }

  /** Calls `watcher` after every transition of the core. Returns a function that stops that. */
  watch(watcher: () => void): () => void {
    this.#watchers.add(watcher)
    return () => this.#watchers.delete(watcher)
  }

  /** Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#verifyTimer?.clear()
    await this.#detach()
    await this.#assembly.store?.close()
  }

  #verifyLater(): void {
    const { store } = this.#assembly
    if (store === undefined || this.#isClosed) return
    this.#verifyTimer = systemClock.setTimer(
      verifyEveryMs,
      () => {
        void store.verify().then(() => this.#verifyLater())
      },
      'periodic',
    )
  }

  /** Emits one fault per loss, whichever check finds it first. */
  #setRecordLost(check: 'core' | 'audit', isLost: boolean): void {
    const isNewlyLost = isLost && !this.isRecordLost
    this.#isLostFor[check] = isLost
    if (!isNewlyLost) return
    this.wasRecordLost = true
    const message =
      `the arbiter ${this.#arbiter?.name} has lost its record (last seen with epoch ` +
      `${this.#highestEpoch}); the pair cannot fail over until its primary has restored it; if ` +
      'one member has died and its peer is waiting, force the peer'
    this.#owner.fault(new PairError('ERR_HOTPAIR_ARBITER_RECORD', message))
  }

  #setReachable(isReachable: boolean, reason: string | undefined): void {
    this.#isReachable = isReachable
    this.#whyUnreachable = reason
    this.#owner.emit({ type: 'arbiter', isReachable, reason })
  }
}

async function prepareFolder(folder: string): Promise<void> {
  await ensureDurableFolder(folder).catch((cause: unknown) => {
    const message = `the folder ${folder} cannot be used: ${reasonOf(cause)}`
    throw new PairError('ERR_HOTPAIR_FOLDER', message, { cause })
  })
}
