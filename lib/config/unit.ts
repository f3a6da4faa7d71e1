/** Validates the options for the helper processes: the unit and the address-space keeper. */

import { isAbsolute } from 'node:path'
import { ConfigError } from '../api/errors.js'
import type { MemberOptions } from '../api/options.js'
import { checkBoolean, checkOneOf, checkString, describeValue, invalidValue } from './check.js'

export interface UnitConfig {
  readonly unit: 'embedded' | 'process'
  /** Undefined selects the default path for the pair and member. */
  readonly unitSocket: string | undefined
  readonly onHang: 'fence' | 'kill'
  readonly keeper: boolean
}

export const unitKeys = ['unit', 'unitSocket', 'onHang', 'keeper'] as const

/** Linux has 108 bytes for the path of a Unix socket, including the terminating zero. */
const maxSocketPathBytes = 107

/** Throws ConfigError. */
export function parseUnit<State>(options: MemberOptions<State>): UnitConfig {
  const { unit = 'embedded', unitSocket, onHang = 'fence', keeper = true } = options
  checkBoolean('keeper', keeper)
  checkOneOf('unit', unit, ['embedded', 'process'])
  checkOneOf('onHang', onHang, ['fence', 'kill'])
  // An embedded unit would kill itself too, and could not report the death to the peer.
  if (onHang === 'kill' && unit !== 'process') throw needsProcess('onHang', onHang)
  if (unitSocket === undefined) return { unit, unitSocket, onHang, keeper }
  if (unit !== 'process') throw needsProcess('unitSocket', unitSocket)
  return { unit, unitSocket: checkSocketPath('unitSocket', unitSocket), onHang, keeper }
}

/** Validates the path of a unit's socket. Throws ConfigError. */
export function checkSocketPath(key: string, value: unknown): string {
  const path = checkString(key, value, 1, maxSocketPathBytes)
  if (!isAbsolute(path) || Buffer.byteLength(path) > maxSocketPathBytes) {
    throw invalidValue(key, `must be an absolute path of at most ${maxSocketPathBytes} bytes`, path)
  }
  return path
}

function needsProcess(key: string, value: unknown): ConfigError {
  return new ConfigError(key, `${key} is ${describeValue(value)}, which needs unit: 'process'`)
}
