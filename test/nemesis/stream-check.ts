/**
 * Compares the delivered stream with the oracle's, one output at a time and in bounded memory, so
 * that a run can be of any length.
 *
 * It sees only numbers and bytes, not members, epochs or faults. Number n is the oracle's n-th
 * output.
 */

/** What is wrong with an output, and which one. */
export interface Flaw {
  readonly kind: 'lost' | 'duplicated' | 'reordered' | 'differs'
  readonly number: number
}

/** Maximum missing outputs whose bytes are kept in case they arrive late. */
const maxMissing = 10_000

export class StreamCheck {
  readonly flaws: Flaw[] = []
  /** The number of distinct outputs received. */
  count = 0
  readonly #expected: Iterator<string>
  readonly #missing = new Map<number, string>()
  #highest = 0

  constructor(expected: Iterator<string>) {
    this.#expected = expected
  }

  /** Checks the next delivered output. */
  take(number: number, data: string): void {
    if (number > this.#highest) this.#advance(number, data)
    else if (this.#missing.has(number)) this.#takeLate(number, data)
    else this.flaws.push({ kind: 'duplicated', number })
  }

  /** Ends the stream. Outputs that have not arrived count as lost. */
  finish(): void {
    for (const number of this.#missing.keys()) this.flaws.push({ kind: 'lost', number })
    this.#missing.clear()
    for (let next = this.#next(); next !== undefined; next = this.#next()) {
      this.#highest++
      this.flaws.push({ kind: 'lost', number: this.#highest })
    }
  }

  countOf(kind: Flaw['kind']): number {
    return this.flaws.filter((flaw) => flaw.kind === kind).length
  }

  #advance(number: number, data: string): void {
    while (this.#highest < number - 1) {
      const skipped = this.#next()
      this.#highest++
      if (skipped === undefined || this.#missing.size >= maxMissing) {
        this.flaws.push({ kind: 'lost', number: this.#highest })
      } else this.#missing.set(this.#highest, skipped)
    }
    this.#highest = number
    this.#compare(number, this.#next(), data)
  }

  #takeLate(number: number, data: string): void {
    this.flaws.push({ kind: 'reordered', number })
    this.#compare(number, this.#missing.get(number), data)
    this.#missing.delete(number)
  }

  #compare(number: number, expected: string | undefined, data: string): void {
    this.count++
    if (data !== expected) this.flaws.push({ kind: 'differs', number })
  }

  #next(): string | undefined {
    const { value, done } = this.#expected.next()
    return done === true ? undefined : value
  }
}
