/**
 * Reloads a certificate without a restart, and warns before it expires.
 *
 * Certificates are checked only when a connection is made, and a link may stay up for months. An
 * expired certificate would otherwise be noticed only when the link has to reconnect, so the files
 * are polled continuously. Invalid files never replace valid credentials, and a link that is up is
 * never closed from here.
 */

import { stat } from 'node:fs/promises'
import { PairError, reasonOf } from '../api/errors.js'
import type { CertificateStatus } from '../api/status.js'
import type { CredentialValidity } from '../config/credentials.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { elapsed, type Instant, millis } from '../util/branded.js'

/** Equal to the longest backoff after a refusal. A poll is up to four `stat` calls off the loop. */
const pollIntervalMs = millis(5_000)

/**
 * Files are replaced one at a time, possibly by hand, so a failed reload is reported only after it
 * has persisted this long.
 */
const reloadGraceMs = 60_000

/**
 * The expiry warning comes 30 days ahead or with a fifth of the lifetime left, whichever is later.
 * Automatic renewal usually happens with a third left, and a one-year certificate leaves a month
 * for manual renewal.
 */
const maxWarningMs = 30 * 86_400_000
const warningFraction = 1 / 5

export interface WatcherOptions {
  readonly clock: ClockPort
  /** The certificate cannot be reloaded, is not valid now, or expires soon. */
  readonly onFault: (error: PairError) => void
}

export interface CertificateSource<Loaded> {
  /** The certificate's place, for the status. */
  readonly path: string
  /** The files whose changes cause a reload. */
  readonly watched: readonly string[]
  /** Who cannot connect without a valid certificate. */
  readonly users: string
  readonly initial: Loaded
  load(): Promise<Loaded>
}

export class CertificateWatcher<
  Loaded extends { readonly validities: readonly CredentialValidity[] },
> {
  readonly #source: CertificateSource<Loaded>
  readonly #options: WatcherOptions
  #current: Loaded
  // File metadata at the last reload.
  #fingerprint = ''
  #failure: { readonly reason: string; readonly since: Instant; isReported: boolean } | undefined
  #lastWarning = ''
  #onRenewed: () => void = () => {}
  #timer: Timer | undefined
  #isClosed = false

  constructor(source: CertificateSource<Loaded>, options: WatcherOptions) {
    this.#source = source
    this.#options = options
    this.#current = source.initial
  }

  /** The credentials for new connections. */
  get current(): Loaded {
    return this.#current
  }

  get status(): CertificateStatus {
    const validUntil = Math.min(...this.#current.validities.map(({ until }) => until))
    return { path: this.#source.path, validUntil, isFailing: this.#failure !== undefined }
  }

  /** Set while a part of the credentials is not valid, or expires soon. */
  get warning(): string | undefined {
    const now = this.#options.clock.wall()
    return this.#current.validities
      .toSorted((one, other) => one.until - other.until)
      .map((term) => validityWarning(term, now, this.#source.users))
      .find((each) => each !== undefined)
  }

  /** Starts polling. `onRenewed` is called after each successful reload. */
  open(onRenewed: () => void): void {
    this.#onRenewed = onRenewed
    this.#schedulePoll()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.clear()
  }

  #schedulePoll(): void {
    this.#timer = this.#options.clock.setTimer(pollIntervalMs, () => {
      // Polls never overlap, so a stuck file system blocks only the current one.
      void this.#poll().then(() => {
        if (!this.#isClosed) this.#schedulePoll()
      })
    })
  }

  // Never rejects.
  async #poll(): Promise<void> {
    const fingerprint = await fingerprintOf(this.#source.watched)
    if (fingerprint !== this.#fingerprint) await this.#reload(fingerprint)
    if (this.#isClosed) return
    this.#reportFailure()
    this.#reportValidity()
  }

  async #reload(fingerprint: string): Promise<void> {
    this.#fingerprint = fingerprint
    try {
      this.#current = await this.#source.load()
      this.#failure = undefined
      if (!this.#isClosed) this.#onRenewed()
    } catch (error) {
      const since = this.#failure?.since ?? this.#options.clock.now()
      this.#failure = {
        reason: reasonOf(error),
        since,
        isReported: this.#failure?.isReported ?? false,
      }
    }
  }

  #reportFailure(): void {
    const failure = this.#failure
    if (failure === undefined || failure.isReported) return
    if (elapsed(failure.since, this.#options.clock.now()) < reloadGraceMs) return
    failure.isReported = true
    this.#report(
      `cannot reload the certificate, so the previous one stays in use: ${failure.reason}`,
    )
  }

  #reportValidity(): void {
    const message = this.warning
    if (message === undefined || message === this.#lastWarning) return
    this.#lastWarning = message
    this.#report(message)
  }

  #report(message: string): void {
    this.#options.onFault(new PairError('ERR_HOTPAIR_CERTIFICATE', message))
  }
}

/** The warning for a certificate or revocation list at wall-clock time `now`, if one is due. */
function validityWarning(
  { label, from, until }: CredentialValidity,
  now: number,
  users: string,
): string | undefined {
  const end = new Date(until).toISOString()
  if (now < from) {
    const begin = new Date(from).toISOString()
    return `${label} is not valid before ${begin}: ${users} cannot connect until then`
  }
  if (now >= until) {
    return `${label} expired at ${end}: ${users} cannot connect until it is renewed`
  }
  if (until - now >= Math.min(maxWarningMs, (until - from) * warningFraction)) return undefined
  return `${label} expires at ${end}: renew it, or ${users} cannot connect after that`
}

// Changes whenever a file is written, replaced, removed or restored.
async function fingerprintOf(paths: readonly string[]): Promise<string> {
  const parts = paths.map(async (path) => {
    try {
      const { ino, size, mtimeMs, ctimeMs } = await stat(path)
      return `${ino} ${size} ${mtimeMs} ${ctimeMs}`
    } catch (error) {
      return reasonOf(error)
    }
  })
  return (await Promise.all(parts)).join('\n')
}
