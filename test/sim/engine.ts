/** Prepares V8 for simulations: repeatable snapshot sizes, and less time spent compiling. */

import { syncBuiltinESMExports } from 'node:module'
import v8 from 'node:v8'
import { isMainThread } from 'node:worker_threads'

// A simulation runs thousands of functions with a flat profile, and its faults keep deoptimizing
// them. With the default flags, optimizing them again costs more than it saves.
if (isMainThread) {
  v8.setFlagsFromString('--max-inlined-bytecode-size-cumulative=100')
  if (process.version.startsWith('v20.')) v8.setFlagsFromString('--interrupt-budget=600000')
}

const { serialize } = v8

// V8 writes a whole number as an integer or a double, and an array as dense or sparse, depending on
// what the thread has run before. Sizes decide compactions and torn writes, so each result is padded
// to a length that depends only on the value. `deserialize` ignores the padding.
v8.serialize = (value) => {
  const bytes = serialize(value)
  return Buffer.concat([bytes], Math.max(bytes.length, 2 + maxBytesOf(value, new Set())))
}
syncBuiltinESMExports()

function maxBytesOf(value: unknown, seen: Set<unknown>): number {
  if (typeof value === 'string') return Buffer.byteLength(value) + 4
  if (typeof value !== 'object' || value === null || seen.has(value)) return 10
  seen.add(value)
  if (ArrayBuffer.isView(value)) return value.byteLength + 10
  let bytes = 10
  for (const [key, each] of Symbol.iterator in value ? value.entries() : Object.entries(value)) {
    bytes += (Array.isArray(value) ? 4 : maxBytesOf(key, seen)) + maxBytesOf(each, seen)
  }
  return bytes
}
