/** What `strict: true` means (docs/SERVICES.md#strict-mode). An explicit option overrides it. */

import { ConfigError } from '../api/errors.js'
import type { Service } from '../api/service.js'
import { checkBoolean, invalidValue } from '../config/check.js'

const queryModes = ['read-only', 'unchecked', 'logged'] as const

export interface Safeguards {
  readonly isStrict: boolean
  readonly isAtomic: boolean
  /** A handler fails if it stores what a state transfer would refuse or alter. */
  readonly checksStoredValues: boolean
  /** A callback that uses the state or `ctx` after its handler does not end the process. */
  readonly toleratesLateUse: boolean
  readonly queryMode: (typeof queryModes)[number]
  readonly replicatesGlobals: boolean
  /** The default of the member's option `trap`. */
  readonly trap: 'off' | 'report'
}

type Given = Pick<
  Service<unknown, unknown, unknown>,
  'strict' | 'atomic' | 'replicateGlobals' | 'snapshot' | 'queryMode'
>

/** Throws ConfigError. */
export function parseSafeguards(given: Given): Safeguards {
  const { strict, atomic, replicateGlobals, snapshot } = given
  const isStrict = checkBoolean('strict', strict ?? false)
  const isPlain = snapshot === undefined
  const isAtomic = checkBoolean('atomic', atomic ?? (isStrict && isPlain))
  if (isAtomic && !isPlain) {
    const text =
      'atomic cannot be combined with snapshot and restore, because it cannot undo changes to ' +
      'class instances; keep plain data in the state, or remove atomic'
    throw new ConfigError('atomic', text)
  }
  return {
    isStrict,
    isAtomic,
    checksStoredValues: isStrict && isAtomic,
    toleratesLateUse: isStrict,
    queryMode: parseQueryMode(given),
    replicatesGlobals: checkBoolean('replicateGlobals', replicateGlobals ?? isStrict),
    trap: isStrict ? 'report' : 'off',
  }
}

/** What a service with tables may say about these options, if anything. */
const fixedByTables = {
  init: undefined,
  snapshot: undefined,
  strict: true,
  atomic: true,
  queryMode: 'read-only',
}

/** Tables are strict, but their handlers need not be deterministic. Throws ConfigError. */
export function safeguardsOfTables(given: Given): Safeguards {
  for (const [key, fixed] of Object.entries(fixedByTables)) {
    if ((Reflect.get(given, key) ?? fixed) === fixed) continue
    const text = `${key} cannot be combined with tables, which hold the whole state and are always strict and atomic`
    throw new ConfigError(key, text)
  }
  const { replicateGlobals = false } = given
  return { ...parseSafeguards({ strict: true, replicateGlobals }), trap: 'off' }
}

function parseQueryMode({ queryMode, strict, snapshot }: Given): Safeguards['queryMode'] {
  if (queryMode === undefined) return strict && snapshot === undefined ? 'read-only' : 'logged'
  if (!queryModes.includes(queryMode)) {
    throw invalidValue('queryMode', "must be 'read-only', 'unchecked' or 'logged'", queryMode)
  }
  if (queryMode !== 'read-only' || snapshot === undefined) return queryMode
  const text =
    "queryMode 'read-only' cannot be combined with snapshot and restore, because it cannot guard " +
    "class instances; use 'unchecked' if no query changes the state"
  throw new ConfigError('queryMode', text)
}
