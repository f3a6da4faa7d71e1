/** The service that wrote the data of release 0.2.0, and helpers to compare values with JSON files. */

import { pathToFileURL } from 'node:url'
import { keptFolder } from '../support.js'

export const release = keptFolder('0.2.0')
/** Recovery replays the stored log through this module, so it must never change. */
export const shopModule = `${release}shop.mjs`
export const { service: shop } = await import(pathToFileURL(shopModule).href)

function tagged(key, converted) {
  const value = this[key]
  if (value instanceof Uint8Array) return { $bytes: Buffer.from(value).toString('hex') }
  if (value instanceof Map || value instanceof Set)
    return { [`$${value.constructor.name}`]: [...value] }
  if (value instanceof Date) return { $Date: value.getTime() }
  const isLostInJson =
    typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value))
  return isLostInJson ? { [`$${typeof value}`]: String(value) } : converted
}

/** JSON data that keeps the types which a service may hold, as in expected.json. */
export const plain = (value) => JSON.parse(JSON.stringify(value ?? null, tagged))

/** The result or the error of a call, as JSON data. */
export const outcomeOf = (call) =>
  call.then(
    (result) => ({ result: plain(result) }),
    ({ code, outcome, message, cause }) => ({
      code,
      outcome,
      ...(code === 'ERR_HOTPAIR_HANDLER' && { message, cause: { ...cause } }),
    }),
  )
