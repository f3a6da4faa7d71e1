/** The `operator` section of a member's settings, for the member and for commands that query it. */

import { partsOf } from '../config/check.js'
import type { OperatorOptions } from '../operator/options.js'
import { tokenInFile } from './secrets.js'

const operatorKeys = ['listen', 'token', 'tokenFile', 'peer'] as const

/** With `override` as the token, the token file is not read. */
export function operatorOf(given: unknown, override?: string): OperatorOptions | undefined {
  if (given === undefined) return undefined
  const { tokenFile, ...rest } = partsOf<Record<(typeof operatorKeys)[number], unknown>>(
    'operator',
    given,
    operatorKeys,
  )
  const token =
    override ??
    (tokenFile === undefined ? rest.token : tokenInFile('operator.tokenFile', tokenFile))
  // Checked by `operatorSettings`, as what a program hands over.
  return { ...rest, ...(token !== undefined && { token }) } as OperatorOptions
}
