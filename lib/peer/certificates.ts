/**
 * The certificate that this member shows, renewed without a restart and missed before it ends; and
 * which one it expects.
 *
 * A link may stand for months, and only the next one asks for certificates: on the day on which a
 * cable is pulled it is too late to learn that one has ended. So the files are looked at all the
 * time, and not when they are needed. New ones that are no good never take the place of good ones.
 * It judges nobody else, and ends no link.
 */

import { stat } from 'node:fs/promises'
import { PairError, reasonOf } from '../api/errors.js'
import type { CertificateStatus } from '../api/status.js'
import { type CertificateChoice, type CertificatePaths, filesOf } from '../config/certificate.js'
import { type Credentials, credentialsOf, type Term } from '../config/credentials.js'
import { fileOfAsync, maxFileBytes } from '../config/files.js'
import type { ClockPort, Timer } from '../ports/clock.js'
import { elapsed, type Instant, type MemberId, millis } from '../util/branded.js'
import type { Expected } from './verify-certificate.js'

/**
 * Between two looks: as long as a member that was refused waits before it dials again. Each costs
 * four questions to the file system, beside the event loop.
 */
const lookMs = millis(5_000)

/**
 * Files are copied one after the other, by hand too: a key without its certificate is told of when
 * it has stayed alone for so long.
 */
const copyingMs = 60_000

/**
 * From when on an end is told of: 30 days before, or at four fifths of the way. Who renews by
 * itself does it at two thirds; a year's certificate leaves a month for people and their forms.
 */
const mostNoticeMs = 30 * 86_400_000
const leastPart = 1 / 5

export interface CertificatesOptions {
  /** The member that is expected at the other end. */
  readonly other: MemberId
  readonly clock: ClockPort
  /** Something is wrong with the own certificate, or will be. */
  readonly onFault: (error: PairError) => void
}

type Contents = Readonly<Record<keyof CertificatePaths, Buffer>>

/** Certificates as one member sees them. */
export class Certificates {
  readonly expected: Expected
  /** A member without one is not let in. */
  readonly isRequired: boolean
  readonly #choice: CertificateChoice
  readonly #options: CertificatesOptions
  #current: Credentials
  // How the files looked when they were read last.
  #seen = ''
  #broken: { readonly why: string; readonly since: Instant; isTold: boolean } | undefined
  // What was told last of the end of `#current`.
  #told = ''
  #renewed: () => void = () => {}
  #timer: Timer | undefined
  #isClosed = false

  constructor(choice: CertificateChoice, options: CertificatesOptions) {
    this.expected = { member: options.other, names: choice.names.peer }
    this.isRequired = choice.isRequired
    this.#choice = choice
    this.#options = options
    this.#current = choice.first
  }

  /** What this member shows from now on. */
  get current(): Credentials {
    return this.#current
  }

  get status(): CertificateStatus {
    const validUntil = Math.min(...this.#current.terms.map(({ until }) => until))
    return { path: this.#choice.paths.cert, validUntil, isFailing: this.#broken !== undefined }
  }

  /** Looks from now on. `renewed`: what is shown is another one. */
  open(renewed: () => void): void {
    this.#renewed = renewed
    this.#lookLater()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.clear()
  }

  #lookLater(): void {
    this.#timer = this.#options.clock.setTimer(lookMs, () => {
      // A file system that stands still keeps one thread of the pool, and the next look away.
      void this.#look().then(() => {
        if (!this.#isClosed) this.#lookLater()
      })
    })
  }

  // Never rejects.
  async #look(): Promise<void> {
    const { paths } = this.#choice
    const seen = await appearanceOf(paths)
    if (seen !== this.#seen) await this.#take(seen)
    if (this.#isClosed) return
    this.#tellBroken()
    this.#tellTerm()
  }

  async #take(seen: string): Promise<void> {
    this.#seen = seen
    const { paths, names } = this.#choice
    try {
      const contents = await contentsOf(paths)
      this.#current = credentialsOf(
        filesOf(paths, (name) => contents[name]),
        names.self,
      )
      this.#broken = undefined
      if (!this.#isClosed) this.#renewed()
    } catch (error) {
      const since = this.#broken?.since ?? this.#options.clock.now()
      this.#broken = { why: reasonOf(error), since, isTold: this.#broken?.isTold ?? false }
    }
  }

  #tellBroken(): void {
    const broken = this.#broken
    if (broken === undefined || broken.isTold) return
    if (elapsed(broken.since, this.#options.clock.now()) < copyingMs) return
    broken.isTold = true
    this.#tell(`the certificate was changed, and the former one stays in use: ${broken.why}`)
  }

  #tellTerm(): void {
    const now = this.#options.clock.wall()
    const terms = [...this.#current.terms].sort((one, other) => one.until - other.until)
    const sentence = terms.map((term) => sentenceOf(term, now)).find((each) => each !== undefined)
    if (sentence === undefined || sentence === this.#told) return
    this.#told = sentence
    this.#tell(sentence)
  }

  #tell(sentence: string): void {
    this.#options.onFault(new PairError('ERR_HOTPAIR_CERTIFICATE', sentence))
  }
}

/** What is to be told of `term` as of `now`, if anything. */
function sentenceOf({ what, from, until }: Term, now: number): string | undefined {
  const end = new Date(until).toISOString()
  if (now < from) {
    const begin = new Date(from).toISOString()
    return `${what} does not hold before ${begin}: no data link comes up until then`
  }
  if (now >= until) {
    return `${what} has ended at ${end}: no data link comes up before it is renewed`
  }
  if (until - now >= Math.min(mostNoticeMs, (until - from) * leastPart)) return undefined
  return `${what} ends at ${end}: renew it, or no data link comes up after that`
}

// Changes with each file that is written, replaced, or there again.
async function appearanceOf(paths: CertificatePaths): Promise<string> {
  const looks = Object.values(paths).map(async (path) => {
    if (path === undefined) return ''
    try {
      const { ino, size, mtimeMs, ctimeMs } = await stat(path)
      return `${ino} ${size} ${mtimeMs} ${ctimeMs}`
    } catch (error) {
      return reasonOf(error)
    }
  })
  return (await Promise.all(looks)).join('\n')
}

async function contentsOf({ cert, key, ca, crl }: CertificatePaths): Promise<Contents> {
  const read = (name: keyof CertificatePaths, path: string): Promise<Buffer> =>
    fileOfAsync(`certificate.${name}`, path, maxFileBytes.pem)
  return {
    cert: await read('cert', cert),
    key: await read('key', key),
    ca: await read('ca', ca),
    crl: crl === undefined ? Buffer.alloc(0) : await read('crl', crl),
  }
}
