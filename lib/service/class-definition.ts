/** Validates a service's `classes`. */

import { Script } from 'node:vm'
import { ConfigError } from '../api/errors.js'
import { checkFunction, checkObject, invalidValue } from '../config/check.js'
import { isBuiltInPrototype } from '../server/inspect/clone-check.js'
import { attempt } from '../util/attempt.js'
import { entriesOf } from './declarations.js'
import {
  ClassRegistry,
  type Converter,
  type RegisteredClass,
} from './replicated/classes/registry.js'

/** What TypeScript, Babel, SWC and esbuild make of private members for an older target. */
const compiledPrivate = /(_class_?private_?(field|method)\w*|__private(Add|Get|Set))\)?\(this\b/i
const privateAccess = /\.#([\p{ID_Continue}$]+)/gu
/** The state holds these without a declaration. */
const plainTypes = ['Object', 'Array', 'Map', 'Set', 'Date', 'Uint8Array', 'Buffer']

/** Throws ConfigError. */
export function parseClasses(option: Readonly<Record<string, unknown>>): ClassRegistry {
  return new ClassRegistry(
    entriesOf('classes', option).map(([name, each]) => parseClass(name, each)),
  )
}

function parseClass(name: string, given: unknown): RegisteredClass {
  const key = `classes.${name}`
  if (typeof given === 'object' && given !== null) {
    const converter: Converter & { readonly type: unknown } = Object(given)
    checkObject(key, converter, ['type', 'encode', 'decode'])
    const prototype = prototypeOf(`${key}.type`, converter.type)
    checkFunction(`${key}.encode`, converter.encode)
    checkFunction(`${key}.decode`, converter.decode)
    return { name, prototype, converter }
  }
  const prototype = prototypeOf(key, given)
  const hidden = hiddenDataOf(prototype)
  if (hidden === undefined) return { name, prototype, converter: undefined }
  const text = `${key} ${hidden}, which hotpair cannot copy; declare it as ${name}: { type: ${name}, encode, decode }`
  throw new ConfigError(key, text)
}

function prototypeOf(key: string, type: unknown): object {
  if (typeof type !== 'function' || !type.prototype)
    throw invalidValue(key, 'must be a class', type)
  if (!plainTypes.includes(type.name) || !isBuiltInPrototype(type.prototype)) return type.prototype
  throw new ConfigError(key, `${key} is ${type.name}, which any state may hold; remove it`)
}

/** Describes what an instance has besides its own properties. */
function hiddenDataOf(prototype: object): string | undefined {
  for (let at = prototype; Object.getPrototypeOf(at); at = Object.getPrototypeOf(at)) {
    if (isBuiltInPrototype(at)) return `has the contents of a built-in ${at.constructor.name}`
    const source = Function.prototype.toString.call(at.constructor)
    if (compiledPrivate.test(source)) return 'has #private members'
    const name = privateMemberOf(source)
    if (name !== undefined) return `has the private member #${name}`
  }
  return undefined
}

/** No reflection lists private members, so this reads the source of a class. */
function privateMemberOf(source: string): string | undefined {
  const statics = source.matchAll(/\bstatic\s*(?:async|get|set)?[\s*]*#([\p{ID_Continue}$]+)/gu)
  const staticNames = Array.from(statics, ([, name]) => name)
  for (const { 1: name, index } of source.matchAll(privateAccess)) {
    if (staticNames.includes(name)) continue
    // An undeclared name compiles only in a comment or a string. Nothing is run.
    const changed = `(${source.slice(0, index)}.#undeclared${source.slice(index + 2)})`
    if (attempt(() => new Script(changed)) === undefined) return name
  }
  return undefined
}
