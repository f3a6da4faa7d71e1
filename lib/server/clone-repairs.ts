/**
 * Carries what `v8.serialize` loses: null prototypes, and the `cause` of errors, which Node.js 20
 * writes in an order that later versions cannot read.
 *
 * The lists are serialized together with the state, so their entries are the state's own objects.
 */

export interface Repairs {
  /** Objects with a null prototype. */
  readonly dictionaries: readonly object[]
  readonly causes: readonly (readonly [error: object, cause: unknown])[]
}

/** Runs `serialize` while the errors have no `cause`. */
export function withoutCauses<Result>({ causes }: Repairs, serialize: () => Result): Result {
  for (const [error] of causes) Reflect.deleteProperty(error, 'cause')
  try {
    return serialize()
  } finally {
    repair({ dictionaries: [], causes })
  }
}

export function repair({ dictionaries, causes }: Repairs): void {
  for (const dictionary of dictionaries) Reflect.setPrototypeOf(dictionary, null)
  for (const [error, value] of causes) {
    Reflect.defineProperty(error, 'cause', { value, writable: true, configurable: true })
  }
}
