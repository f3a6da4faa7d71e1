/** Compares this member's program with the one that wrote a file of its storage. */

import { PairError } from '../../api/errors.js'
import { otherFingerprint } from '../../api/fingerprint.js'
import {
  codeKey,
  hasTables,
  leastHandlerRulesOf,
  quote,
  type Settings,
  versionKeys,
} from '../../wire/settings.js'
import type { OtherProgram } from '../machine/state-machine.js'

export class StoredVersion {
  /** Whether the current file has the digests of its results. Release 0.2.0 wrote none. */
  hasResults: boolean
  /** The fingerprint of the service that wrote it, if that is not this member's. */
  otherCode: string | undefined
  /** See `Replica.leastHandlerRules`. */
  leastHandlerRules = 1
  readonly #own: Settings
  /** Those of the current file, until its frames are accepted. */
  #written: Settings

  constructor(own: Settings, logsResults: boolean) {
    this.#own = own
    this.#written = own
    this.hasResults = logsResults
  }

  /** Throws `ERR_HOTPAIR_STORAGE_VERSION` for a kind of state that this member cannot read. */
  beginFile(settings: Settings): void {
    const own = this.#own
    // Whichever code has written the frames of tables, they apply in the same way.
    const isNeutral = hasTables(own) && hasTables(settings)
    this.#written = isNeutral ? own : settings
    if (isNeutral) return
    this.leastHandlerRules = leastHandlerRulesOf(settings)
    this.hasResults = settings[codeKey] !== undefined
    this.otherCode = otherFingerprint(own, settings)
    const { state = 'plain' } = settings
    if (state === (own['state'] ?? 'plain') || (hasTables(own) && state === 'plain')) return
    const kind = state.startsWith('tables')
      ? 'tables that this code cannot read'
      : 'another layout of the shared state'
    throw versionError(`has ${kind}; start the version that wrote it`)
  }

  /** The current file is that of a service with `init`, and this one has tables. */
  get #movesToTables(): boolean {
    return hasTables(this.#own) && !hasTables(this.#written)
  }

  /** The application's version that wrote the current file, if its state needs a migration. */
  get #otherVersion(): string | undefined {
    const { appVersion = '' } = this.#written
    const isSame = appVersion === (this.#own['appVersion'] ?? '')
    return isSame && !this.#movesToTables ? undefined : appVersion
  }

  /** What its snapshot must be migrated from or checked against. */
  get program(): OtherProgram {
    return { version: this.#otherVersion, code: this.otherCode }
  }

  /** Another version of Node.js may compute other results too, but that is no reason to refuse. */
  get mayDiffer(): boolean {
    if (this.otherCode !== undefined || this.#movesToTables) return true
    return versionKeys.some((key) => this.#written[key] !== this.#own[key])
  }

  /**
   * Call before each frame. Returns `mayDiffer` for the first of a file, or throws
   * `ERR_HOTPAIR_STORAGE_VERSION` if its `appVersion` is another and that is not allowed.
   */
  acceptFrame(allowsOtherVersion: boolean): boolean {
    if (this.#written === this.#own) return false
    const other = this.#otherVersion
    if (other !== undefined && !allowsOtherVersion) {
      const remedy =
        'start that version once and close it cleanly, which leaves a snapshot to migrate'
      throw versionError(`has frames that appVersion ${quote(other)} processed; ${remedy}`)
    }
    const { mayDiffer } = this
    this.#written = this.#own
    return mayDiffer
  }
}

function versionError(problem: string): PairError {
  return new PairError('ERR_HOTPAIR_STORAGE_VERSION', `the stored state ${problem}`)
}
