/** Archives the terms of one member. A former primary finishes its term beside its successor. */

import type { ArchiverPort, ArchiverReport, TermFiles } from '../../ports/archive.js'
import { claimArchive } from '../format.js'
import { type ArchiverParts, TermSource } from './source.js'
import { Tasks } from './tasks.js'
import { TermWriter } from './term.js'

/** Each may keep a removed snapshot on the disk while the store is down. */
const maxTerms = 2

export class Archiver implements ArchiverPort {
  readonly #parts: ArchiverParts
  readonly #onReport: (report: ArchiverReport) => void
  readonly #tasks: Tasks
  #terms: TermWriter[] = []
  #latest: TermWriter | undefined
  #doneUpdateNo = 0
  #isClosed = false

  constructor(parts: ArchiverParts, onReport: (report: ArchiverReport) => void) {
    this.#parts = parts
    this.#onReport = onReport
    this.#tasks = new Tasks(parts.clock, this.#report)
    // This shows wrong credentials on a standby before it needs them.
    this.#tasks.retry(() => claimArchive(parts.store, parts.head.pair)).then(this.#report, () => {})
  }

  update(files: TermFiles): void {
    if (this.#isClosed) return
    const source = this.#latest?.source
    if (source?.latest.termNo === files.termNo) return source.update(files)
    const term = new TermWriter(new TermSource(this.#parts, files, this.#report))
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
    this.#onReport({ doneUpdateNo: this.#doneUpdateNo, failure, progress: latest?.progress })
  }
}
