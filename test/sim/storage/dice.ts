/** Random choices from one seeded stream. */
export class Dice {
  readonly #random: () => number

  constructor(random: () => number) {
    this.#random = random
  }

  oneOf<Value>(...values: readonly Value[]): Value {
    return values[Math.floor(this.#random() * values.length)]
  }

  /** A duration up to one of `limits`. */
  upTo(...limits: readonly number[]): number {
    return this.oneOf(...limits) * this.#random()
  }
}
