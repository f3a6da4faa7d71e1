/** Archives the terms of one member. A former primary finishes its term beside its successor. */

import type { ArchiveCheck, ArchiverPort, ArchiverReport, TermFiles } from '../../ports/archive.js'
import { ArchiveIdentity } from './identity.js'
import { type ArchiverParts, TermSource } from './source.js'
import { Tasks } from './tasks.js'
import { TermWriter } from './term.js'

/** Each may keep a removed snapshot on the disk while the store is down. */
const maxTerms = 2
const writeCheckEveryMs = 3_600_000

export class Archiver implements ArchiverPort {
  readonly #parts: ArchiverParts
  readonly #onReport: (report: ArchiverReport) => void
  readonly #tasks: Tasks
  readonly #identity: ArchiveIdentity
  #isCheckDue = false
  #terms: TermWriter[] = []
  #latest: TermWriter | undefined
  #doneUpdateNo = 0
  #isClosed = false

  constructor(parts: ArchiverParts, onReport: (report: ArchiverReport) => void) {
    this.#parts = parts
    this.#onReport = onReport
    this.#tasks = new Tasks(parts.clock, this.#report)
    this.#identity = new ArchiveIdentity(parts, (isOther) => {
      if (isOther) for (const term of this.#terms) term.inspectSoon()
      this.#report()
    })
    this.#keepChecking().catch(() => {})
  }

  check(request: ArchiveCheck): void {
    this.#identity.request = request
    this.#isCheckDue = true
    this.#tasks.wake()
  }

  /** This shows missing permissions on a standby before it needs them. Rejects when it is closed. */
  async #keepChecking(): Promise<never> {
    const { clock } = this.#parts
    for (let writeAt: number = clock.now(); ;) {
      const purpose = clock.now() >= writeAt ? 'write' : 'read'
      this.#isCheckDue = false
      await this.#tasks.retry(() => this.#identity.check(purpose))
      if (purpose === 'write') writeAt = clock.now() + writeCheckEveryMs
      if (!this.#isCheckDue) await this.#tasks.untilWoken(writeAt - clock.now())
    }
  }

  update(files: TermFiles): void {
    if (this.#isClosed) return
    const source = this.#latest?.source
    if (source?.latest.termNo === files.termNo) return source.update(files)
    const term = new TermWriter(new TermSource(this.#parts, files, this.#report), this.#identity)
    const end = () => {
      term.source.close()
      this.#terms = this.#terms.filter((each) => each !== term)
      this.#report()
    }
    this.#latest = term
    this.#terms.push(term)
    for (const dropped of this.#terms.splice(0, this.#terms.length - maxTerms))
      dropped.source.close()
    term.run().then(end, end)
  }

  releaseFiles(): void {
    for (const { source } of this.#terms) source.files.hold([])
  }

  close(): void {
    this.#isClosed = true
    this.#tasks.cancel()
    for (const { source } of this.#terms) source.close()
  }

  readonly #report = (): void => {
    if (this.#isClosed) return
    const [terms, latest] = [this.#terms, this.#latest]
    if (latest && terms.every(({ isDone }) => isDone))
      this.#doneUpdateNo = latest.source.latest.updateNo
    const failures = [this.#tasks.failure, ...terms.map(({ source }) => source.tasks.failure)]
    const failure = failures.find((each) => each !== undefined)
    const [progress, { findings }] = [latest?.progress, this.#identity]
    this.#onReport({ doneUpdateNo: this.#doneUpdateNo, failure, progress, findings })
  }
}
