/**
 * Why a member has the role that it has, in words that fit behind 'since …:'.
 */

import type { RoleCause, Verdict } from '../api/events.js'

const causes: Readonly<Record<RoleCause, string>> = {
  opened: 'it was opened',
  'first-up': 'it was opened, and heard nobody',
  'draw-won': 'both were blank, and the draw chose it',
  'heard-primary': 'it heard the other one rule',
  paired: 'it holds the whole state',
  takeover: 'it took over, the other one having given the rule up',
  renounced: 'it was asked to give its place up',
  resync: 'it had lost step',
  switchover: 'switchover',
  'higher-epoch': 'it heard of a later reign',
  'peer-lost': 'the other one was lost',
  'deliver-stuck': 'its deliveries did not settle',
  closed: 'it was closed',
  invariant: 'a rule of the pair was found broken',
  suspect: 'it halted before the frame in which the other one hung',
  forced: 'an operator forced it',
  reunion: 'it met the other one, which had ruled too',
}

const verdicts: Readonly<Record<Verdict, string>> = {
  'process-gone': 'was gone',
  unreachable: 'was not heard any more',
  hung: 'hung',
}

/** A word that a later version has added is shown as it is. */
export function causeInWords(cause: unknown, verdict: unknown): string {
  if (cause === 'takeover' && isKeyOf(verdicts, verdict)) {
    return `it took over, the other one ${verdicts[verdict]}`
  }
  return isKeyOf(causes, cause) ? causes[cause] : String(cause)
}

function isKeyOf<Words extends object>(words: Words, key: unknown): key is keyof Words {
  return typeof key === 'string' && Object.hasOwn(words, key)
}
