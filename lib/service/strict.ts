/** What `strict: true` means (docs/OBJECTS.md#strict-mode). An explicit option overrides it. */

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
  /** `'0.4'` changes only tables, and is no replicated rule. */
  readonly compatibility: '0.3' | undefined
}

type Given = Pick<
  Service<unknown, unknown, unknown>,
  'strict' | 'atomic' | 'replicateGlobals' | 'snapshot' | 'queryMode' | 'classes' | 'compatibility'
>

/** Throws ConfigError. */
export function parseSafeguards(given: Given): Safeguards {
  const { strict, atomic, replicateGlobals, snapshot, classes } = given
  const isStrict = checkBoolean('strict', strict ?? false)
  if (classes !== undefined && snapshot !== undefined) {
    const text =
      'classes cannot be combined with snapshot and restore, which convert the whole state'
    throw new ConfigError('classes', text)
  }
  const checksValues = (isStrict || classes !== undefined) && snapshot === undefined
  const isAtomic = parseAtomic(atomic ?? checksValues, snapshot === undefined)
  return {
    isStrict,
    isAtomic,
    checksStoredValues: checksValues && isAtomic,
    toleratesLateUse: isStrict,
    queryMode: parseQueryMode(given),
    replicatesGlobals: checkBoolean('replicateGlobals', replicateGlobals ?? isStrict),
    trap: isStrict ? 'report' : 'off',
    compatibility: parseCompatibility(given),
  }
}

function parseCompatibility({ compatibility, strict }: Given): Safeguards['compatibility'] {
  if (compatibility === undefined || compatibility === '0.4') return undefined
  if (compatibility !== '0.3')
    throw invalidValue(
      'compatibility',
      "must be the string '0.3' or '0.4', or left out",
      compatibility,
    )
  if (!strict) return compatibility
  const text = 'compatibility cannot be combined with strict, which 0.3.0 lacks; remove one of them'
  throw new ConfigError('compatibility', text)
}

function parseAtomic(atomic: NonNullable<Given['atomic']>, isPlain: boolean): boolean {
  if (typeof atomic !== 'function') {
    if (!checkBoolean('atomic', atomic) || isPlain) return atomic
    const text =
      'atomic: true cannot undo changes to a state with snapshot and restore; replace those by classes, ' +
      "or use the library's own transactions, as in atomic: (db, run) => db.transaction(run)()"
    throw new ConfigError('atomic', text)
  }
  if (atomic.constructor.name !== 'Function')
    throw new ConfigError(
      'atomic',
      'atomic must not be async or a generator: it must call run() at once',
    )
  if (!isPlain) return true
  const text =
    'a function as atomic needs snapshot and restore; for plain data and classes, set atomic: true'
  throw new ConfigError('atomic', text)
}

/** What a service with tables may say about these options, if anything. */
const fixedByTables = {
  init: undefined,
  snapshot: undefined,
  classes: undefined,
  compatibility: '0.4',
  strict: true,
  atomic: true,
  queryMode: 'read-only',
}

/** Tables are strict, but their handlers need not be deterministic. Throws ConfigError. */
export function safeguardsOfTables(given: Given): Safeguards {
  for (const [key, fixed] of Object.entries(fixedByTables)) {
    if ((Reflect.get(given, key) ?? fixed) === fixed) continue
    if (key === 'compatibility')
      throw invalidValue(key, "must be the string '0.4' with tables, or left out", given[key])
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
    "such a state; replace those by classes, or use 'unchecked' if no query changes the state"
  throw new ConfigError('queryMode', text)
}
