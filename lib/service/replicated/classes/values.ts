/** Instances in the values that leave a handler (docs/OBJECTS.md#instances-outside-the-state). */

import { Codec, isJson } from '../../../calls/codec.js'
import { malformed, maxDepth, tooDeep } from '../../../calls/structure.js'
import { draftOf, isObject } from '../atomic/draft.js'
import type { Transaction } from '../atomic/transaction.js'
import { plainKindOf } from './graph-copy.js'
import type { ClassRegistry } from './registry.js'
import { convert, InstanceReader, InstanceWriter, storedFormVersion } from './stored-form.js'

/** Begins the text of a value with instances. The version and the encoded stored form follow. */
export const instancesMark = '$'
const prefix = `${instancesMark}${storedFormVersion} `

/** For the values of timers and effects, which return to the service's own code. */
export class InstanceCodec extends Codec {
  readonly #classes: ClassRegistry | undefined

  constructor(classes: ClassRegistry | undefined) {
    super()
    this.#classes = classes
  }

  override encode(value: unknown, source?: { clone(value: unknown): unknown }): string {
    if (this.#classes === undefined) return super.encode(value, source)
    if (isJson(value)) return super.encode(value)
    const copy = source ? source.clone(value) : value
    const writer = new InstanceWriter(this.#classes)
    const stored = writer.write(copy)
    if (!writer.hasInstances) return super.encode(copy)
    const text = prefix + super.encode(stored)
    // No member would accept a snapshot with a value that it cannot decode.
    this.decode(text)
    return text
  }

  override decode(text: string): unknown {
    if (text[0] !== instancesMark) return super.decode(text)
    if (!text.startsWith(prefix)) throw malformed()
    const stored = super.decode(text.slice(prefix.length))
    return this.#classes ? new InstanceReader(this.#classes).read(stored) : stored
  }
}

/** A result or event as a client gets it, which has none of the classes. */
export function encodeForClient(
  { codec, service }: { codec: Codec; service: { classes: ClassRegistry | undefined } },
  value: unknown,
  views: Transaction | undefined,
): string {
  const data = views ? views.peek(value) : value
  if (service.classes === undefined || isJson(data)) return codec.encode(data, views)
  return codec.encode(withoutInstances(value, service.classes, 0), views)
}

/** Reads through the views, so that `toJSON` is guarded like the handler. */
function withoutInstances(value: unknown, classes: ClassRegistry, depth: number): unknown {
  if (!isObject(value)) return value
  if (depth > maxDepth) throw tooDeep()
  const plain = (each: unknown) => withoutInstances(each, classes, depth + 1)
  const raw = draftOf(value)?.raw ?? value
  const type = classes.classOf(raw)
  const toJson = type && value['toJSON']
  if (typeof toJson === 'function') return plain(toJson.call(value))
  if (type?.converter) return plain(convert(type, 'encode', raw))
  const kind = type ? 'object' : plainKindOf(raw)
  if (kind === 'array') return Array.from(Object(value), plain)
  if (kind === 'set') return new Set(Array.from(Object(value), plain))
  if (kind === 'map')
    return new Map(Array.from(Object(value), ([key, each]: unknown[]) => [plain(key), plain(each)]))
  if (kind !== 'object' || raw instanceof Error) return value
  return Object.fromEntries(Object.keys(value).map((key) => [key, plain(value[key])]))
}
