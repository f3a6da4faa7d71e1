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
  isObserver,
  type Settings,
  versionKeys,
} from '../../wire/settings.js'
import type { OtherProgram } from '../machine/state-machine.js'

/**
 * - `equal`: the members run the same program, or both have tables, so their states must be equal.
 * - `compared`: their states may differ, but the results of each frame must be equal.
 * - `mixed`: their outputs may differ too.
 */
export type ProgramMatch = 'equal' | 'compared' | 'mixed'

export class VersionComparison {
  /** The peer's versions that differ from the local ones; undefined if none does. */
  differences: Settings | undefined
  match: ProgramMatch = 'equal'
  /** Only one of the members has tables, so neither can process the other's frames. */
  hasOtherKind = false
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
    this.hasOtherKind = hasTables(this.#local) !== hasTables(hello.settings)
    if (this.hasOtherKind) this.match = 'compared'
    else this.match = keys.length === 0 || hasTables(this.#local) ? 'equal' : this.#matchOf(hello)
  }

  addPeerNames(names: readonly string[], isLast: boolean): void {
    this.#incomingNames.push(...names)
    if (isLast) this.peerNames = new Set(this.#incomingNames.splice(0))
  }

  #differs(key: string): boolean {
    const [local, peer] = [this.#local[key], this.#peer?.settings[key]]
    return local !== undefined && peer !== undefined && local !== peer
  }

  #matchOf(peer: PeerHello): ProgramMatch {
    if (!supports(peer, 'results')) return 'mixed'
    const isUpgrade = versionKeys.some((key) => this.#differs(key))
    const mayDiffer =
      supports(peer, 'verification') &&
      [{ settings: this.#local }, peer].some(continuesIfResultsDiffer)
    if (codeKey in this.#local && codeKey in peer.settings && !mayDiffer) return 'compared'
    return isUpgrade && (this.#canMigrate || canMigrate(peer)) ? 'mixed' : 'compared'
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

  /** Whether a switchover may pass on outputs that have not started: both members run a service. */
  get passesOutputs(): boolean {
    return (
      codeKey in this.#local &&
      this.#peer?.settings[codeKey] !== undefined &&
      this.match !== 'mixed'
    )
  }

  /** Whether the primary can have its follower confirm results and state (docs/PROTOCOL.md#29). */
  get isVerifiable(): boolean {
    return this.peerSupports('verification') && this.passesOutputs
  }

  /** Whether results are compared although the programs are equal. No commit waits for that. */
  get isMonitored(): boolean {
    return this.match === 'equal' && this.isVerifiable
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
    if (this.hasOtherKind) return { version: this.#peer?.settings['appVersion'] ?? '' }
    if (this.match === 'equal') return { version: undefined, code: undefined }
    return { version: this.differences?.['appVersion'], code: this.differences?.[codeKey] }
  }

  /** Whether this member can use the peer's state, as far as the versions show. */
  get canTakeState(): boolean {
    if (this.hasOtherKind) return hasTables(this.#local)
    return this.peerProgram.version === undefined || this.#canMigrate
  }

  /** Why the peer cannot use this member's state; undefined if it can. */
  get migrationError(): PairError | undefined {
    if (this.hasOtherKind && hasTables(this.#local)) {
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
