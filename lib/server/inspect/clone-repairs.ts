/**
 * Preserves what `v8.serialize` loses: null prototypes, `Object.freeze` and its relatives, and the
 * `cause` of errors, which Node.js 20 writes in an order that later versions cannot read.
 *
 * The lists are serialized together with the state, so their entries refer to the state's own
 * objects. Their keys are part of the snapshot format.
 */

/** Objects that are not extensible. `closed`: neither frozen nor sealed. */
export type LockedObjects = Readonly<Record<'frozen' | 'sealed' | 'closed', object[]>>

export interface Repairs {
  /** Objects with a null prototype. */
  readonly dictionaries: readonly object[]
  readonly causes: readonly (readonly [error: object, cause: unknown])[]
  readonly locked: LockedObjects
}

/** Runs `serialize` while the errors have no `cause`. */
export function withoutCauses<Result>({ causes }: Repairs, serialize: () => Result): Result {
  for (const [error] of causes) Reflect.deleteProperty(error, 'cause')
  try {
    return serialize()
  } finally {
    restoreCauses(causes)
  }
}

export function repair({ dictionaries, causes, locked }: Repairs): void {
  for (const dictionary of dictionaries) Reflect.setPrototypeOf(dictionary, null)
  restoreCauses(causes)
  for (const object of locked.frozen) Object.freeze(object)
  for (const object of locked.sealed) Object.seal(object)
  for (const object of locked.closed) Object.preventExtensions(object)
}

function restoreCauses(causes: Repairs['causes']): void {
  for (const [error, value] of causes) {
    Reflect.defineProperty(error, 'cause', { value, writable: true, configurable: true })
  }
}
