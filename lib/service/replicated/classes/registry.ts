/** The classes whose instances a service's state may hold (docs/OBJECTS.md#classes). */

export interface Converter {
  encode(instance: object): unknown
  decode(data: unknown): unknown
}

export interface RegisteredClass {
  /** The key in `classes`, which is stored with each instance. */
  readonly name: string
  readonly prototype: object
  /** Makes it an *encoded* class. An instance of any other is stored as its own properties. */
  readonly converter: Converter | undefined
}

export class ClassRegistry {
  readonly #byName: ReadonlyMap<unknown, RegisteredClass>
  readonly #byPrototype: ReadonlyMap<unknown, RegisteredClass>

  /** A class with several names is stored under the first. */
  constructor(classes: readonly RegisteredClass[]) {
    this.#byName = new Map(classes.map((each) => [each.name, each]))
    this.#byPrototype = new Map(classes.toReversed().map((each) => [each.prototype, each]))
  }

  named(name: unknown): RegisteredClass | undefined {
    return this.#byName.get(name)
  }

  /** A subclass does not match, because it would be restored as its base class. */
  classOf(object: object): RegisteredClass | undefined {
    return this.#byPrototype.get(Object.getPrototypeOf(object))
  }

  isEncoded(object: object): boolean {
    return this.classOf(object)?.converter !== undefined
  }
}

export const noClasses: ClassRegistry = new ClassRegistry([])
