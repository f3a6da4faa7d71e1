/**
 * What the right to rule rests on beside the other member: the record that this one keeps in its
 * folder, and the arbiter. Both are optional, and neither is waited for while the pair is whole.
 */

import { asPairError, PairError } from '../api/errors.js'
import type { Status } from '../api/member.js'
import type { Causes } from '../api/problems.js'
import { openArbiter } from '../arbiter/open.js'
import { RecordAudit } from '../arbiter/record-audit.js'
import { WriteCheck } from '../arbiter/write-check.js'
import type { Assembly } from '../assembly/assembly.js'
import type { Config } from '../config/index.js'
import { keptRecord } from '../core/claims.js'
import type { State } from '../core/state.js'
import type { ArbiterNotice, ArbiterPort } from '../ports/arbiter.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { ArbiterClaims } from '../runtime/arbiter-claims.js'
import { systemClock } from '../runtime/clock.js'
import { systemFiles } from '../store/atomic-file.js'
import { ownFolder } from '../store/own-folder.js'
import { RecordStore } from '../store/record-store.js'

export interface ArbitrationOwner {
  readonly emit: (event: UntimedEvent) => void
  readonly fault: (error: PairError) => void
}

type Wanted = Pick<Config<unknown>, 'pair' | 'member' | 'secrets' | 'arbiter' | 'folder'>

type Attached = Pick<Assembly<unknown>, 'store' | 'attachArbiter' | 'post'>

export class Arbitration {
  readonly #config: Wanted
  readonly #owner: ArbitrationOwner
  readonly #assembly: Attached
  #arbiter: ArbiterPort | undefined
  #claims: ArbiterClaims | undefined
  #audit: RecordAudit | undefined
  #writeCheck: WriteCheck | undefined
  #isReachable = false
  #whyUnreachable: string | undefined
  /** The highest reign that the rules have known the arbiter to keep; 0: none. */
  #keptEpoch = 0
  /** Who has found that it keeps less. */
  readonly #lostBy = { rules: false, audit: false }
  readonly #watchers = new Set<() => void>()

  constructor(config: Wanted, assembly: Attached, owner: ArbitrationOwner) {
    this.#assembly = assembly
    this.#config = config
    this.#owner = owner
  }

  /** There is one, and it does not answer. */
  get isArbiterAway(): boolean {
    return this.#arbiter !== undefined && !this.#isReachable
  }

  /** The arbiter keeps less than it did, and gives no right until a member is forced. */
  get isRecordLost(): boolean {
    return this.#lostBy.rules || this.#lostBy.audit
  }

  get causes(): Causes {
    return {
      'arbiter-unreachable': this.#whyUnreachable,
      'arbiter-unwritable': this.#writeCheck?.failure,
    }
  }

  get status(): Pick<Status, 'arbiter' | 'record'> {
    const { name } = this.#arbiter ?? {}
    const seen = { isReachable: this.#isReachable, isRecordLost: this.isRecordLost }
    const { store } = this.#assembly
    return {
      arbiter: name === undefined ? undefined : { name, ...seen },
      record: store && { path: store.path, isFailing: store.isFailing },
    }
  }

  /** Reads what was kept. The arbiter is not waited for: it may be out of reach. */
  async open(): Promise<void> {
    const { pair, member, secrets, arbiter, folder } = this.#config
    const { fault } = this.#owner
    if (folder !== undefined) {
      await this.#own(folder)
      const place = { files: systemFiles, clock: systemClock, folder, pair, member }
      this.#assembly.store = await RecordStore.open({ ...place, failed: fault })
    }
    const owner = { pair, member, secrets, clock: systemClock, random: Math.random }
    this.#arbiter = await openArbiter(arbiter, owner)
    if (this.#arbiter === undefined) return
    const reach = (sight: Extract<ArbiterNotice, { kind: 'reach' }>) => this.#reach(sight)
    const claimed = (error?: unknown) => this.#writeCheck?.claimed(error)
    const { post } = this.#assembly
    this.#claims = this.#assembly.attachArbiter({ arbiter: this.#arbiter, post, reach, claimed })
  }

  /** Starts the background checks of the arbiter. */
  begin(): void {
    const arbiter = this.#arbiter
    const known = () => this.#keptEpoch
    const found = (isLost: boolean) => this.#noteLoss('audit', isLost)
    this.#audit = arbiter && new RecordAudit({ arbiter, clock: systemClock, known, found })
    this.#writeCheck = arbiter && new WriteCheck(arbiter, systemClock)
  }

  /** The rules have come to `state`. */
  note(state: State): void {
    this.#keptEpoch = Math.max(this.#keptEpoch, keptRecord(state)?.epoch ?? 0)
    this.#noteLoss('rules', state.kept === 'lost')
    for (const changed of this.#watchers) changed()
  }

  /** Calls `changed` whenever the rules come to another state. Returns what ends it. */
  watch(changed: () => void): () => void {
    this.#watchers.add(changed)
    return () => this.#watchers.delete(changed)
  }

  /** Idempotent. */
  async close(): Promise<void> {
    this.#claims?.close()
    this.#audit?.close()
    this.#writeCheck?.close()
    await this.#arbiter?.close()
    await this.#assembly.store?.close()
  }

  async #own(folder: string): Promise<void> {
    await ownFolder(folder).catch((cause: unknown) => {
      const { message } = asPairError(cause, 'ERR_HOTPAIR_FOLDER')
      const text = `the folder ${folder} cannot be used: ${message}`
      throw new PairError('ERR_HOTPAIR_FOLDER', text, { cause })
    })
  }

  /** Says what the user has to put right, once, whoever finds it first. */
  #noteLoss(finder: 'rules' | 'audit', isLost: boolean): void {
    const isNews = isLost && !this.isRecordLost
    this.#lostBy[finder] = isLost
    if (!isNews) return
    const message = `the arbiter ${this.#arbiter?.name} keeps less than it did (reign ${this.#keptEpoch}): it has lost what was entrusted to it. A whole pair works on, and no member gets a right from it any more: bring the record back, or start the standby anew and force the primary. Where a member has died and the other one waits, force that one`
    this.#owner.fault(new PairError('ERR_HOTPAIR_ARBITER_RECORD', message))
  }

  #reach({ isReachable, error }: Extract<ArbiterNotice, { kind: 'reach' }>): void {
    this.#isReachable = isReachable
    this.#whyUnreachable = error?.message
    this.#owner.emit({ type: 'arbiter', isReachable, reason: error?.message })
  }
}
