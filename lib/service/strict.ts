/** What `strict: true` means (docs/SERVICES.md#strict-mode). An explicit option overrides it. */

import { ConfigError } from '../api/errors.js'
import type { Service } from '../api/service.js'
import { checkBoolean } from '../config/check.js'

export interface Safeguards {
  readonly isStrict: boolean
  readonly isAtomic: boolean
  /** A handler fails if it stores what a state transfer would refuse or alter. */
  readonly checksStoredValues: boolean
  /** A callback that uses the state or `ctx` after its handler does not end the process. */
  readonly toleratesLateUse: boolean
  readonly replicatesGlobals: boolean
  /** The default of the member's option `trap`. */
  readonly trap: 'off' | 'report'
}

type Given = Pick<
  Service<unknown, unknown, unknown>,
  'strict' | 'atomic' | 'replicateGlobals' | 'snapshot'
>

/** Throws ConfigError. */
export function parseSafeguards({ strict, atomic, replicateGlobals, snapshot }: Given): Safeguards {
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
    replicatesGlobals: checkBoolean('replicateGlobals', replicateGlobals ?? isStrict),
    trap: isStrict ? 'report' : 'off',
  }
}
