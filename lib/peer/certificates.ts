/**
 * Holds this member's certificate, reloads it without a restart and warns before it expires.
 *
 * Certificates are checked only when a connection is made, and a link may stay up for months. An
 * expired certificate would otherwise be noticed only when the link has to reconnect, so the files
 * are polled continuously. Invalid files never replace valid credentials, and a link that is up is
 * never closed from here.
 */

import { stat } from 'node:fs/promises'
import { PairError, reasonOf } from '../api/errors.js'
import type { CertificateStatus } from '../api/status.js'
import {
  type CertificateConfig,
  type CertificatePaths,
  readCredentialFiles,
} from '../config/certificate.js'
import {
  buildCredentials,
  type Credentials,
  type CredentialValidity,
} from '../config/credentials.js'
import { maxFileBytes, readOptionFileAsync } from '../config/files.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { elapsed, type Instant, type MemberId, millis } from '../util/branded.js'
import type { ExpectedPeer } from './verify-certificate.js'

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

export interface CertificatesOptions {
  /** The peer, whose certificate is expected. */
  readonly peer: MemberId
  readonly clock: ClockPort
  /** This member's certificate cannot be reloaded, is not valid now, or expires soon. */
  readonly onFault: (error: PairError) => void
}

type Contents = Readonly<Record<keyof CertificatePaths, Buffer>>

/** This member's credentials, and the identity that it expects of the peer. */
export class Certificates {
  readonly expected: ExpectedPeer
  /** Whether a peer without a certificate is refused. */
  readonly isRequired: boolean
  readonly #choice: CertificateConfig
  readonly #options: CertificatesOptions
  #current: Credentials
  // File metadata at the last reload.
  #fingerprint = ''
  #failure: { readonly reason: string; readonly since: Instant; isReported: boolean } | undefined
  #lastWarning = ''
  #onRenewed: () => void = () => {}
  #timer: Timer | undefined
  #isClosed = false

  constructor(choice: CertificateConfig, options: CertificatesOptions) {
    this.expected = { member: options.peer, names: choice.names.peer }
    this.isRequired = choice.isRequired
    this.#choice = choice
    this.#options = options
    this.#current = choice.initialCredentials
  }

  /** The credentials for new connections. */
  get current(): Credentials {
    return this.#current
  }

  get status(): CertificateStatus {
    const validUntil = Math.min(...this.#current.validities.map(({ until }) => until))
    return { path: this.#choice.paths.cert, validUntil, isFailing: this.#failure !== undefined }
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
    const { paths } = this.#choice
    const fingerprint = await fingerprintOf(paths)
    if (fingerprint !== this.#fingerprint) await this.#reload(fingerprint)
    if (this.#isClosed) return
    this.#reportFailure()
    this.#reportValidity()
  }

  async #reload(fingerprint: string): Promise<void> {
    this.#fingerprint = fingerprint
    const { paths, names } = this.#choice
    try {
      const contents = await readContents(paths)
      this.#current = buildCredentials(
        readCredentialFiles(paths, (name) => contents[name]),
        names.self,
      )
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
    const now = this.#options.clock.wall()
    const terms = [...this.#current.validities].sort((one, other) => one.until - other.until)
    const message = terms
      .map((term) => validityWarning(term, now))
      .find((each) => each !== undefined)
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
): string | undefined {
  const end = new Date(until).toISOString()
  if (now < from) {
    const begin = new Date(from).toISOString()
    return `${label} is not valid before ${begin}: the data link cannot connect until then`
  }
  if (now >= until) {
    return `${label} expired at ${end}: the data link cannot connect until it is renewed`
  }
  if (until - now >= Math.min(maxWarningMs, (until - from) * warningFraction)) return undefined
  return `${label} expires at ${end}: renew it, or the data link cannot connect after that`
}

// Changes whenever a file is written, replaced, removed or restored.
async function fingerprintOf(paths: CertificatePaths): Promise<string> {
  const parts = Object.values(paths).map(async (path) => {
    if (path === undefined) return ''
    try {
      const { ino, size, mtimeMs, ctimeMs } = await stat(path)
      return `${ino} ${size} ${mtimeMs} ${ctimeMs}`
    } catch (error) {
      return reasonOf(error)
    }
  })
  return (await Promise.all(parts)).join('\n')
}

async function readContents({ cert, key, ca, crl }: CertificatePaths): Promise<Contents> {
  const read = (name: keyof CertificatePaths, path: string): Promise<Buffer> =>
    readOptionFileAsync(`certificate.${name}`, path, maxFileBytes.pem)
  return {
    cert: await read('cert', cert),
    key: await read('key', key),
    ca: await read('ca', ca),
    crl: crl === undefined ? Buffer.alloc(0) : await read('crl', crl),
  }
}
