/** The types of a service's `classes` (docs/OBJECTS.md#classes). */

/** A class, even one with a private constructor. */
export interface ClassOf<Instance> extends NewableFunction {
  readonly prototype: Instance
}

/** Declares a class whose data is not just its public fields. Both functions must be deterministic. */
// biome-ignore lint/suspicious/noExplicitAny: `decode` then needs no annotation.
export interface EncodedClass<Instance = any, Data = any> {
  readonly type: ClassOf<Instance>
  /** Returns all data of the instance, which may hold other instances. */
  encode(instance: Instance): Data
  decode(data: Data): Instance
}

/** The key is the name under which the instances are stored. */
export type ClassDeclarations = Readonly<Record<string, ClassOf<unknown> | EncodedClass>>

/** Types the parameter of each `encode`. `Types` has the `type` of each declaration. */
export type InferredClasses<Types> = {
  readonly [Name in keyof Types]:
    | ClassOf<unknown>
    | ({ readonly type: Types[Name] } & Omit<EncodedClass<InstanceOf<Types[Name]>>, 'type'>)
}

type InstanceOf<Type> = Type extends { readonly prototype: infer Instance }
  ? unknown extends Instance
    ? Type extends new (
        ...args: never
      ) => infer Made
      ? Made
      : Instance
    : Instance
  : never

/** A spread service has the type of any `classes`, whether it has some or not. */
export type HasClasses<Classes> = unknown extends Classes
  ? false
  : string extends keyof Classes
    ? false
    : true

type DataOf<Value, Declaration> = Declaration extends {
  readonly type: infer Type
  encode(instance: never): infer Data
}
  ? Value extends InstanceOf<Type>
    ? Data
    : never
  : never

type Unchanged = string | number | boolean | bigint | null | undefined | Date | Uint8Array

/** What a client gets for `Value`. The compiler cannot tell a getter, which is not sent, from a field. */
export type Received<Value, Classes> = unknown extends Value
  ? Value
  : Value extends Unchanged
    ? Value
    : Value extends { toJSON(): infer Json }
      ? Received<Json, Classes>
      : [DataOf<Value, Classes[keyof Classes]>] extends [never]
        ? ReceivedContents<Value, Classes>
        : Received<DataOf<Value, Classes[keyof Classes]>, Classes>

type ReceivedContents<Value, Classes> =
  Value extends ReadonlyMap<infer Key, infer Item>
    ? Map<Received<Key, Classes>, Received<Item, Classes>>
    : Value extends ReadonlySet<infer Item>
      ? Set<Received<Item, Classes>>
      : Value extends readonly (infer Item)[]
        ? Item[] extends Value
          ? Received<Item, Classes>[]
          : { [Index in keyof Value]: Received<Value[Index], Classes> }
        : Value extends object
          ? {
              // Leaves out the methods.
              [Key in keyof Value as FieldKey<Key, Value[Key]>]: Received<Value[Key], Classes>
            }
          : Value

type FieldKey<Key, Value> = Value extends (...args: never) => unknown ? never : Key
