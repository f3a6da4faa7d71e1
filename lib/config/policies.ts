/**
 * What a member does where a choice is the user's: what is safest, or what goes on. Every policy
 * has a default that loses nothing.
 */

import type { InDoubtPolicy, MemberOptions } from '../api/options.js'
import { oneOf, wrong } from './check.js'

export interface Policies {
  readonly observe: boolean
  readonly onLoss: 'wait' | 'go'
  readonly onSuspect: 'retry' | 'skip' | 'halt'
  readonly onStuckDeliver: 'retry' | 'switch'
  readonly reunion: 'more-work' | 'halt'
  /** By channel; a channel that is not named is sent again. */
  readonly inDoubt: Readonly<Record<string, InDoubtPolicy>>
}

/** The names of the options that are policies. */
export const policyNames = [
  'observe',
  'onLoss',
  'onSuspect',
  'onStuckDeliver',
  'reunion',
  'inDoubt',
] as const

/** Checks the policies and fills in the defaults. Throws ConfigError. */
export function policiesOf<State>(options: MemberOptions<State>): Policies {
  const { observe = false, onLoss, onSuspect, onStuckDeliver, reunion } = options
  if (typeof observe !== 'boolean') throw wrong('observe', 'must be true or false', observe)
  return {
    observe,
    onLoss: onLoss === undefined ? 'wait' : oneOf('onLoss', onLoss, ['wait', 'go']),
    onSuspect:
      onSuspect === undefined ? 'retry' : oneOf('onSuspect', onSuspect, ['retry', 'skip', 'halt']),
    onStuckDeliver:
      onStuckDeliver === undefined
        ? 'retry'
        : oneOf('onStuckDeliver', onStuckDeliver, ['retry', 'switch']),
    reunion: reunion === undefined ? 'more-work' : oneOf('reunion', reunion, ['more-work', 'halt']),
    inDoubt: inDoubtOf(options),
  }
}

function inDoubtOf<State>({ inDoubt, app }: MemberOptions<State>): Policies['inDoubt'] {
  if (inDoubt === undefined) return {}
  if (typeof inDoubt !== 'object' || inDoubt === null) {
    throw wrong('inDoubt', "must be an object such as { alarm: 'ask' }", inDoubt)
  }
  for (const [channel, policy] of Object.entries(inDoubt)) {
    const key = `inDoubt[${JSON.stringify(channel)}]`
    if (oneOf(key, policy, ['resend', 'ask', 'drop']) !== 'ask') continue
    if (app?.wasReceived === undefined) {
      throw wrong(key, "is 'ask', and app.wasReceived is missing: give the hook that asks", policy)
    }
  }
  return { ...inDoubt }
}
