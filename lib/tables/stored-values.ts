/**
 * Applies a schema so that it converts new values, and only checks stored ones (docs/TABLES.md#stored-values).
 *
 * The schema runs on the whole row. Where its output differs from its input, an `Origin` says whether
 * that value is a stored one, which is then put back.
 */

import type { StandardSchema } from '../api/service.js'
import { attempt } from '../util/attempt.js'
import { check, type Refusal } from './checks.js'
import {
  type Difference,
  digestOf,
  isEqual,
  labelOfPlace,
  type Place,
  signatureOf,
  typeOf,
  valueAt,
  withValues,
} from './places.js'
import { runSchema, type SchemaRun } from './stand-ins.js'

export type Verdict =
  | 'new'
  | 'stored'
  /** Stored, unless the schema only gives it another form. */
  | 'stored or reformed'
  /** It may be either. */
  | 'ambiguous'
  /** The schema computes it from several values, and would convert a stored one of them again. */
  | 'entangled'

export interface Origin {
  /** Whether a value that the schema refuses is a stored one. */
  has(place: Place): boolean
  /** One verdict for each of `differences`. */
  judge(differences: readonly Difference[], trial: Trial): readonly Verdict[]
}

export interface Converted {
  readonly value: unknown
  /** Where the stored value is kept in place of the schema's output. */
  readonly kept: readonly Difference[]
  readonly problem?: undefined
}

const nothing: readonly Difference[] = []

/** For a row that consists of stored values. */
export function storedOrigin(verdict: 'stored' | 'stored or reformed'): Origin {
  return { has: () => true, judge: (differences) => differences.map(() => verdict) }
}

export function applySchema(
  schema: StandardSchema,
  input: unknown,
  origin: Origin,
): Converted | Pick<Refusal, 'problem'> {
  const run = runSchema(schema, input, (place) => origin.has(place))
  if (run.problem !== undefined) return run
  if (run.differences.length === 0) return { value: run.output, kept: nothing }
  const trial = new Trial(schema, run)
  const accepted = run.differences.filter((each) => !run.refused.has(each))
  const verdicts = origin.judge(accepted, trial)
  const kept = [...run.refused]
  for (const [at, difference] of accepted.entries()) {
    const verdict = verdicts[at]
    if (verdict === 'new' || (verdict !== 'stored' && trial.onlyReforms(difference))) continue
    if (verdict === 'ambiguous' || verdict === 'entangled')
      return { problem: `${labelOfPlace(difference.place)} ${problems[verdict]}` }
    kept.push(difference)
  }
  const values = kept.map(({ place }) => [place, place.value] as const)
  return { value: kept.length > 0 ? withValues(run.output, values) : run.output, kept }
}

const remedy = 'convert such values in the handler, and give the table a schema that only checks'
const problems = {
  ambiguous: `equals a stored value that the schema would change, and may be that or a new one; ${remedy}`,
  entangled: `holds or depends on stored values that the schema would convert again; ${remedy}`,
}

/** One run of a schema, and what further runs show about it. */
export class Trial {
  readonly schema: StandardSchema
  readonly #run: SchemaRun
  #repeated: { readonly value: unknown } | undefined
  /** The signatures of the values that a second pass changes, and of those that it refuses. */
  #second: { readonly changed: Set<string>; readonly refused: Set<string> } | 'refused' | undefined

  constructor(schema: StandardSchema, run: SchemaRun) {
    this.schema = schema
    this.#run = run
  }

  /** Whether the same input gives another output each time, as with a salted hash. */
  isRandom({ place, output }: Difference): boolean {
    this.#repeated ??= Object(attempt(() => check(this.schema, this.#run.accepted)))
    return !isEqual(output, valueAt(this.#repeated?.value, place))
  }

  /**
   * Whether the schema gives the value another type, case, spacing or precision, and then leaves it
   * alone. Such a value is no output of this schema, so converting it repeats nothing.
   */
  onlyReforms({ place, output }: Difference): boolean {
    if (!isReform(place.value, output)) return false
    this.#second ??= this.#passAgain()
    const hasOtherType = typeOf(place.value) !== typeOf(output)
    if (this.#second === 'refused') return hasOtherType
    const signature = signatureOf(place.field, output)
    return this.#second.refused.has(signature) ? hasOtherType : !this.#second.changed.has(signature)
  }

  #passAgain(): { changed: Set<string>; refused: Set<string> } | 'refused' {
    const run = attempt(() => runSchema(this.schema, this.#run.output, () => true))
    if (run === undefined || run.problem !== undefined) return 'refused'
    const signaturesOf = (differences: Iterable<Difference>) =>
      new Set(Array.from(differences, ({ place }) => signatureOf(place.field, place.value)))
    return { changed: signaturesOf(run.differences), refused: signaturesOf(run.refused) }
  }
}

/** Null and 0 are also what a schema falls back to when it meets its own output. */
export function isReform(value: unknown, output: unknown): boolean {
  if (output === undefined || output === null) return false
  if (typeOf(value) !== typeOf(output)) return true
  if (typeof value === 'number' && typeof output === 'number')
    return output !== 0 && Math.abs(output - value) < 1
  if (typeof value === 'string') return bareText(value) === bareText(String(output))
  if (!Array.isArray(value) || !Array.isArray(output)) return false
  const [given, returned] = [new Set(value.map(digestOf)), new Set(output.map(digestOf))]
  return given.size === returned.size && [...given].every((each) => returned.has(each))
}

function bareText(text: string): string {
  return text.normalize('NFKC').toUpperCase().replace(/\s/g, '')
}
