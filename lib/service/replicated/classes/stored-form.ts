/**
 * The *stored form* of a value with instances, which is plain data:
 *
 *     { $class: 'Account', id: 7 }            an instance with its own properties
 *     { $class: 'Decimal', $value: '1.5' }    an instance with the result of its `encode`
 *
 * The application's own properties `$class`, `$$class`, `$value` and so on get one more `$`, so no
 * argument of a call can pass for an instance.
 */

import { PairError, reasonOf } from '../../../api/errors.js'
import { areEqualByValue } from '../../../server/inspect/sliced-digest.js'
import { StateScan } from '../../../server/inspect/state-scan.js'
import { isThenable } from '../../../util/thenable.js'
import { isObject, type Properties } from '../atomic/draft.js'
import { type CopyRules, copyGraph } from './graph-copy.js'
import type { ClassRegistry, RegisteredClass } from './registry.js'

export const storedFormVersion = 1

const reservedKey = /^\$+(class|value)$/

/** Its methods throw `ERR_HOTPAIR_STATE`. */
export class InstanceWriter implements CopyRules {
  hasInstances = false
  /** The stored form of each encoded instance, which is undefined while that is being written. */
  readonly encoded: Map<object, Properties | undefined> = new Map()
  readonly #classes: ClassRegistry
  readonly #onObject: ((object: object) => void) | undefined

  /** `onObject` gets each object but the encoded instances. */
  constructor(classes: ClassRegistry, onObject?: (object: object) => void) {
    this.#classes = classes
    this.#onObject = onObject
  }

  write(value: unknown): unknown {
    return copyGraph(value, this, 'share')
  }

  replace(object: object): Properties | undefined {
    const type = this.#classes.classOf(object)
    if (!type?.converter) return undefined
    let stored = this.encoded.get(object)
    if (stored) return stored
    if (this.encoded.has(object))
      throw failure(type, 'encode() returned the instance, or a cycle to it')
    this.hasInstances = true
    this.encoded.set(object, undefined)
    stored = { $class: type.name, $value: copyGraph(convert(type, 'encode', object), this, 'copy') }
    this.encoded.set(object, stored)
    return stored
  }

  create(object: object): object | undefined {
    this.#onObject?.(object)
    const type = this.#classes.classOf(object)
    if (type) this.hasInstances = true
    return type && { $class: type.name }
  }

  rename(key: string): string {
    return key[0] === '$' && reservedKey.test(key) ? `$${key}` : key
  }
}

/** Its methods throw `ERR_HOTPAIR_STATE`, or `ERR_HOTPAIR_MIGRATE` for an unknown class. */
export class InstanceReader implements CopyRules {
  readonly #classes: ClassRegistry
  readonly #decoded = new Map<object, object>()
  readonly #unknown: Set<object> | undefined

  /** With `unknown`, an instance of an unknown class keeps its stored form, and is added to that. */
  constructor(classes: ClassRegistry, unknown?: Set<object>) {
    this.#classes = classes
    this.#unknown = unknown
  }

  read(stored: unknown): unknown {
    return copyGraph(stored, this, 'share')
  }

  replace(stored: Properties): object | undefined {
    if (!Object.hasOwn(stored, '$value')) return undefined
    const instance = this.#decoded.get(stored) ?? this.#decode(stored)
    this.#decoded.set(stored, instance)
    return instance
  }

  #decode({ $class, $value }: Properties): object {
    const type = this.#classes.named($class)
    const data = copyGraph($value, this, 'copy')
    if (!type?.converter) return this.#keep({ $class, $value: data })
    const instance = convert(type, 'decode', data)
    if (isObject(instance) && Object.getPrototypeOf(instance) === type.prototype) return instance
    throw failure(type, 'decode() must return an instance of its type')
  }

  create(stored: Properties): object | undefined {
    if (!Object.hasOwn(stored, '$class')) return undefined
    const { $class } = stored
    const type = this.#classes.named($class)
    return type && !type.converter ? Object.create(type.prototype) : this.#keep({ $class })
  }

  rename(key: string): string | undefined {
    if (key[0] !== '$' || !reservedKey.test(key)) return key
    return key === '$class' ? undefined : key.slice(1)
  }

  #keep(stored: Properties): object {
    if (this.#unknown?.add(stored)) return stored
    const { $class } = stored
    const reason = this.#classes.named($class)
      ? `was stored ${'$value' in stored ? 'with' : 'without'} encode`
      : "is not in the service's classes"
    const text = `the class ${$class} has instances, but ${reason}`
    throw new PairError('ERR_HOTPAIR_MIGRATE', text)
  }
}

/** The stored form of an encoded instance, which shares nothing with it. */
export function writeInstance(classes: ClassRegistry, instance: object): Properties {
  return new InstanceWriter(classes).replace(instance) ?? {}
}

export function readInstance(classes: ClassRegistry, stored: Properties): object {
  return new InstanceReader(classes).replace(stored) ?? stored
}

export function isSameStored(one: Properties, other: Properties): boolean {
  const [value, otherValue] = [one['$value'], other['$value']]
  return isObject(value) ? areEqualByValue(value, otherValue) : Object.is(value, otherValue)
}

/** Throws `ERR_HOTPAIR_STATE` now, if a restart could not turn `stored` into `instance` again. */
export function checkRestorable(
  classes: ClassRegistry,
  instance: object,
  stored: Properties,
): void {
  const type = { name: String(stored['$class']) }
  const data = stored['$value']
  if (typeof data !== 'string') {
    const scan = new StateScan(data)
    scan.advance(Number.POSITIVE_INFINITY)
    const what = scan.refused?.replace('(at state', '(at result')
    if (what) throw failure(type, `encode() returned ${what}`)
  }
  const copy = readInstance(classes, stored)
  // The results of `Decimal.clone()` share a prototype, but differ in their precision.
  if (copy.constructor !== instance.constructor)
    throw failure(type, 'decode() returned an instance with another constructor')
  if (!isSameStored(stored, writeInstance(classes, copy)))
    throw failure(type, 'decode() does not restore what encode() has returned')
}

export function convert(type: RegisteredClass, step: 'encode' | 'decode', value: unknown): unknown {
  let result: unknown
  try {
    // Only `decode` gets anything but an instance.
    result = type.converter?.[step](value as object)
  } catch (cause) {
    throw failure(type, `${step}() threw: ${reasonOf(cause)}`, { cause })
  }
  if (result !== undefined && !isThenable(result)) return result
  // An unhandled rejection would end the process.
  if (isThenable(result)) result.then(undefined, () => {})
  throw failure(type, `${step}() must return its result synchronously`)
}

function failure({ name }: { readonly name: string }, text: string, options?: ErrorOptions): Error {
  return new PairError('ERR_HOTPAIR_STATE', `classes.${name}.${text}`, options)
}
