/** What a test runs in place of a service's effects. */

import { ConfigError } from '../api/errors.js'
import type { EffectContext } from '../api/service.js'
import type { ClockPort } from '../ports/clock.js'
import type { Loose, ParsedEffect } from '../service/effect-definition.js'
import { type MemberId, millis } from '../util/branded.js'

/** Replaces an effect's `run`. */
export type EffectStub = (
  args: Loose,
  context: EffectContext & {
    readonly member: MemberId
    /** Waits in virtual time, and for ever if the member is killed meanwhile. */
    sleep(ms: number): Promise<void>
  },
) => unknown

export type EffectStubs = Readonly<Record<string, EffectStub>>

type Effects = ReadonlyMap<string, ParsedEffect>

/** Throws ConfigError. */
export function checkStubs(effects: Effects, stubs: EffectStubs | undefined): void {
  for (const { name } of effects.values()) {
    if (typeof stubs?.[name] === 'function') continue
    const text = `the option effects.${name} must be a function, which replaces that effect's run`
    throw new ConfigError(`effects.${name}`, text)
  }
}

export function withStubs(
  effects: Effects,
  stubs: EffectStubs | undefined,
  { id: member, clock }: { readonly id: MemberId; readonly clock: ClockPort },
): Effects {
  const sleep = (ms: number) => new Promise<void>((wake) => clock.setTimer(millis(ms), wake))
  const replace = (effect: ParsedEffect): ParsedEffect => ({
    ...effect,
    run: (args, context) => stubs?.[effect.name]?.(args, { ...context, member, sleep }),
  })
  return new Map(Array.from(effects, ([name, effect]) => [name, replace(effect)]))
}
