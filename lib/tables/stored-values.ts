/**
 * Applies a schema so that it converts new values, and only checks stored ones (docs/TABLES.md#stored-values).
 *
 * The schema runs on the whole row. Where its output differs from its input, an `Origin` says whether
 * that value is a stored one, which is then put back.
 */

import type { HandlerGuard } from '../api/program.js'
import type { StandardSchema } from '../api/service.js'
import type { Refusal } from './checks.js'
import type { PassesOn } from './lost-inputs.js'
import { type Difference, hasAllOf, labelOfPlace, type Place, withValues } from './places.js'
import { SchemaTrial } from './schema-trial.js'
import { completeRun, type FirstRun, runOnce } from './stand-ins.js'

export type Verdict =
  | 'new'
  | 'stored'
  /** Stored, but converted if it is evidently no output of this schema. */
  | 'stored or unconverted'
  /** It may be either. */
  | 'ambiguous'
  /** The schema computes it from several values, and would convert a stored one of them again. */
  | 'entangled'

export interface Origin {
  /** The row is a stored one as a whole, so its computed fields agree with the others. */
  readonly isUnchanged?: boolean
  /** There is no stored value that the row could have. */
  readonly isEmpty?: boolean
  /** Whether a value that the schema refuses is a stored one. */
  has(place: Place): boolean
  /** The default is `has`. */
  readonly passesOn?: PassesOn
  /** One verdict for each of `differences`. */
  judge(differences: readonly Difference[], trial: SchemaTrial): readonly Verdict[]
}

export interface Converted {
  readonly value: unknown
  /** Where the stored value is kept in place of the schema's output. */
  readonly kept: readonly Difference[]
  /** The schema has changed and removed nothing. */
  readonly isAsGiven?: true
  readonly problem?: undefined
}

const nothing: readonly Difference[] = []

/** For a row that consists of stored values. */
export const storedOrigin: Origin = {
  isUnchanged: true,
  has: () => true,
  judge: (differences) => differences.map(() => 'stored or unconverted'),
}

/** All runs but the first are exempt from the hang detection of `guard`, since a large row needs seconds for them. */
export function applySchema(
  schema: StandardSchema,
  input: unknown,
  origin: Origin,
  guard?: Pick<HandlerGuard, 'runExempt'>,
): Converted | Pick<Refusal, 'problem'> {
  const first = runOnce(schema, input)
  const { row, checked } = first
  if (checked.problem === undefined && hasAllOf(checked.value, row))
    return { value: checked.value, kept: nothing, isAsGiven: true }
  if (checked.problem === undefined && origin.isEmpty)
    return { value: checked.value, kept: nothing }
  const keep = () => keepStoredValues(schema, first, origin)
  return guard ? guard.runExempt(keep) : keep()
}

function keepStoredValues(
  schema: StandardSchema,
  first: FirstRun,
  origin: Origin,
): Converted | Pick<Refusal, 'problem'> {
  const run = completeRun(schema, first, (place) => origin.has(place))
  if (run.problem !== undefined) return run
  if (run.differences.length === 0 && run.replaced.length === 0)
    return { value: run.output, kept: nothing }
  const trial = new SchemaTrial(
    schema,
    run,
    (place, field) => origin.passesOn?.(place, field) ?? origin.has(place),
  )
  const accepted = run.differences.filter((each) => !run.refused.has(each))
  const verdicts = origin.judge(accepted, trial)
  const stored = accepted.filter((_, at) => verdicts[at] !== 'new')
  const placesOf = (differences: readonly Difference[]) => differences.map(({ place }) => place)
  const changed = stored.filter(({ output }) => output !== undefined)
  trial.suspect(placesOf(changed))
  const unconverted = new Set(trial.settledOf(stored))
  for (const [at, each] of accepted.entries())
    if (mayBeUnconverted(each, verdicts[at]) && trial.isUnconverted(each)) unconverted.add(each)
  const suspects = changed.filter((each) => !unconverted.has(each))
  if (unconverted.size > 0) trial.suspect(placesOf(suspects))
  const kept = [...run.refused]
  for (const [at, difference] of accepted.entries()) {
    const verdict = verdicts[at] ?? 'new'
    if (unconverted.has(difference) || takesOutput(difference, verdict, trial)) continue
    if (verdict === 'ambiguous' || verdict === 'entangled')
      return refusalOf(difference.place, verdict)
    kept.push(difference)
  }
  const repeated = kept.filter((each) => each.output !== undefined && !run.refused.has(each))
  if (repeated.length < suspects.length) trial.suspect(placesOf(repeated))
  const dependent =
    repeated.length > 0 && (trial.findDependent() ?? trial.findMiscomputed(repeated))
  if (dependent) return refusalOf(dependent, 'entangled')
  const invented = trial.findInvented(placesOf(kept)) ?? trial.findComputedFromLost(placesOf(kept))
  if (invented) return refusalOf(invented, 'entangled')
  const unproven = trial.findUnproven(origin.isUnchanged === true)
  if (unproven) return refusalOf(unproven, 'entangled')
  const broken = trial.findBrokenRule(repeated)
  if (broken) return broken
  const values = kept.map(({ place }) => [place, place.value] as const)
  return { value: kept.length > 0 ? withValues(run.output, values) : run.output, kept }
}

function mayBeUnconverted({ output }: Difference, verdict: Verdict = 'new'): boolean {
  return output !== undefined && verdict !== 'new' && verdict !== 'stored'
}

function takesOutput(difference: Difference, verdict: Verdict, trial: SchemaTrial): boolean {
  if (verdict === 'new' || difference.output === undefined) return verdict === 'new'
  if (verdict !== 'stored or unconverted' && trial.isTimeStamp(difference)) return true
  return verdict === 'entangled' ? trial.isComputed(difference) : trial.isComputedAgain(difference)
}

function refusalOf(place: Place, verdict: keyof typeof problems): Pick<Refusal, 'problem'> {
  return { problem: `${labelOfPlace(place)} ${problems[verdict]}` }
}

const remedy = 'convert such values in the handler, and give the table a schema that only checks'
const problems = {
  ambiguous: `equals a stored value that the schema would change, and may be that or a new one; ${remedy}`,
  entangled: `holds or depends on stored values that the schema would convert again; ${remedy}`,
}
