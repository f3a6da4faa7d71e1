/** Compares this member's program with the one in the peer's most recent handshake. */

import { PairError } from '../../api/errors.js'
import { otherFingerprint } from '../../api/fingerprint.js'
import type { PeerHello } from '../../ports/peer.js'
import { type Capability, supports } from '../../wire/capabilities.js'
import {
  canMigrate,
  codeKey,
  continuesIfResultsDiffer,
  hasTables,
  hasTwoCopies,
  isObserver,
  type Settings,
  versionKeys,
} from '../../wire/settings.js'
import type { OtherProgram } from '../machine/state-machine.js'
import {
  expectsEqualState,
  type VerificationMode,
  type VerificationPolicy,
} from '../verification/policy.js'

export class VersionComparison {
  /** The peer's versions that differ from the local ones; undefined if none does. */
  differences: Settings | undefined
  policy: VerificationPolicy = { mode: 'state-only', handover: 'drained' }
  /** The peer's `Program.names`. Known only if its code differs, or it has tables. */
  peerNames: ReadonlySet<string> | undefined
  readonly #local: Settings
  readonly #canMigrate: boolean
  #peer: PeerHello | undefined
  #incomingNames: string[] = []

  /** A version that is missing from `local` is not compared. */
  constructor(local: Settings, hasMigrate = false) {
    this.#local = local
    this.#canMigrate = hasMigrate
  }

  setPeer(hello: PeerHello): void {
    if (hello.incarnation !== this.#peer?.incarnation) this.peerNames = undefined
    this.#peer = hello
    this.#incomingNames = []
    const keys: string[] = versionKeys.filter((key) => this.#differs(key))
    const code = codeKey in this.#local ? otherFingerprint(this.#local, hello.settings) : undefined
    if (code !== undefined) keys.push(codeKey)
    // The determinism guard's exceptions are part of the results.
    const traps = [this.#local['trap'], hello.settings['trap']]
    if (this.#differs('trap') && traps.includes('throw')) keys.push('trap')
    const entries = keys.map((key) => [key, key === codeKey ? code : hello.settings[key]])
    this.differences = keys.length === 0 ? undefined : Object.fromEntries(entries)
    this.policy = this.#choosePolicy(hello)
  }

  addPeerNames(names: readonly string[], isLast: boolean): void {
    this.#incomingNames.push(...names)
    if (isLast) this.peerNames = new Set(this.#incomingNames.splice(0))
  }

  #differs(key: string): boolean {
    const [local, peer] = [this.#local[key], this.#peer?.settings[key]]
    return local !== undefined && peer !== undefined && local !== peer
  }

  #choosePolicy(peer: PeerHello): VerificationPolicy {
    const areServices = codeKey in this.#local && codeKey in peer.settings
    const mode = this.#chooseMode(peer, areServices)
    if (!areServices || mode === 'outputs-may-differ') return { mode, handover: 'drained' }
    return { mode, handover: supports(peer, 'verification') ? 'verified' : 'unverified' }
  }

  #chooseMode(peer: PeerHello, areServices: boolean): VerificationMode {
    const canVerify = supports(peer, 'verification')
    if (hasTables(this.#local) !== hasTables(peer.settings)) return 'transfer-only'
    if (this.differences === undefined || hasTables(this.#local))
      return areServices && canVerify ? 'results-after-ack' : 'state-only'
    if (!supports(peer, 'results')) return 'outputs-may-differ'
    const mayDiffer = canVerify && [{ settings: this.#local }, peer].some(continuesIfResultsDiffer)
    if (areServices && !mayDiffer) return 'results-before-ack'
    const isUpgrade = versionKeys.some((key) => this.#differs(key))
    return isUpgrade && (this.#canMigrate || canMigrate(peer))
      ? 'outputs-may-differ'
      : 'results-before-ack'
  }

  /** On the most recent link. */
  peerSupports(capability: Capability): boolean {
    return supports(this.#peer, capability)
  }

  /** The most recent peer cannot process announcements. False before the first link. */
  get hasOlderPeer(): boolean {
    return this.#peer !== undefined && !this.peerSupports('announcements')
  }

  /** The newest version of a service's rules that the most recent peer knows. */
  get peerRules(): number {
    if (this.#peer === undefined || this.peerSupports('rulesV3')) return 3
    return this.hasOlderPeer ? 1 : 2
  }

  get hasPeerTwoCopies(): boolean {
    return this.#peer !== undefined && hasTwoCopies(this.#peer)
  }

  get hasPeerStorage(): boolean {
    return this.#peer?.settings['storage'] !== undefined
  }

  /** As primary, the peer accepts a frame only once its own disk has it, and says when that is. */
  get reportsDurableFrames(): boolean {
    return this.#peer?.settings['storage'] === 'always'
  }

  get isPeerObserver(): boolean {
    return this.#peer !== undefined && isObserver(this.#peer)
  }

  /** An observer never becomes primary. */
  get hasObserver(): boolean {
    return this.isPeerObserver || isObserver({ settings: this.#local })
  }

  /** What a snapshot of the peer must be migrated from or checked against. */
  get peerProgram(): OtherProgram {
    if (this.policy.mode === 'transfer-only')
      return { version: this.#peer?.settings['appVersion'] ?? '' }
    if (expectsEqualState(this.policy.mode)) return { version: undefined, code: undefined }
    return { version: this.differences?.['appVersion'], code: this.differences?.[codeKey] }
  }

  /** Whether this member can use the peer's state, as far as the versions show. */
  get canTakeState(): boolean {
    if (this.policy.mode === 'transfer-only') return hasTables(this.#local)
    return this.peerProgram.version === undefined || this.#canMigrate
  }

  /** Why the peer cannot use this member's state; undefined if it can. */
  get migrationError(): PairError | undefined {
    if (this.policy.mode === 'transfer-only' && hasTables(this.#local)) {
      const text = 'the state has moved into tables, so the peer needs the code with tables too'
      return new PairError('ERR_HOTPAIR_MIGRATE', text)
    }
    const { version } = this.peerProgram
    if (version === undefined || this.#peer === undefined) return undefined
    if (canMigrate(this.#peer)) return undefined
    const local = JSON.stringify(this.#local['appVersion'])
    const text =
      `the peer runs version ${JSON.stringify(version)} without app.migrate, ` +
      `so it cannot use the state of version ${local}; give it a migrate function for that version`
    return new PairError('ERR_HOTPAIR_MIGRATE', text)
  }
}
