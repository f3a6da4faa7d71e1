/** Validates the options that choose between safety and availability after a failure. */

import { ConfigError } from '../api/errors.js'
import type { InDoubtPolicy, MemberOptions } from '../api/options.js'
import { checkBoolean, checkOneOf, invalidValue } from './check.js'

export interface Policies {
  readonly observe: boolean
  readonly onLoss: 'wait' | 'go'
  readonly onSuspect: 'retry' | 'skip' | 'halt'
  readonly onStuckDeliver: 'retry' | 'switch'
  readonly onResultsDiffer: 'wait' | 'continue'
  /** The policy for split-brain resolution. */
  readonly reunion: 'more-work' | 'halt'
  /** By channel; channels that are not listed use `'resend'`. */
  readonly inDoubt: Readonly<Record<string, InDoubtPolicy>>
}

export const policyKeys = [
  'observe',
  'onLoss',
  'onSuspect',
  'onStuckDeliver',
  'onResultsDiffer',
  'reunion',
  'inDoubt',
] as const

/** Throws ConfigError. */
export function parsePolicies<State>(options: MemberOptions<State>): Policies {
  const { observe = false, onLoss = 'wait', onSuspect = 'retry' } = options
  const { onStuckDeliver = 'retry', onResultsDiffer = 'wait', reunion = 'more-work' } = options
  return {
    observe: checkBoolean('observe', observe),
    onLoss: checkOneOf('onLoss', onLoss, ['wait', 'go']),
    onSuspect: checkOneOf('onSuspect', onSuspect, ['retry', 'skip', 'halt']),
    onStuckDeliver: checkOneOf('onStuckDeliver', onStuckDeliver, ['retry', 'switch']),
    onResultsDiffer: checkOneOf('onResultsDiffer', onResultsDiffer, ['wait', 'continue']),
    reunion: checkOneOf('reunion', reunion, ['more-work', 'halt']),
    inDoubt: parseInDoubt(options),
  }
}

function parseInDoubt<State>({ inDoubt = {}, app }: MemberOptions<State>): Policies['inDoubt'] {
  if (typeof inDoubt !== 'object' || inDoubt === null) {
    throw invalidValue('inDoubt', "must be an object such as { alarm: 'ask' }", inDoubt)
  }
  for (const [channel, policy] of Object.entries(inDoubt)) {
    const key = `inDoubt[${JSON.stringify(channel)}]`
    if (
      checkOneOf(key, policy, ['resend', 'ask', 'drop']) === 'ask' &&
      app?.wasReceived === undefined
    ) {
      const remedy = "add that function, or use 'resend' or 'drop'"
      throw new ConfigError(key, `${key} is 'ask', but app.wasReceived is missing: ${remedy}`)
    }
  }
  return { ...inDoubt }
}
